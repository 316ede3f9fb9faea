package cluster

import (
	"context"
	"testing"
	"testing/synctest"
	"time"

	"github.com/go-logr/logr"

	"warren.io/warren/apis/meta"
	v1 "warren.io/warren/apis/v1"
	"warren.io/warren/runtime/cluster/membership"
	"warren.io/warren/runtime/host"
	"warren.io/warren/runtime/store"
	"warren.io/warren/runtime/store/memstore"
)

// minority is the store of a manager that has no majority until some time.
type minority struct {
	store.Store
	until time.Time
}

func (m minority) List(ctx context.Context) ([]meta.Object, store.Revision, error) {
	if time.Now().Before(m.until) {
		store.ReportStale(ctx, store.Stale{Reason: store.ErrUnavailable})
	}
	return m.Store.List(ctx)
}

func (m minority) Commit(ctx context.Context, ops ...store.Op) (store.Revision, error) {
	if time.Now().Before(m.until) {
		return 0, store.ErrUnavailable
	}
	return m.Store.Commit(ctx, ops...)
}

type oneContainer struct {
	host.Tasks
	state host.State
}

func (h oneContainer) Observe(context.Context) ([]host.State, error) {
	return []host.State{h.state}, nil
}

func TestOwnTasksWithoutAMajority(t *testing.T) {
	svc, task := meta.New[v1.Service]("db"), meta.New[v1.Task]("db-1-1")
	svc.Status.Ready = 1
	task.Spec.Service, task.Status = "db", v1.TaskStatus{Phase: v1.TaskRunning, Ready: true}
	stored := memstore.New(svc, task)
	o, _ := stored.Get(t.Context(), task.Key())
	machine := oneContainer{state: host.State{Name: "db-1-1", UID: o.Meta().UID, Phase: host.Exited, Reason: host.ReasonLost}}
	for want, until := range map[string]time.Time{"Running": {}, "Lost": time.Now().Add(time.Hour)} {
		s := OwnTasks{minority{stored, until}, func() bool { return false }, func() (host.Tasks, error) { return machine, nil }}
		all, _, err := s.List(t.Context())
		if err != nil {
			t.Fatal(err)
		}
		got, ready := v1.TaskSummary(all[1].(*v1.Task)), all[0].(*v1.Service).Status.Ready
		if got != want || (ready == 1) != (want == "Running") {
			t.Errorf("task = %s with %d ready, want %s", got, ready, want)
		}
	}
}

func TestEventWaitsForAMajority(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		stored, happened := memstore.New(), time.Now()
		events := NewEvents(&Link{Self: &membership.Self{}, Store: minority{stored, happened.Add(time.Hour)}}, logr.Discard())
		go events.Run(t.Context())
		events.Enqueue(host.Event{Task: "db-1-1", Reason: host.ReasonUnconfirmed})
		<-time.After(2 * time.Hour)
		all, _, err := stored.List(t.Context())
		if err != nil || len(all) != 1 || !all[0].(*v1.Event).Status.Last.Equal(happened) {
			t.Errorf("events = %+v, %v; want one of %s", all, err, happened)
		}
	})
}
