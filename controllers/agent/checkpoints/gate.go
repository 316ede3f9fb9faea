package checkpoints

import (
	"cmp"
	"context"
	"fmt"
	"maps"
	"slices"
	"time"

	"warren.io/warren/apis/meta"
	v1 "warren.io/warren/apis/v1"
	"warren.io/warren/controllers/agent/internal/taskdata"
	"warren.io/warren/runtime/control"
	"warren.io/warren/runtime/host"
	"warren.io/warren/runtime/policy"
	"warren.io/warren/runtime/policy/checkpoint"
	"warren.io/warren/runtime/policy/provenance"
)

// startKey identifies a task with its own template, or with the earlier one of a trial.
type startKey struct {
	task    int64
	earlier bool
}

// start is the work for the first start of a task.
type start struct {
	prepare, admit *work
	isAnnounced    bool
}

// Gate is one run of the controller of tasks.
type Gate struct {
	*Controller
	tx    *control.Tx
	asked map[startKey]bool
}

// Begin takes note of what the tasks do with their volumes. Each has the template that its process runs.
func (c *Controller) Begin(tx *control.Tx, all []taskdata.Task) taskdata.Gate {
	if c.Disk == nil {
		return nil
	}
	g := &Gate{Controller: c, tx: tx, asked: map[startKey]bool{}}
	uses := map[string][]checkpoint.Use{}
	for _, t := range all {
		for _, v := range g.volumesOf(t.Task) {
			if u, ok := g.useOf(t, v); ok {
				uses[idOf(v)] = append(uses[idOf(v)], u)
			}
		}
	}
	ids := slices.AppendSeq(slices.Collect(maps.Keys(uses)), maps.Keys(c.uses))
	slices.Sort(ids)
	for _, id := range slices.Compact(ids) {
		if now := uses[id]; !slices.Equal(now, c.uses[id]) {
			c.enqueue(tx.Now(), []string{id}, func(ctx context.Context) (checkpoint.Outcome, error) {
				// No start may wait for a snapshot that cannot be removed. The next proven version tries again.
				return checkpoint.Outcome{Error: checkpoint.Follow(ctx, c.Disk, id, now)}, nil
			}).ended = func(out checkpoint.Outcome) { c.followed(id, now, out.Error) }
		}
	}
	c.uses = uses
	return g
}

// End cancels the work for tasks that no longer wait for it.
func (g *Gate) End() {
	for key, s := range g.starts {
		if !g.asked[key] {
			g.cancel(s.prepare)
			g.cancel(s.admit)
			delete(g.starts, key)
		}
	}
}

// Concerns reports whether a task writes data that a service has written before.
func (g *Gate) Concerns(t *v1.Task) bool {
	volumes := g.volumesOf(t)
	return slices.ContainsFunc(volumes, func(v *v1.Volume) bool { return len(writersOf(v)) > 0 }) &&
		g.writerOf(t, "", volumes).Role != checkpoint.Bystander
}

// IsPrepared reports whether the predecessor of a task may be stopped: the bulk of the copy is done.
func (g *Gate) IsPrepared(t *v1.Task, digest string) bool {
	s := g.startOf(startKey{task: t.Metadata.UID})
	if s.prepare == nil {
		request := g.requestOf(t, digest)
		s.prepare = g.enqueue(g.tx.Now(), request.Volumes, func(ctx context.Context) (checkpoint.Outcome, error) {
			checkpoint.Prepare(ctx, g.Disk, request)
			return checkpoint.Outcome{}, nil
		})
		s.prepare.ended = func(checkpoint.Outcome) { g.Wake(g.Tasks) }
	}
	g.announce(t, s, s.prepare)
	return s.prepare.isDone
}

// Admits reports whether a task may start now, and what is wrong if it is more than a wait. isEarlier is set if it
// returns to the earlier template of a trial.
func (g *Gate) Admits(t *v1.Task, digest string, isEarlier bool) (ok bool, problem string) {
	s := g.startOf(startKey{task: t.Metadata.UID, earlier: isEarlier})
	if s.admit == nil {
		request := g.requestOf(t, digest)
		request.IsUrgent = isEarlier // the change may have locked the user out
		s.admit = g.enqueue(g.tx.Now(), request.Volumes, func(ctx context.Context) (checkpoint.Outcome, error) {
			return checkpoint.Admit(ctx, g.Disk, request)
		})
		s.admit.ended = func(out checkpoint.Outcome) {
			g.admitted(request, out)
			g.Wake(g.Tasks)
		}
	}
	g.announce(t, s, s.admit)
	return s.admit.isDone, s.admit.problem
}

// IsSlow reports whether a task has waited for so long that a deadline might matter.
func (g *Gate) IsSlow(t *v1.Task) bool {
	s := g.starts[startKey{task: t.Metadata.UID}]
	return s != nil && s.isAnnounced
}

func (g *Gate) startOf(key startKey) *start {
	if g.starts == nil {
		g.starts = map[startKey]*start{}
	}
	if g.asked[key] = true; g.starts[key] == nil {
		g.starts[key] = &start{}
	}
	return g.starts[key]
}

// slowCopy is the time after which a user wonders what a task waits for.
const slowCopy = 5 * time.Second

func (g *Gate) announce(t *v1.Task, s *start, w *work) {
	if w.isDone || s.isAnnounced {
		return
	}
	if left := slowCopy - g.tx.Now().Sub(w.queued); left > 0 {
		g.tx.RequeueAfter(left)
		return
	}
	s.isAnnounced = true
	g.tx.Event(t, reasonSnapshot, "waits for a snapshot of its volumes, as the way back from its image")
}

// Unmigrated says why a task must not start on restored data yet, or returns "".
func (g *Gate) Unmigrated(t *v1.Task) string {
	if !policy.HeedsRestores(t) || !isRecorded(g.tx) {
		return ""
	}
	if job := policy.UndoneJobOf(t); job != "" {
		return fmt.Sprintf("waits until the migration %s has run again, since its data was restored", job)
	}
	for _, name := range meta.SortedKeys(t.Spec.Volumes()) {
		v, ok := control.Get[v1.Volume](g.tx, name)
		if !ok {
			continue
		}
		restores := []v1.VolumeRestore{v.Status.Replaced, g.Disk.LastRestore(idOf(v)), policy.FailoverAsRestore(v)}
		if slices.ContainsFunc(restores, func(r v1.VolumeRestore) bool { return policy.IsUnexamined(t, r) }) {
			return fmt.Sprintf("waits until the leader has checked whether the restore of volume %s has undone a migration", name)
		}
	}
	return ""
}

// volumesOf returns the volumes with data on this node that a task writes, sorted.
func (g *Gate) volumesOf(t *v1.Task) (all []*v1.Volume) {
	mounts := t.Spec.Volumes()
	for _, name := range meta.SortedKeys(mounts) {
		if v, ok := control.Get[v1.Volume](g.tx, name); ok && mounts[name] && hasData(v, g.Node) {
			all = append(all, v)
		}
	}
	return all
}

func hasData(v *v1.Volume, node string) bool { return v.Status.Made && v.Status.Node == node }

func idOf(v *v1.Volume) string { return v1.DataID(v.Metadata.Name, v.Metadata.UID) }

func writersOf(v *v1.Volume) provenance.Writers {
	return provenance.ParseWriters(provenance.Of(v).WrittenBy)
}

// useOf returns what a task does with a volume, if anything.
func (g *Gate) useOf(t taskdata.Task, v *v1.Volume) (u checkpoint.Use, ok bool) {
	digest, isReady := cmp.Or(t.Spec.ImageDigest, t.Status.ImageDigest), false
	if s := t.State; s != nil {
		digest, isReady = cmp.Or(s.ImageDigest, digest), s.Phase == host.Running && s.Reason == ""
	}
	u.Writer = g.writerOf(t.Task, digest, g.volumesOf(t.Task))
	isOver := t.Status.Phase.Terminal() || !t.Metadata.Deleted.IsZero()
	switch isServer := u.Role == checkpoint.Server; {
	case isReady && isServer && provenance.IsProvenBy(v, t.Task):
		u.Progress = checkpoint.Proven
	case isReady && isServer:
		u.Progress = checkpoint.Serving
	case t.IsRunning, u.Role == checkpoint.Bystander && !isOver: // the node may miss a short job
		u.Progress = checkpoint.Running
	case t.Status.Phase == v1.TaskComplete:
		u.Progress = progressOfCompleted(t.Task, u.Writer, v)
	case isOver, t.HasBegun:
		return u, false
	}
	return u, true
}
