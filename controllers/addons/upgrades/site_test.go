package upgrades

import (
	"slices"
	"strings"
	"testing"
	"time"

	"warren.io/warren/apis/meta"
	v1 "warren.io/warren/apis/v1"
	"warren.io/warren/runtime/control"
	"warren.io/warren/runtime/control/controltest"
	"warren.io/warren/runtime/store"
)

const (
	oldVersion  = meta.Release + "+a"
	newVersion  = meta.Release + "+b"
	nextVersion = meta.Release + "+c"
)

// site runs the controller with nodes that answer at once. Unlike those of the simulation, they may be managers.
type site struct {
	t          *testing.T
	controller Controller
	now        time.Time
	revision   store.Revision
	nodes      []*v1.Node
	upgrade    *v1.Upgrade
	others     []meta.Object
	// answers replaces the usual answer of a node to a step, like "w1 Try".
	answers map[string]v1.UpgradeState
	// restarts are the changes of programs, like "w1:b".
	restarts []string
	// events has the message of each event on a line.
	events string
}

// newSite returns a site that wants newVersion. Nodes whose names begin with m are managers, and m1 leads.
func newSite(t *testing.T, names ...string) *site {
	t.Helper()
	s := &site{t: t, now: controltest.Start, answers: map[string]v1.UpgradeState{}}
	s.controller = Controller{Self: "m1", Memory: &Memory{}}
	for _, name := range names {
		n := meta.New[v1.Node](name)
		n.Status = v1.NodeStatus{Version: oldVersion, State: v1.NodeReady, Role: v1.RoleWorker}
		if name[0] == 'm' {
			n.Status.Role = v1.RoleManager
		}
		s.nodes = append(s.nodes, n)
	}
	s.upgrade = meta.New[v1.Upgrade](v1.UpgradeName)
	s.upgrade.Spec.Version = newVersion
	s.upgrade.SetDefaults()
	return s
}

func (s *site) node(name string) *v1.Node {
	return s.nodes[slices.IndexFunc(s.nodes, func(n *v1.Node) bool { return n.Metadata.Name == name })]
}

func (s *site) request(annotation string) {
	s.upgrade.Metadata.Annotations = map[string]string{annotation: s.upgrade.Status.Attempt}
}

// reconcile runs the controller once, and reports whether it has written anything.
func (s *site) reconcile() bool {
	s.t.Helper()
	objects := slices.Clone(s.others)
	for _, n := range s.nodes {
		objects = append(objects, n)
	}
	if s.upgrade != nil {
		objects = append(objects, s.upgrade)
	}
	s.revision++
	contract := s.controller.Contract()
	tx := control.NewTx(control.NewSnapshot(v1.Kinds, objects, s.revision), &contract, s.now)
	if _, err := s.controller.Reconcile(s.t.Context(), tx, ""); err != nil {
		s.t.Fatal(err)
	}
	ops, err := tx.Ops()
	if err != nil || len(ops)+len(tx.Events()) > store.MaxOps {
		s.t.Fatalf("a commit of %d objects: %v", len(ops), err)
	}
	for _, e := range tx.Events() {
		s.events += e.Message + "\n"
	}
	for _, op := range ops {
		switch o := op.Object.(type) {
		case *v1.Node:
			*s.node(o.Metadata.Name) = *o
		case *v1.Upgrade:
			s.upgrade = o
		}
	}
	return len(ops) > 0
}

// obey has a node carry out its order.
func (s *site) obey(n *v1.Node) {
	st, order := &n.Status, n.Status.UpgradeOrder
	confirmed := st.Version
	if st.FallbackVersion != "" {
		confirmed = st.FallbackVersion
	}
	run := func(version, fallback string) {
		if st.Version != version {
			s.restarts = append(s.restarts, n.Metadata.Name+":"+version[len(version)-1:])
		}
		st.Version, st.FallbackVersion = version, fallback
	}
	state, scripted := s.answers[n.Metadata.Name+" "+string(order.Step)]
	switch {
	case state == v1.UpgradeFailed:
		run(confirmed, "")
	case scripted, order.Step == "":
	case order.Step == v1.UpgradeRevert:
		run(confirmed, "")
		state = v1.UpgradeReverted
	case confirmed >= order.Version:
		state = v1.UpgradeCurrent
	case order.Step == v1.UpgradeFetch:
		state = v1.UpgradeStaged
	case order.Step == v1.UpgradeTry:
		run(order.Version, confirmed)
		state = v1.UpgradePassed
	default:
		run(order.Version, "")
		state = v1.UpgradeCurrent
	}
	st.Upgrade = v1.UpgradeReport{Attempt: order.Attempt, State: state}
}

// settle runs until nothing changes, and returns the restarts.
func (s *site) settle() string {
	s.t.Helper()
	s.restarts = nil
	for range 10 * len(s.nodes) {
		before := len(s.restarts)
		for _, n := range s.nodes {
			if n.Status.State == v1.NodeReady {
				s.obey(n)
			}
		}
		if together := s.restarts[before:]; len(together) > 1 {
			s.t.Fatalf("%v restart together", together)
		}
		if !s.reconcile() {
			return strings.Join(s.restarts, " ")
		}
	}
	s.t.Fatalf("the controller keeps writing: %+v", s.upgrade)
	return ""
}

// expect settles, and checks the restarts and the status. state is the phase, and what is waited for.
func (s *site) expect(restarts, state string) {
	s.t.Helper()
	if got := s.settle(); got != restarts {
		s.t.Fatalf("restarts = %q, want %q; %+v", got, restarts, s.upgrade)
	}
	if s.upgrade == nil {
		return
	}
	st := s.upgrade.Status
	got := strings.TrimSpace(string(st.Phase) + " " + string(st.Waiting.Reason) + " " + st.Waiting.Node)
	if got != state {
		s.t.Fatalf("state = %q (%s), want %q", got, st.Waiting.Message, state)
	}
}

// expectAllOn checks that all nodes run a version for good, and that nothing of the upgrade is left in them.
func (s *site) expectAllOn(version string) {
	s.t.Helper()
	for _, n := range s.nodes {
		if st := n.Status; st.Version != version || st.FallbackVersion != "" || st.UpgradeOrder.Step != "" {
			s.t.Errorf("%s runs %s with fallback %q and order %+v, want only %s",
				n.Metadata.Name, st.Version, st.FallbackVersion, st.UpgradeOrder, version)
		}
	}
}

func (s *site) expectOneEvent(text string) {
	s.t.Helper()
	if strings.Count(s.events, text) != 1 {
		s.t.Errorf("events = %q, want %q once", s.events, text)
	}
}
