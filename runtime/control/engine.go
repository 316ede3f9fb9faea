package control

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"hash/fnv"
	"runtime/debug"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"github.com/go-logr/logr"

	"warren.io/warren/apis/meta"
	"warren.io/warren/runtime/store"
)

// Engine runs a group of controllers on a store. Only one reconcile runs at a time, so that the order of writes follows from the order
// of inputs. What takes long is declared as Work.
//
// Run drives the engine with a clock and a watch. The simulation does the same step by step with Load, Apply, Step and Next.
type Engine struct {
	Name        string // for logs
	Store       store.Store
	Kinds       meta.Kinds
	Controllers []Controller
	Now         func() time.Time // nil: time.Now
	Log         logr.Logger
	// Record returns the Event resource for an event; find looks up objects in the snapshot. If it is nil, events are dropped,
	// except those of Outside controllers, which go to the API.
	Record func(find func(meta.Key) (meta.Object, bool), source string, n Event, now time.Time) meta.Object
	// OnReconcile, if set, is called after every reconcile, for metrics, traces and tests.
	OnReconcile func(Outcome)
	// Trace, if set, records what was committed, and why.
	Trace *Trace
	// Go, if set, runs Work in place of a new goroutine. It must not call do before it returns. TakeRequests takes the result.
	Go func(do func())
	// BatchInterval, if set, is how often controllers with Batch run while hundreds of objects change each second. It does not
	// delay what a user has just changed.
	BatchInterval time.Duration

	once     sync.Once
	snap     *Snapshot
	latest   atomic.Pointer[Snapshot] // snap, for other goroutines
	changes  changelog                // that led to snap
	queue    queue
	runners  []runner
	failures map[item]int
	requests requests
	jobs     jobs
	urgent   urgency
	storm    storm
	yields   func(controller int) bool // those that let others go first in the next step; may be nil
	// triggers are the changes that triggered the waiting items; timers have none.
	triggers map[item]Trigger
	// undecodable are the objects that exist, but are not in the snapshot.
	undecodable map[meta.Key]store.Undecodable
}

// runner is the engine's state of a controller.
type runner struct {
	Controller
	contract Contract
	// lastCommit is the revision of the controller's last commit. Its items wait until the snapshot contains it.
	lastCommit store.Revision
}

// Outcome is the result of a reconcile.
type Outcome struct {
	Controller, Item string
	Ops              int // committed operations, including events
	Took             time.Duration
	Err              error
}

func (e *Engine) init() {
	e.once.Do(func() {
		if e.Now == nil {
			e.Now = time.Now
		}
		e.failures, e.triggers, e.jobs.byItem = map[item]int{}, map[item]Trigger{}, map[item][]*job{}
		e.urgent = urgency{}
		for _, c := range e.Controllers {
			e.runners = append(e.runners, runner{Controller: c, contract: c.Contract()})
		}
	})
}

// Load sets the state to a list of objects. After a lost watch it runs all work items again, including those that have disappeared.
func (e *Engine) Load(objects []meta.Object, rev store.Revision) {
	e.init()
	before := e.snap
	e.release() // a list is recent enough, and a restored store may never reach the revision again
	e.snap = NewSnapshot(e.Kinds, e.listDecoded(objects), rev)
	e.latest.Store(e.snap)
	e.changes.listed(rev)
	for i := range e.runners {
		e.scheduleAll(i, before)
		e.scheduleAll(i, e.snap)
	}
}

// WatchLost reports that the watch has ended. Until the next Load the engine continues with its snapshot, and no longer waits for its
// own commits, which will not arrive; guards prevent harm. Run calls it itself.
func (e *Engine) WatchLost() {
	e.init()
	if e.snap != nil {
		e.release()
	}
}

func (e *Engine) release() {
	for i := range e.runners {
		e.runners[i].lastCommit = 0
	}
}

func (e *Engine) scheduleAll(i int, s *Snapshot) {
	kind := e.runners[i].contract.Kind
	if kind == "" {
		e.schedule(i, "")
		return
	}
	if s == nil {
		return
	}
	s.Each(kind, func(o meta.Object) bool { e.schedule(i, o.Key().Name); return true })
	if others := e.runners[i].contract.OtherItems; others != nil {
		for _, name := range others(s) {
			e.schedule(i, name)
		}
	}
}

// Apply applies a commit to the snapshot, and schedules the work items that it concerns.
func (e *Engine) Apply(b store.Batch) {
	if b.Revision <= e.snap.Revision {
		return
	}
	b = e.batchDecoded(b)
	before := e.snap
	e.snap = before.With(b)
	e.latest.Store(e.snap)
	e.changes.add(b)
	e.urgent.note(before, b, e.Now())
	e.storm.note(len(b.Changes), e.Now())
	for _, c := range b.Changes {
		old, _ := before.Get(c.Key)
		e.dispatch(Trigger{c.Key, b.Revision}, old, c.Object)
	}
}

func (e *Engine) dispatch(by Trigger, old, new meta.Object) {
	if old == nil && new == nil {
		return
	}
	urgent := len(e.urgent) > 0 && e.urgent.covers(cmp.Or(new, old), e.Now())
	for i := range e.runners {
		c := &e.runners[i].contract
		for _, in := range c.Reads {
			if in.Kind != by.Key.Kind {
				continue
			}
			for _, name := range e.affected(c, in, old, new) {
				if name == everything {
					e.scheduleAll(i, e.snap)
				} else {
					e.triggered(item{i, name}, by)
					e.queue.insert(e.triggeredItem(item{i, name}, urgent))
				}
			}
		}
	}
}

// affected returns the work items that a change concerns, or all of them if the input panics.
func (e *Engine) affected(c *Contract, in Input, old, new meta.Object) (names []string) {
	defer func() {
		if r := recover(); r != nil {
			e.Log.Error(ErrContract, "input panicked, running all items", "controller", c.Name, "kind", in.Kind, "panic", fmt.Sprint(r))
			names = All
		}
	}()
	return in.items(c, e.snap, old, new)
}

func (e *Engine) schedule(i int, name string) { e.queue.add(item{i, name}, e.dueIn(i, 0)) }

// held reports whether a controller waits for its own last commit to arrive.
func (e *Engine) held(i int) bool {
	own := e.runners[i].lastCommit
	return own > 0 && own > e.snap.Revision
}

// Snapshot returns the current snapshot, nil before Load. It must not be called while Run runs.
func (e *Engine) Snapshot() *Snapshot { return e.snap }

// Next returns when the engine has to run next if there is no change.
func (e *Engine) Next() (time.Time, bool) { return e.queue.next(e.held) }

// Step runs a work item that is due, if there is one, or several if their contract has Batch. After ErrFenced or an error of the context the
// engine has to end. After ErrUnknown it has to be loaded again, since its last write may be missing in the snapshot.
func (e *Engine) Step(ctx context.Context) (bool, error) {
	first, ok := e.pop()
	if !ok {
		return false, ctx.Err()
	}
	p := &e.runners[first.controller]
	var err error
	for _, r := range e.commitAll(ctx, p, e.gather(ctx, p, e.reconcile(ctx, p, first, nil))) {
		err = cmp.Or(e.finish(ctx, p, r), err)
	}
	return true, err
}

// overdue is how long an item has waited if its controller has a backlog.
const overdue = 100 * time.Millisecond

// pop returns the next item. After one that was urgent, or part of the backlog of a controller with Batch, another kind of controller has its
// turn: else the loss of a node would not be noticed for as long as a thousand services keep others busy.
func (e *Engine) pop() (w *queuedItem, ok bool) {
	now, skip := e.Now(), e.yields
	if skip != nil {
		w, ok = e.queue.pop(now, func(i int) bool { return e.held(i) || skip(i) })
	}
	if !ok {
		w, ok = e.queue.pop(now, e.held)
	}
	switch e.yields = nil; {
	case !ok:
	case w.urgent:
		e.yields = e.queue.hasUrgent
	case e.batches(w.controller) && now.Sub(w.at) > overdue:
		e.yields = e.batches
	}
	return w, ok
}

func (e *Engine) batches(controller int) bool { return e.runners[controller].contract.Batch }

// run is a reconcile of an item.
type run struct {
	*queuedItem
	tx     *Tx
	ops    []store.Op // none if it has failed
	result Result
	took   time.Duration
	err    error
}

// reconcile runs an item without a commit. pending are the writes of the batch that it may join.
func (e *Engine) reconcile(ctx context.Context, p *runner, it *queuedItem, pending *writeSet) *run {
	start, r := time.Now(), &run{queuedItem: it, tx: NewTx(e.snap, &p.contract, e.Now())}
	r.tx.changes, r.tx.jobs, r.tx.urgent, r.tx.pending = &e.changes, e.jobs.byItem[it.item], e.urgent, pending
	if broken, ok := e.undecodable[meta.Key{Kind: p.contract.Kind, Name: it.name}]; ok {
		r.tx.Warn(broken, "DecodeFailed", "controller %s cannot read it: %v", p.contract.Name, broken.Err)
	} else {
		r.result, r.err = reconcileSafely(ctx, p, r.tx, it.name)
	}
	if r.err == nil {
		var ops []store.Op
		if ops, r.err = r.tx.Ops(); r.err == nil {
			r.ops = append(ops, e.eventOps(r.tx)...)
		}
	}
	r.took = time.Since(start)
	return r
}

// commit makes one commit of the writes of some reconciles.
func (e *Engine) commit(ctx context.Context, p *runner, all []*run) error {
	var ops []store.Op
	for _, r := range all {
		ops = append(ops, r.ops...)
	}
	isGuarded := false
	for _, r := range all {
		for _, guard := range r.tx.guards {
			isGuarded = true
			if !slices.ContainsFunc(ops, func(op store.Op) bool { return op.Key == guard.Key }) {
				ops = append(ops, guard)
			}
		}
	}
	start := time.Now()
	rev, err := e.Store.Commit(e.asController(ctx, &p.contract), ops...)
	for _, r := range all {
		r.took += time.Since(start)
	}
	if err != nil {
		return err
	}
	p.lastCommit = rev
	for i := 0; isGuarded && i < len(e.runners); i++ { // see Tx.Guard
		e.runners[i].lastCommit = rev
	}
	for _, r := range all {
		e.recordDecision(r.tx, r.item, rev)
	}
	return nil
}

// finish acts on the outcome of a reconcile, and returns an error for Step.
func (e *Engine) finish(ctx context.Context, p *runner, r *run) error {
	outcome, err := Outcome{Controller: p.contract.Name, Item: r.name, Took: r.took, Err: r.err}, r.err
	if err == nil {
		outcome.Ops = len(r.ops)
		e.syncWork(ctx, r.item, r.tx.wanted)
	}
	if e.OnReconcile != nil {
		e.OnReconcile(outcome)
	}
	if errors.Is(err, store.ErrFenced) || ctx.Err() != nil {
		return errors.Join(ctx.Err(), err)
	}
	e.reschedule(p, r.item, r.result, err)
	if errors.Is(err, store.ErrUnknown) {
		return err
	}
	return nil
}

// reconcileSafely turns a panic into an error, so that a broken controller does not stop the others.
func reconcileSafely(ctx context.Context, p *runner, tx *Tx, name string) (res Result, err error) {
	defer func() {
		if r := recover(); r != nil {
			err = fmt.Errorf("%w: controller %s panicked: %v\n%s", ErrContract, p.contract.Name, r, debug.Stack())
		}
	}()
	res, err = p.Reconcile(ctx, tx, name)
	tx.RequeueAfter(res.After)
	return tx.Result(), err
}

// maxEvents limits the events of a reconcile.
const maxEvents = 20

func (e *Engine) eventOps(tx *Tx) []store.Op {
	if e.Record == nil && tx.contract.Runs == Outside {
		return e.outsideEventOps(tx)
	}
	if e.Record == nil {
		return nil
	}
	var ops []store.Op
	seen := map[meta.Key]bool{}
	for _, n := range tx.events {
		o := e.Record(tx.get, tx.contract.Name, n, tx.now)
		if k := o.Key(); !seen[k] && len(ops) < maxEvents {
			seen[k] = true
			// Nobody waits for events, so they must not make a commit fail: the last writer wins.
			ops = append(ops, store.Op{Verb: store.Put, Key: k, Object: o, Guard: store.Any})
		}
	}
	return ops
}

// reschedule schedules the item again if its result or its failure requires it.
func (e *Engine) reschedule(p *runner, it item, res Result, err error) {
	if err == nil {
		delete(e.failures, it)
		delete(e.triggers, it)
		if res.After > 0 {
			e.queue.add(it, e.dueIn(it.controller, res.After))
		}
		return
	}
	e.failures[it]++
	wait := backoff(it, e.failures[it])
	e.queue.add(it, e.Now().Add(wait))
	switch {
	case errors.Is(err, store.ErrConflict):
		e.Log.V(1).Info("commit conflicts, trying again", "controller", p.contract.Name, "item", it.name, "cause", err.Error())
	case e.failures[it] == 1 || errors.Is(err, ErrContract):
		e.Log.Error(err, "reconcile failed, trying again", "controller", p.contract.Name, "item", it.name, "wait", wait.String())
	}
}

// Limits of the wait after a failed reconcile.
const (
	minBackoff = 10 * time.Millisecond
	maxBackoff = 30 * time.Second
)

// backoff doubles with each failure in a row.
func backoff(it item, fails int) time.Duration {
	d := maxBackoff
	if fails < 12 {
		d = min(minBackoff<<(fails-1), maxBackoff)
	}
	return jitter(it, fails, d)
}

// jitter shortens a wait by up to a quarter. It is derived from the item, so that runs are reproducible.
func jitter(it item, fails int, d time.Duration) time.Duration {
	h := fnv.New32a()
	fmt.Fprintf(h, "%d/%s/%d", it.controller, it.name, fails)
	return d - d/4*time.Duration(h.Sum32()%1000)/1000
}
