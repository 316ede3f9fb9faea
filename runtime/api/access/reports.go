package access

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"
	"sync"
	"time"

	"warren.io/warren/apis/meta"
	v1 "warren.io/warren/apis/v1"
	"warren.io/warren/runtime/internal/delay"
	"warren.io/warren/runtime/store"
)

// reports commits the reports of workers about their tasks in groups. A commit costs the managers far more than an
// object in it, and the more workers share a deployment, the fewer tasks each has to report at a time. A group is what has
// arrived during the previous commit, and the pause after it.
type reports struct {
	mu      sync.Mutex
	waiting []*report
	busy    bool                 // a goroutine is committing
	heard   map[string]time.Time // when each worker has last reported, if that is recent
}

// While more than fewReporters workers have reported within reporterWindow, each further one adds pausePerReporter to
// the pause after a commit.
const (
	fewReporters     = 5
	reporterWindow   = time.Second
	pausePerReporter = 25 * time.Millisecond
	maxReportPause   = 250 * time.Millisecond
)

// report is the commit of one worker.
type report struct {
	ctx  context.Context
	node string
	ops  []store.Op
	done chan outcome
}

type outcome struct {
	revision store.Revision
	err      error
}

// errAlone tells a worker's call that its group was refused, perhaps for the report of another.
var errAlone = errors.New("commit the report alone")

// groupingStore is a store whose commits of tasks go through reports.
type groupingStore struct {
	store.Store
	reports *reports
	node    string
}

// Commit implements store.Store.
func (s groupingStore) Commit(ctx context.Context, ops ...store.Op) (store.Revision, error) {
	isOther := func(op store.Op) bool { return op.Key.Kind != v1.TaskKind.Name }
	if len(ops) == 0 || slices.ContainsFunc(ops, isOther) {
		return s.Store.Commit(ctx, ops...)
	}
	r := &report{ctx: ctx, node: s.node, ops: ops, done: make(chan outcome, 1)}
	if s.reports.add(r) {
		go s.reports.run(s.Store)
	}
	select {
	case o := <-r.done:
		if errors.Is(o.err, errAlone) {
			return s.Store.Commit(ctx, ops...)
		}
		return o.revision, o.err
	case <-ctx.Done():
		return 0, fmt.Errorf("%w: %w", store.ErrUnknown, ctx.Err())
	}
}

// add queues a report, and reports whether the caller has to start run.
func (all *reports) add(r *report) bool {
	all.mu.Lock()
	defer all.mu.Unlock()
	all.waiting = append(all.waiting, r)
	meta.SetEntry(&all.heard, r.node, time.Now())
	wasIdle := !all.busy
	all.busy = true
	return wasIdle
}

// run commits groups until no report is left.
func (all *reports) run(to store.Store) {
	for group, ops := all.next(); len(group) > 0; group, ops = all.next() {
		ctx, cancel := whileAnyWaits(group)
		rev, err := to.Commit(ctx, ops...)
		cancel()
		if i := conflicting(group, err); i >= 0 {
			group[i].done <- outcome{err: err}
			all.putBack(slices.Concat(group[:i], group[i+1:]))
			continue
		}
		if err != nil && len(group) > 1 && !errors.Is(err, store.ErrUnknown) {
			err = errAlone
		}
		for _, r := range group {
			r.done <- outcome{rev, err}
		}
		delay.Sleep(context.Background(), all.pause())
	}
}

// conflicting returns the index of the report whose guard has failed, or -1 after any other outcome.
func conflicting(group []*report, err error) int {
	conflict, ok := errors.AsType[*store.ConflictError](err)
	if !ok {
		return -1
	}
	hasFailed := func(op store.Op) bool { return op.Key == conflict.Key && op.Guard == conflict.Want }
	return slices.IndexFunc(group, func(r *report) bool { return slices.ContainsFunc(r.ops, hasFailed) })
}

// putBack returns reports to the front of the queue.
func (all *reports) putBack(group []*report) {
	all.mu.Lock()
	defer all.mu.Unlock()
	all.waiting = slices.Insert(all.waiting, 0, group...)
}

// pause returns how long to wait for more reports. There is no need to if those that are here fill half a commit.
func (all *reports) pause() time.Duration {
	all.mu.Lock()
	defer all.mu.Unlock()
	maps.DeleteFunc(all.heard, func(_ string, at time.Time) bool { return time.Since(at) > reporterWindow })
	ops := 0
	for _, r := range all.waiting {
		ops += len(r.ops)
	}
	if len(all.heard) <= fewReporters || ops >= store.MaxOps/2 {
		return 0
	}
	return min(time.Duration(len(all.heard)-fewReporters)*pausePerReporter, maxReportPause)
}

// next takes the reports that fit in one commit. If there are none, the next add starts another run.
func (all *reports) next() (group []*report, ops []store.Op) {
	all.mu.Lock()
	defer all.mu.Unlock()
	all.waiting = slices.DeleteFunc(all.waiting, func(r *report) bool { return r.ctx.Err() != nil })
	for _, r := range all.waiting {
		if len(group) > 0 && len(ops)+len(r.ops) > store.MaxOps {
			break
		}
		group, ops = append(group, r), append(ops, r.ops...)
	}
	all.waiting = slices.Delete(all.waiting, 0, len(group))
	all.busy = len(group) > 0
	return group, ops
}

// whileAnyWaits returns a context that ends when those of all reports have.
func whileAnyWaits(group []*report) (context.Context, context.CancelFunc) {
	if len(group) == 1 {
		return context.WithCancel(group[0].ctx)
	}
	ctx, cancel := context.WithCancel(context.Background())
	go func() {
		defer cancel()
		for _, r := range group {
			select {
			case <-r.ctx.Done():
			case <-ctx.Done():
			}
		}
	}()
	return ctx, cancel
}
