package network

import (
	"context"
	"fmt"
	"testing"
	"time"

	"warren.io/warren/apis/meta"
	v1 "warren.io/warren/apis/v1"
	"warren.io/warren/runtime/control"
	"warren.io/warren/runtime/host"
)

// world is a node that holds whatever it is asked to, with a ready task of the service that an address follows.
type world struct {
	host.Tasks
	node, other *v1.Node
	address     *v1.FloatingAddress
	task        *v1.Task
	vip         *v1.VIP
	state       host.State
	err         error
	set         string
}

func (w *world) Observe(context.Context) ([]host.State, error) { return []host.State{w.state}, w.err }

func (w *world) SetFloating(want []host.FloatingAddress) (states []host.FloatingState) {
	w.set = fmt.Sprint(want)
	for range want {
		states = append(states, host.FloatingState{Holding: true})
	}
	return states
}

func TestReconcile(t *testing.T) {
	const healthy, lastResort, noTask = "[{192.0.2.50 false}]", "[{192.0.2.50 true}]", "Holding it has no ready task of service web"
	const ofService = "Unable 192.0.2.50 is the LAN address of service web"
	lan := []v1.LANInterface{{Address: "192.0.2.50/24"}}
	for name, c := range map[string]struct {
		change      func(*world)
		set, report string
	}{
		"healthy":       {func(*world) {}, healthy, "Holding "},
		"cordoned":      {func(w *world) { w.node.Spec.Unschedulable = true }, healthy, "Holding "},
		"drained":       {func(w *world) { w.node.Spec.Drain = v1.DrainGentle }, lastResort, "Holding it is drained"},
		"ingress":       {func(w *world) { w.node.Status.Ingress = &v1.NodeIngress{Error: "x"} }, lastResort, "Holding its ingress does not serve: x"},
		"task deleted":  {func(w *world) { w.task.Metadata.Deleted = time.Unix(1, 0) }, lastResort, noTask},
		"task unready":  {func(w *world) { w.task.Status.Ready = false }, lastResort, noTask},
		"check failed":  {func(w *world) { w.state.Reason = host.ReasonNotReady }, lastResort, noTask},
		"other service": {func(w *world) { w.task.Spec.Service = "db" }, lastResort, noTask},
		"host starting": {func(w *world) { w.err = host.ErrNotReady }, "", ""},
		"not selected":  {func(w *world) { w.address.Spec.Nodes.Constraints = []string{"node.name == b"} }, "[]", ""},
		"node removed":  {func(w *world) { w.node.Metadata.Name = "c" }, "[]", ""},
		"own address":   {func(w *world) { w.other.Status.Endpoints = []string{"192.0.2.50:7072"} }, "[]", "Unable 192.0.2.50 belongs to node b"},

		"earlier service":   {func(w *world) { w.vip.Spec.LAN, w.vip.Metadata.UID = lan, 4 }, "[]", ofService},
		"later service":     {func(w *world) { w.vip.Spec.LAN, w.vip.Metadata.UID = lan, 6 }, healthy, "Holding "},
		"task has it":       {func(w *world) { w.task.Spec.LAN, w.task.Status.StartedAt = lan, time.Unix(1, 0) }, "[]", ofService},
		"task waits for it": {func(w *world) { w.task.Spec.LAN = lan }, healthy, "Holding "},

		"blocked": {func(w *world) { w.node.Status.Blocked = []v1.Blockage{{Traffic: v1.TrafficIngress}} },
			lastResort, "Holding its firewall drops connections to its tasks or its ingress"},
	} {
		w := &world{node: meta.New[v1.Node]("a"), other: meta.New[v1.Node]("b"), address: meta.New[v1.FloatingAddress]("shop"),
			task: meta.New[v1.Task]("web-1"), state: host.State{Name: "web-1", Phase: host.Running}}
		w.address.Spec = v1.FloatingAddressSpec{Address: "192.0.2.50", Service: "web"}
		w.task.Spec.Service, w.task.Status.Ready = "web", true
		w.vip, w.task.Spec.Node, w.address.Metadata.UID = meta.New[v1.VIP]("web"), "a", 5
		c.change(w)
		k := Floating{Node: "a", Host: w, Tasks: w}
		contract := k.Contract()
		tx := control.NewTx(control.NewSnapshot(v1.Kinds, []meta.Object{w.node, w.other, w.address, w.task, w.vip}, 1), &contract, time.Unix(1e9, 0))
		if _, err := k.Reconcile(t.Context(), tx, ""); err != nil {
			t.Fatal(err)
		}
		ops, err := tx.Ops()
		report := ""
		for _, op := range ops {
			r := v1.FloatingReport(op.Object.(*v1.Node), w.address)
			report = string(r.State) + " " + r.Problem
		}
		if err != nil || w.set != c.set || report != c.report {
			t.Errorf("%s: sets %q and reports %q, %v; want %q and %q", name, w.set, report, err, c.set, c.report)
		}
	}
}
