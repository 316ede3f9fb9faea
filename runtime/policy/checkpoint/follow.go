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
	Completed                 // a migration or another one-shot
	Final                     // it has completed, and no version of a service is to prove itself on its work
)

// Use is what a task does with a volume.
type Use struct {
	Writer
	Progress Progress
}

// IsProof reports whether a use ends the update of its service.
func (u Use) IsProof() bool { return u.Progress == Proven || u.Progress == Final }

// Follow updates the checkpoints of a volume for what its writers do now.
func Follow(ctx context.Context, d Disk, id string, uses []Use) (err error) {
	if !slices.ContainsFunc(uses, func(u Use) bool { return u.Progress == Waiting }) {
		d.DropDraft(id)
	}
	for _, u := range uses {
		if c, ok := Current(d, id); ok {
			update(d, id, c, func(c *Checkpoint) { c.follow(u) })
		}
		if u.IsProof() {
			err = errors.Join(err, settle(ctx, d, id, u.Writer))
		}
	}
	return err
}

func (c *Checkpoint) follow(u Use) {
	switch hasCompleted := u.Progress >= Completed; {
	case u.Progress == Waiting:
	case hasCompleted && u.Task == c.Unfinished:
		c.Unfinished = 0
		if u.Role == MigrationService { // nothing would run it again after a restore
			c.serve()
		}
	case hasCompleted:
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
// Nothing tells whether the work of a migration was good, so its own snapshot stays until the next one has completed.
func settle(ctx context.Context, d Disk, id string, w Writer) (err error) {
	own := slices.DeleteFunc(d.Checkpoints(id), func(c Checkpoint) bool { return !c.isOf(w) })
	for len(own) > 0 && w.Task < own[len(own)-1].Task { // of a later update; that of its own migration may have a later task, too
		own = own[:len(own)-1]
	}
	for i, c := range own {
		isKept := i == len(own)-1
		if w.Role == Server {
			isKept = slices.ContainsFunc(c.Earlier, w.Version.Same) && !slices.ContainsFunc(c.Tried, w.Version.Same)
		}
		if isKept || c.State == Restored {
			update(d, id, c, func(c *Checkpoint) { c.IsSettled = true })
		} else {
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
