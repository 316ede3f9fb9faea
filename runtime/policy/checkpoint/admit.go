package checkpoint

import (
	"context"
	"fmt"
	"slices"

	"warren.io/warren/runtime/policy/provenance"
)

// Start is a task that is about to start for the first time.
type Start struct {
	Writer
	// Volumes are those that it writes and that have data, sorted.
	Volumes []string
	// IsNew, Last and Earlier are what the cluster has recorded of the writers. A checkpoint may know better.
	IsNew   bool
	Last    provenance.Version
	Earlier []provenance.Version
	// IsUrgent is set if the task must not wait for a copy.
	IsUrgent bool
	// ServesAtOnce is set if it may acknowledge a write before its node has seen it run.
	ServesAtOnce bool
}

// Outcome is what was done for a start. The names are those of snapshots.
type Outcome struct {
	// Made was taken for it. Error is why none could be.
	Made  string
	Error error
	// PutAside has the data that a restore has replaced.
	PutAside string
	// Unrestored is from before the update that the task takes back, and Why says why it was not restored.
	Unrestored, Why string
}

// group is the checkpoint that the volumes of a task have in common.
type group struct {
	Checkpoint
	disk    Disk
	members map[string]Checkpoint // by volume
}

// groupOf returns the newest checkpoint of some volumes, or nil if there is none or one of its snapshots is missing.
func groupOf(d Disk, ids []string) *group {
	current := map[string]Checkpoint{}
	g := &group{disk: d, members: map[string]Checkpoint{}}
	for _, id := range ids {
		if c, ok := Current(d, id); ok {
			if current[id] = c; c.Number > g.Number {
				g.Checkpoint = c
			}
		}
	}
	for _, id := range ids {
		c := current[id]
		switch {
		case !slices.Contains(g.Volumes, id):
			continue
		case c.Name != g.Name:
			return nil
		case c.State == Restored, g.State == Open:
			g.State = c.State
		}
		g.members[id] = c
	}
	if len(g.members) == 0 {
		return nil
	}
	return g
}

// update changes the checkpoint of each volume.
func (g *group) update(change func(*Checkpoint)) {
	for _, id := range g.Volumes {
		if c, ok := g.members[id]; ok {
			update(g.disk, id, c, change)
		}
	}
}

// restore gives the volumes their snapshots that do not have them yet. That includes those which only the update mounts,
// or its next try would find them at another moment than the rest.
func (g *group) restore(ctx context.Context) error {
	open := map[string]Checkpoint{}
	for _, id := range g.Volumes {
		if c, ok := Current(g.disk, id); ok && c.Name == g.Name && c.State == Open {
			open[id] = c
		}
	}
	if len(open) == 0 {
		return nil
	}
	if err := g.disk.RestoreCheckpoint(ctx, open); err != nil {
		return fmt.Errorf("restore the snapshot %s: %w", g.Name, err)
	}
	return nil
}

// isTakenBackBy reports whether a task is of a version from before the checkpoint.
func (g *group) isTakenBackBy(w Writer) bool {
	isEarlier := w.Role == Server && slices.ContainsFunc(g.Earlier, w.Version.Same)
	return isEarlier && g.isOf(w) && !g.hasAdmitted(w)
}

// goesOnWith reports whether a task is part of the update, and needs no checkpoint of its own.
func (g *group) goesOnWith(s Start) bool {
	isCovered := len(g.members) == len(s.Volumes) || !s.IsNew
	isNextTry := g.State == Open && g.isOf(s.Writer)
	return isCovered && (g.hasAdmitted(s.Writer) || isNextTry)
}

// needsCheckpoint reports whether a start needs one, given the checkpoint that its volumes have. That may be nil.
func (s Start) needsCheckpoint(g *group) bool {
	switch {
	case s.IsUrgent, g != nil && g.goesOnWith(s):
		return false
	case g != nil && g.isOf(s.Writer) && len(g.versionsSince()) > 0:
		return s.Role != MigrationService || s.IsNew
	}
	return s.IsNew
}

// Prepare does the bulk of the copy that a start will need, while the earlier version still runs. If it fails, Admit
// tries again and says why.
func Prepare(ctx context.Context, d Disk, s Start) {
	if s.needsCheckpoint(groupOf(d, s.Volumes)) && d.DraftCheckpoint(ctx, s.Volumes) != nil {
		for _, id := range s.Volumes {
			d.DropDraft(id)
		}
	}
}

// Admit takes or restores the snapshots that a start needs. After an error the task must not start.
func Admit(ctx context.Context, d Disk, s Start) (out Outcome, err error) {
	g := groupOf(d, s.Volumes)
	if g != nil {
		if out, err = g.takeBack(ctx, s); err != nil {
			return out, err
		}
		g = groupOf(d, s.Volumes)
	}
	if g != nil && g.goesOnWith(s) {
		g.update(func(c *Checkpoint) { c.admit(s) })
		return out, nil
	}
	for _, id := range s.Volumes { // what the task writes is in none of these
		if c, ok := Current(d, id); ok {
			update(d, id, c, (*Checkpoint).serve)
		}
	}
	if !s.needsCheckpoint(g) {
		return out, nil
	}
	name, err := d.MakeCheckpoint(ctx, s.next(ctx, d, g))
	if err != nil {
		out.Error = err
		return out, ctx.Err()
	}
	out.Made = name
	return out, nil
}

// takeBack restores the snapshots for an earlier version, or completes a restore that was interrupted.
func (g *group) takeBack(ctx context.Context, s Start) (out Outcome, err error) {
	switch isBack := g.isTakenBackBy(s.Writer) && g.isHalfDone(); {
	case g.State == Restored:
		return out, g.restore(ctx)
	case !isBack:
		return out, nil
	case g.State == Served:
		return Outcome{Unrestored: g.Snapshot, Why: "it may have writes that were acknowledged"}, nil
	}
	err = g.restore(ctx)
	now := groupOf(g.disk, s.Volumes)
	if now != nil && now.State == Restored {
		return Outcome{PutAside: now.Snapshot}, err
	}
	if err == nil || ctx.Err() != nil {
		return out, err
	}
	// Nothing has changed. An outage until a user comes would be worse than a try on the present data.
	g.update((*Checkpoint).serve)
	return Outcome{Unrestored: g.Snapshot, Why: fmt.Sprint("the node cannot ", err)}, nil
}

// next returns the checkpoint for a start, and makes room for it.
func (s Start) next(ctx context.Context, d Disk, before *group) Checkpoint {
	c := Checkpoint{Volumes: s.Volumes, Service: s.Service, Task: s.Task, Last: s.Last, Earlier: s.Earlier, State: Open}
	if before != nil && before.isOf(s.Writer) && len(before.versionsSince()) > 0 {
		since := before.versionsSince()
		c.Last = since[len(since)-1]
	}
	c.Earlier = append(slices.Clone(c.Earlier), c.Last)
	for _, id := range s.Volumes {
		for _, old := range d.Checkpoints(id) {
			c.Number = max(c.Number, old.Number)
			if old.State == Restored && len(old.Tried) == 0 { // only the work of a failed migration, which each attempt would add to
				_ = d.RemoveCheckpoint(ctx, id, old) // the next checkpoint tries again
			}
		}
	}
	c.Number++
	c.admit(s)
	return c
}

// admit records a task that is about to start.
func (c *Checkpoint) admit(s Start) {
	if c.State == Restored {
		return
	}
	if s.ServesAtOnce {
		c.serve()
	}
	w := s.Writer
	add := func(all []provenance.Version) []provenance.Version {
		return append(slices.DeleteFunc(slices.Clone(all), w.Version.Same), w.Version)
	}
	if w.Role == Server {
		c.Tried = add(c.Tried)
		return
	}
	c.Migrations, c.Unfinished = add(c.Migrations), w.Task
	if w.Job != "" && !slices.Contains(c.Jobs, w.Job) {
		c.Jobs = append(slices.Clone(c.Jobs), w.Job)
	}
}
