package vip

import (
	"fmt"
	"testing"
	"time"

	"warren.io/warren/apis/meta"
	v1 "warren.io/warren/apis/v1"
	"warren.io/warren/runtime/control"
)

// storm is a service of 100 tasks on 100 nodes, whose tasks become ready one by one at the same instant.
type storm struct {
	t       *testing.T
	objects []meta.Object
	tasks   []*v1.Task
	vip     *v1.VIP
	now     time.Time
	pacer   Pacer
	changes int
}

func newStorm(t *testing.T) *storm {
	svc := meta.New[v1.Service]("web")
	s := &storm{t: t, objects: []meta.Object{svc}, vip: meta.New[v1.VIP]("web"), now: time.Unix(1000, 0)}
	s.vip.Metadata.Owner = meta.OwnerOf(svc)
	for i := range 100 {
		n, task := meta.New[v1.Node](fmt.Sprint("n", i)), meta.New[v1.Task](fmt.Sprintf("web-%02d", i))
		n.Status.State, n.Status.Subnet = v1.NodeReady, fmt.Sprintf("10.0.%d.0/24", i)
		task.Metadata.Owner, task.Spec.Service, task.Spec.Node = meta.OwnerOf(svc), "web", n.Metadata.Name
		task.Status.Phase, task.Status.Address = v1.TaskRunning, fmt.Sprintf("10.0.%d.2", i)
		s.objects, s.tasks = append(s.objects, n, task), append(s.tasks, task)
	}
	return s
}

// expect reconciles, checks the number of back ends unless want is negative, and returns when the controller wants to run again.
func (s *storm) expect(what string, want int) time.Duration {
	s.t.Helper()
	c := Controller{Applied: heard{}, Pacer: &s.pacer}
	contract := c.Contract()
	tx := control.NewTx(control.NewSnapshot(v1.Kinds, append(s.objects, s.vip), 1), &contract, s.now)
	result, err := c.Reconcile(s.t.Context(), tx, "web")
	ops, opsErr := tx.Ops()
	if err != nil || opsErr != nil {
		s.t.Fatal(err, opsErr)
	}
	for _, op := range ops {
		s.vip, s.changes = op.Object.(*v1.VIP), s.changes+1
	}
	if got := len(s.vip.Spec.Backends); want >= 0 && got != want {
		s.t.Errorf("%s: %d back ends, want %d", what, got, want)
	}
	return result.After
}

func (s *storm) ready(from, to int) (after time.Duration) {
	for _, t := range s.tasks[from:to] {
		t.Status.Ready = true
		after = s.expect("", -1)
	}
	return after
}

func TestStormOfBackendsIsMerged(t *testing.T) {
	s := newStorm(t)
	s.ready(0, 5)
	s.expect("before the storm", 5)
	after := s.ready(5, 50)
	s.expect("in the storm", 11)
	if after <= 0 || after > maxDelay {
		t.Fatalf("it looks again after %s", after)
	}
	s.tasks[0].Status.Ready = false
	s.expect("after a failure", 49)
	s.ready(50, 60)
	s.pacer.usedUntil, s.now = s.now.Add(time.Hour), s.now.Add(maxDelay) // other services keep the storm going
	s.expect("after the longest delay", 59)
	s.ready(60, 100)
	s.ready(0, 1)
	s.expect("when the last task is ready", 100)
	if s.changes != 14 {
		t.Errorf("%d changes of the VIP, want 14", s.changes)
	}
}
