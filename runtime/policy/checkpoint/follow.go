package checkpoint

import (
	"context"
	"errors"
	"reflect"
	"slices"
)

// Progress is how far a writer has got.
type Progress int

// The values of Progress.
const (
	Waiting   Progress = iota // for its first start
	Running                   // it has a process, or may get one without being admitted
	Serving                   // it may have acknowledged writes
	Proven                    // its update has passed its probation
	Completed                 // a migration
)

// Use is what a task does with a volume.
type Use struct {
	Writer
	Progress Progress
}

// Follow updates the checkpoints of a volume for what its writers do now.
func Follow(ctx context.Context, d Disk, id string, uses []Use) (err error) {
	if !slices.ContainsFunc(uses, func(u Use) bool { return u.Progress == Waiting }) {
		d.DropDraft(id)
	}
	for _, u := range uses {
		if c, ok := Current(d, id); ok {
			update(d, id, c, func(c *Checkpoint) { c.follow(u) })
		}
		if u.Progress == Proven {
			err = errors.Join(err, settle(ctx, d, id, u.Writer))
		}
	}
	return err
}

func (c *Checkpoint) follow(u Use) {
	switch {
	case u.Progress == Waiting:
	case u.Progress == Completed && u.Task == c.Unfinished:
		c.Unfinished = 0
		if u.Role == MigrationService { // nothing would run it again after a restore
			c.serve()
		}
	case u.Progress == Completed:
	case u.Progress >= Serving, !c.hasAdmitted(u.Writer):
		c.serve()
	}
}

func (c *Checkpoint) serve() {
	if c.State == Open {
		c.State = Served
	}
}

// settle removes the snapshots that a proven version has no use for. Those stay that a rollback to it has left: they
// are the way back from what the failed version has done, or have what that has written.
func settle(ctx context.Context, d Disk, id string, w Writer) (err error) {
	for _, c := range d.Checkpoints(id) {
		isTakenBack := slices.ContainsFunc(c.Earlier, w.Version.Same) && !slices.ContainsFunc(c.Tried, w.Version.Same)
		switch {
		case !c.isOf(w), w.Task < c.Task:
		case c.State == Restored, isTakenBack:
			update(d, id, c, func(c *Checkpoint) { c.IsSettled = true })
		default:
			err = errors.Join(err, d.RemoveCheckpoint(ctx, id, c))
		}
	}
	return err
}

// update stores a change of a checkpoint, if it is one.
func update(d Disk, id string, c Checkpoint, change func(*Checkpoint)) {
	changed := c
	if change(&changed); !reflect.DeepEqual(changed, c) {
		d.UpdateCheckpoint(id, changed)
	}
}
