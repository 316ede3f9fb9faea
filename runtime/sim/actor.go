package sim

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"time"

	"github.com/go-logr/logr"

	"warren.io/warren/apis/meta"
	v1 "warren.io/warren/apis/v1"
	"warren.io/warren/controllers/events"
	"warren.io/warren/runtime/control"
	"warren.io/warren/runtime/store"
)

// process is an engine with its connection to the store. It implements the store that the engine uses.
type process struct {
	w       *Cluster
	name    string
	engine  *control.Engine
	make    func() []control.Controller
	visible func(meta.Object) bool // nil: all
	skew    time.Duration
	lag     time.Duration // in addition to that of others
	cut     bool
	asleep  bool // stopped by a signal
	fenced  bool // a newer leader has taken over
	loaded  bool
	inbox   []store.Batch // in order; not yet seen by the engine
	due     []time.Time   // when each batch arrives
	armed   time.Time     // the timer that is set
	lost    func()        // what to do when fenced
	active  bool          // in Cluster.active
	gone    bool          // removed from the cluster
	boots   int
	wrote   []meta.Key // by the commit of the reconcile that just ended
	told    bool       // that it was fenced
}

// activate adds the process to those that run before time advances.
func (a *process) activate() {
	if !a.active {
		a.active = true
		a.w.active = append(a.w.active, a)
	}
}

// trigger makes a controller reconcile an item.
func (a *process) trigger(controller, item string) {
	a.engine.Enqueue(controller, item)
	a.engine.TakeRequests()
	a.activate()
}

// boot creates a new engine, like a restart of the process.
func (a *process) boot() {
	a.engine = &control.Engine{
		Name: a.name, Store: a, Kinds: v1.Kinds, Controllers: a.make(), Log: logr.Discard(), Record: events.Record,
		Now:         func() time.Time { return a.w.now.Add(a.skew) },
		OnReconcile: a.done,
	}
	a.engine.Go = a.workOf(a.engine)
	a.loaded, a.inbox, a.due = false, nil, nil
	a.boots++
	a.activate()
}

// workOf returns how an engine runs slow work: all at once, after a random time, unless the process has ended by then.
func (a *process) workOf(e *control.Engine) func(do func()) {
	return func(do func()) {
		a.w.timers.set(a.w.now.Add(a.w.upTo(a.w.StepTime)), func() {
			switch {
			case a.engine != e || a.gone:
			case a.asleep:
				a.w.timers.set(a.w.now.Add(time.Second), func() { a.workOf(e)(do) })
			default:
				do()
				a.w.publish()
				e.TakeRequests()
				a.activate()
			}
		})
	}
}

// done checks the result of a reconcile. A controller that conflicts with its own acknowledged write has used an outdated snapshot.
func (a *process) done(o control.Outcome) {
	if errors.Is(o.Err, control.ErrContract) {
		a.w.fail("%s: %v", a.name, o.Err)
	}
	me := fmt.Sprintf("%p/%d/%s", a, a.boots, o.Controller)
	for _, k := range a.wrote {
		a.w.check.authors[k] = me
	}
	a.wrote = nil
	var conflict *store.ConflictError
	if errors.As(o.Err, &conflict) && a.w.check.authors[conflict.Key] == me {
		a.w.fail("%s: %s conflicts with its own write: %v", a.name, o.Controller, o.Err)
	}
}

// load lists the store, unless the process is disconnected.
func (a *process) load() {
	if a.cut || a.loaded {
		return
	}
	objects, rev, err := a.List(context.Background())
	if err != nil {
		a.w.fail("%s: list: %v", a.name, err)
		return
	}
	a.engine.Load(objects, rev)
	a.loaded, a.inbox, a.due = true, nil, nil
}

// deliver schedules the arrival of a commit. Objects that the process cannot see are removed; an empty batch is not sent,
// except to the process that has committed it and waits for its revision.
func (a *process) deliver(b store.Batch) {
	if !a.loaded {
		return
	}
	if a.visible != nil {
		b.Changes = a.filterVisible(b.Changes)
	}
	at := a.w.now.Add(a.lag)
	switch {
	case len(b.Changes) > 0:
		at = at.Add(a.w.upTo(a.w.Lag))
	case a.w.check.writer != a:
		return
	}
	if n := len(a.due); n > 0 && at.Before(a.due[n-1]) {
		at = a.due[n-1] // a watch keeps its order
	}
	a.inbox, a.due = append(a.inbox, b), append(a.due, at)
	a.activate()
}

func (a *process) filterVisible(changes []store.Change) []store.Change {
	var out []store.Change
	for _, c := range changes {
		changesNodes := c.Key.Kind == v1.VolumeKind.Name || c.Key.Kind == v1.BackupSeriesKind.Name
		if c.Object != nil && a.visible(c.Object) {
			out = append(out, c)
		} else if (c.Object == nil || changesNodes) && a.knows(c.Key) { // other objects never move out of sight, since tasks stay on their node
			out = append(out, store.Change{Key: c.Key})
		}
	}
	return out
}

// knows reports whether the process has ever seen an object.
func (a *process) knows(k meta.Key) bool {
	_, ok := a.engine.Snapshot().Get(k)
	isAbout := func(c store.Change) bool { return c.Key == k }
	return ok || slices.ContainsFunc(a.inbox, func(b store.Batch) bool { return slices.ContainsFunc(b.Changes, isAbout) })
}

// dueAt reports whether the process has something to do at a time.
func (a *process) dueAt(now time.Time) bool {
	if a.asleep {
		return false
	}
	if !a.loaded {
		return !a.cut
	}
	if !a.cut && len(a.due) > 0 && !a.due[0].After(now) {
		return true
	}
	at, ok := a.engine.Next()
	return ok && !at.After(now.Add(a.skew))
}

// step applies an arrived commit, or runs a reconcile.
func (a *process) step() {
	if !a.loaded {
		a.load()
		return
	}
	a.engine.TakeRequests()
	if !a.cut && len(a.due) > 0 && !a.due[0].After(a.w.now) {
		b := a.inbox[0]
		a.inbox, a.due = a.inbox[1:], a.due[1:]
		a.engine.Apply(b)
		return
	}
	_, err := a.engine.Step(context.Background())
	switch {
	case errors.Is(err, store.ErrFenced) && a.lost != nil:
		a.lost()
	case errors.Is(err, store.ErrUnknown):
		a.relist()
	}
}

// setTimer sets a timer for the next time at which the process has something to do.
func (a *process) setTimer() {
	if a.asleep {
		return
	}
	var next time.Time
	if at, ok := a.engine.Next(); a.loaded && ok {
		next = at.Add(-a.skew)
	}
	if !a.cut && len(a.due) > 0 && (next.IsZero() || a.due[0].Before(next)) {
		next = a.due[0]
	}
	if !next.IsZero() && (a.armed.IsZero() || next.Before(a.armed)) { // an earlier timer will set the next one
		a.armed = next
		a.w.timers.set(next, func() { a.timerFired(next) })
	}
}

func (a *process) timerFired(at time.Time) {
	if a.armed.Equal(at) {
		a.armed = time.Time{}
	}
	a.activate()
}

// The store as the process sees it.

// Get implements store.Store.
func (a *process) Get(ctx context.Context, k meta.Key) (meta.Object, error) {
	if a.cut {
		return nil, store.ErrUnavailable
	}
	return a.w.store.Get(ctx, k)
}

// List implements store.Store.
func (a *process) List(ctx context.Context) ([]meta.Object, store.Revision, error) {
	if a.cut {
		return nil, 0, store.ErrUnavailable
	}
	all, rev, err := a.w.store.List(ctx)
	return slices.DeleteFunc(all, func(o meta.Object) bool { return a.visible != nil && !a.visible(o) }), rev, err
}

// Watch is not used: Cluster.publish delivers commits.
func (a *process) Watch(context.Context, store.Revision) <-chan store.Batch { return nil }

// Commit implements store.Store with network faults.
func (a *process) Commit(ctx context.Context, ops ...store.Op) (store.Revision, error) {
	switch {
	case a.cut:
		return 0, fmt.Errorf("commit: %w", store.ErrUnavailable)
	case a.fenced:
		if a.told {
			a.w.fail("%s: goes on after it was told that it is deposed", a.name)
		}
		a.told = true
		return 0, store.ErrFenced
	}
	if a.w.chance(a.w.LostAnswers) {
		return 0, fmt.Errorf("commit: %w", store.ErrUnavailable) // the request was lost
	}
	a.w.check.writer = a
	rev, err := a.w.store.Commit(ctx, ops...)
	if err != nil {
		return rev, err
	}
	a.recordAuthor(ops)
	if a.w.chance(a.w.LostAnswers) {
		a.wrote = nil
		return 0, store.ErrUnknown
	}
	return rev, nil
}

// recordAuthor records the objects of a commit, except for events.
func (a *process) recordAuthor(ops []store.Op) {
	if a.w.SkipChecks {
		return
	}
	for _, op := range ops {
		delete(a.w.check.authors, op.Key)
		if op.Guard != store.Any {
			a.wrote = append(a.wrote, op.Key)
		}
	}
}

// stepOnly runs a reconcile without applying commits.
func (a *process) stepOnly() {
	if _, err := a.engine.Step(context.Background()); err != nil && !errors.Is(err, store.ErrUnknown) {
		a.w.fail("%s: %v", a.name, err)
	}
}

// disconnect cuts the connection to the store.
func (a *process) disconnect() {
	a.cut = true
	if a.engine.WatchLost(); a.loaded {
		a.activate()
	}
}

// relist ends the watch: the engine keeps its snapshot, and lists the store again.
func (a *process) relist() {
	a.loaded = false
	a.activate()
}
