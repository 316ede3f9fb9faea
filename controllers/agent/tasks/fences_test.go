package tasks

import (
	"context"
	"errors"
	"maps"
	"testing"

	"warren.io/warren/apis/meta"
	v1 "warren.io/warren/apis/v1"
	"warren.io/warren/runtime/control"
	"warren.io/warren/runtime/control/controltest"
	"warren.io/warren/runtime/host"
	"warren.io/warren/runtime/policy/fence"
)

type enforcer struct {
	got    map[string]fence.Fence
	failed map[string]error
}

// SetFences implements fence.Enforcer.
func (e *enforcer) SetFences(_ context.Context, all map[string]fence.Fence) map[string]error {
	e.got = all
	return e.failed
}

func TestFences(t *testing.T) {
	cluster := meta.New[v1.Cluster](v1.ClusterName)
	cluster.Spec.ClosedRanges = []v1.ClosedRange{{Range: "192.0.2.0/24", Except: []string{"service/free", "service/vpn"}}}
	all, specs := []meta.Object{cluster}, map[string]*v1.Task{}
	for name, change := range map[string]func(*v1.TaskSpec){
		"free":    func(*v1.TaskSpec) {},
		"vpn":     func(*v1.TaskSpec) {},
		"guest":   func(s *v1.TaskSpec) { s.NetworkOf, s.NetworkTask = "vpn", "vpn" },
		"onhost":  func(s *v1.TaskSpec) { s.HostNetwork, s.Internal = true, true },
		"lan":     func(s *v1.TaskSpec) { s.LAN, s.Internal = []v1.LANInterface{{}}, true },
		"lanrule": func(s *v1.TaskSpec) { s.LAN, s.Egress = []v1.LANInterface{{}}, &v1.Egress{} },
		"failing": func(s *v1.TaskSpec) { s.Internal = true },
		"early":   func(s *v1.TaskSpec) { s.Internal = true },
	} {
		task := meta.New[v1.Task](name)
		task.Spec.Node, task.Spec.Service, task.Spec.Image, task.Status.Fence = "n1", name, "hello:1", "old"
		change(&task.Spec)
		task.SetDefaults()
		all, specs[name] = append(all, task), task
	}
	cluster.Spec.Allow = []v1.Permission{v1.AllowHostNetwork}
	e := &enforcer{failed: map[string]error{"failing": errors.New("no"), "early": host.ErrNotReady}}
	run := func(more ...meta.Object) (reports map[string]string, starts map[string]bool) {
		c := &controltest.Case{}
		k := &Controller{Node: "n1", Host: &machine{c: c}, Fences: e}
		contract := k.Contract()
		tx := control.NewTx(control.NewSnapshot(v1.Kinds, append(more, all...), 1), &contract, controltest.Start)
		res, err := k.Reconcile(t.Context(), tx, "")
		ops, broken := tx.Ops()
		if err != nil || broken != nil || res.After != fenceRetry {
			t.Fatalf("again after %s; %v %v", res.After, err, broken)
		}
		reports, starts = map[string]string{}, map[string]bool{}
		for _, op := range ops {
			reports[op.Key.Name] = op.Object.(*v1.Task).Status.Fence
		}
		for _, w := range c.Host.([]wish) {
			starts[w.Task] = w.Attempt > 0
		}
		return reports, starts
	}

	reports, starts := run()
	digest := func(name string) string { return fence.Of(&cluster.Spec, specs[name]).Digest() }
	want := map[string]string{"free": "", "vpn": "", "guest": digest("guest"), "onhost": "", "lan": digest("lan"),
		"lanrule": digest("lanrule"), "failing": "old", "early": "old"}
	if !maps.Equal(reports, want) {
		t.Errorf("reports = %v, want %v", reports, want)
	}
	if f, isListed := e.got["free"]; !isListed || !f.IsZero() || len(e.got) != 6 {
		t.Errorf("the machine got %v, want each namespace of a task", e.got)
	}
	if len(e.got["vpn"].Closed) == 0 {
		t.Error("a guest has gained the exception of its owner")
	}
	for name, want := range map[string]bool{"free": true, "lan": true, "early": true, "onhost": false, "lanrule": false, "failing": false} {
		if starts[name] != want {
			t.Errorf("%s starts = %t, want %t", name, starts[name], want)
		}
	}
}
