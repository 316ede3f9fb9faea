package access

import (
	"context"
	"errors"
	"fmt"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"warren.io/warren/apis/meta"
	v1 "warren.io/warren/apis/v1"
	"warren.io/warren/runtime/store"
	"warren.io/warren/runtime/store/memstore"
)

// gatedStore commits only once its gate is closed.
type gatedStore struct {
	store.Store
	gate chan struct{}
}

func (s gatedStore) Commit(ctx context.Context, ops ...store.Op) (store.Revision, error) {
	<-s.gate
	return s.Store.Commit(ctx, ops...)
}

// reportTogether sends each operation as a report, all but the first while that is in flight.
func reportTogether(t *testing.T, ops ...store.Op) []outcome {
	all := make([]outcome, len(ops))
	synctest.Test(t, func(t *testing.T) {
		inner := gatedStore{memstore.New(), make(chan struct{})}
		s := groupingStore{inner, &reports{}, "n1"}
		for i, op := range ops {
			go func() { all[i].revision, all[i].err = s.Commit(t.Context(), op) }()
			synctest.Wait()
		}
		close(inner.gate)
		synctest.Wait()
	})
	return all
}

func newTasks(n int) (ops []store.Op) {
	for i := range n {
		ops = append(ops, store.CreateOp(meta.New[v1.Task](fmt.Sprint("t", i))))
	}
	return ops
}

func TestReportsShareACommit(t *testing.T) {
	sizes := map[store.Revision]int{}
	for _, o := range reportTogether(t, newTasks(store.MaxOps+3)...) {
		if o.err != nil {
			t.Fatal(o.err)
		}
		sizes[o.revision]++
	}
	if len(sizes) != 3 {
		t.Errorf("reports by revision = %v, want 1, %d and 2", sizes, store.MaxOps)
	}
}

func TestConflictKeepsTheRestTogether(t *testing.T) {
	ops := newTasks(4)
	ops[2].Guard = 99
	if all := reportTogether(t, ops...); all[1].revision != all[3].revision {
		t.Errorf("outcomes = %v, want one commit for the second and the last", all)
	}
}

// A hundred reports arrive in a second.
func TestReportsWaitOnlyAmongManyWorkers(t *testing.T) {
	for _, c := range []struct {
		workers, maxCommits int
		maxWait             time.Duration
	}{{fewReporters, 100, 0}, {30, 12, maxReportPause}} {
		synctest.Test(t, func(t *testing.T) {
			inner, all := memstore.New(), &reports{}
			revisions := make([]store.Revision, 100)
			var calls sync.WaitGroup
			for i, op := range newTasks(len(revisions)) {
				calls.Go(func() {
					began := time.Now()
					rev, err := groupingStore{inner, all, fmt.Sprint("n", i%c.workers)}.Commit(t.Context(), op)
					if revisions[i] = rev; err != nil || time.Since(began) > c.maxWait {
						t.Errorf("%d workers: report %d took %s, error %v", c.workers, i, time.Since(began), err)
					}
				})
				time.Sleep(10 * time.Millisecond)
			}
			calls.Wait()
			if got := int(revisions[99]-revisions[0]) + 1; got > c.maxCommits {
				t.Errorf("%d workers: %d commits, want at most %d", c.workers, got, c.maxCommits)
			}
			time.Sleep(maxReportPause) // the last one
		})
	}
}

func TestRefusedReportFailsAlone(t *testing.T) {
	ops := newTasks(4)
	ops[2].Guard = 99
	for i, o := range reportTogether(t, ops...) {
		if want := i == 2; errors.Is(o.err, store.ErrConflict) != want || !want && o.revision == 0 {
			t.Errorf("report %d: revision %d, error %v; want a conflict = %t", i, o.revision, o.err, want)
		}
	}
}
