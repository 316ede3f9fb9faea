package nodeops

import (
	"context"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"testing"

	"warren.io/warren/apis/meta"
	"warren.io/warren/apis/rpc"
	v1 "warren.io/warren/apis/v1"
	"warren.io/warren/runtime/api/access"
	"warren.io/warren/runtime/api/server"
	"warren.io/warren/runtime/host"
	"warren.io/warren/runtime/host/machine/systemd"
	"warren.io/warren/runtime/store"
	"warren.io/warren/runtime/store/memstore"
)

// machine counts its reboots.
type machine struct {
	Local
	risks, events []string
	failure       error
	reboots       int
}

func newMachine(name string) *machine {
	m := &machine{Local: Local{BootID: "boot", ProcessID: "process", Name: func() string { return name }}}
	m.Describe = func(context.Context) *rpc.NodeProcess { return &rpc.NodeProcess{} }
	m.Announce = func(_ context.Context, e host.Event) { m.events = append(m.events, e.Message) }
	m.PlanReboot = func(context.Context) (Plan, error) {
		return Plan{Risks: m.risks, Begin: func(context.Context) error {
			m.reboots++
			return m.failure
		}}, nil
	}
	return m
}

// mentions requires a part of a text, or no text for "".
func mentions(t *testing.T, what string, got any, want string) {
	t.Helper()
	text := strings.Trim(strings.TrimPrefix(fmt.Sprint(got), "<nil>"), "[]")
	if !strings.Contains(text, want) || want == "" && text != "" {
		t.Errorf("%s: got %q, want %q", what, text, want)
	}
}

func TestRebootsOnce(t *testing.T) {
	m := newMachine("w")
	m.risks = []string{"a risk"}
	ask := func(r *rpc.NodeRestartRequest, want string) {
		_, err := m.Reboot(t.Context(), r)
		mentions(t, r.String(), err, want)
	}
	ask(&rpc.NodeRestartRequest{Force: true}, "missing the ID")
	ask(&rpc.NodeRestartRequest{Id: "earlier", Force: true}, "")
	ask(&rpc.NodeRestartRequest{Id: "boot"}, "a risk")
	ask(&rpc.NodeRestartRequest{Id: "boot", Force: true, DryRun: true}, "")
	if m.reboots != 0 || m.underWay() != "" {
		t.Fatalf("reboots = %d, under way %q, want none", m.reboots, m.underWay())
	}
	m.failure = errors.New("init refuses")
	ask(&rpc.NodeRestartRequest{Id: "boot", Force: true}, "init refuses")
	mentions(t, "events", m.events, "init refuses")

	m.failure, m.reboots = nil, 0
	var all sync.WaitGroup
	for range 10 {
		all.Go(func() { ask(&rpc.NodeRestartRequest{Id: "boot", Force: true}, "") })
	}
	all.Wait()
	if m.reboots != 1 {
		t.Errorf("reboots = %d, want 1", m.reboots)
	}
	_, err := m.Restart(t.Context(), &rpc.NodeRestartRequest{Id: "process"})
	mentions(t, "restart", err, "a reboot is under way")
}

func TestLeavesBeforeItCountsOthers(t *testing.T) {
	m := newMachine("m")
	m.PlanReboot = func(ctx context.Context) (Plan, error) {
		p, _ := m.Process(ctx, nil)
		return Plan{}, fmt.Errorf("leaving: %t", p.GetLeaving())
	}
	_, err := m.Reboot(t.Context(), &rpc.NodeRestartRequest{Id: "boot", Force: true})
	mentions(t, "plan", err, "leaving: true")
}

func TestRisks(t *testing.T) {
	turnOf := func(name string) []*v1.Node {
		n := meta.New[v1.Node](name)
		n.Status.UpgradeOrder = v1.UpgradeOrder{Attempt: "1", Step: v1.UpgradeTry}
		return []*v1.Node{n}
	}
	dead := turnOf("b")
	dead[0].Status.State = v1.NodeDown
	three := []Voter{{"a", true}, {"b", true}, {"c", true}}
	for name, c := range map[string]struct {
		facts           Facts
		restart, reboot string
	}{
		"worker":       {Facts{}, "", ""},
		"one of three": {Facts{IsManager: true, Voters: three}, "", ""},
		"one of two":   {Facts{IsManager: true, Voters: three[:2]}, "", "no majority"},
		"alone":        {Facts{IsManager: true, Voters: three[:1]}, "", "only manager"},
		"one box":      {Facts{IsManager: true, Voters: three[:1], Nodes: []*v1.Node{meta.New[v1.Node]("a")}}, "", ""},
		"two, window":  {Facts{IsManager: true, Voters: three[:2], InWindow: true}, "", ""},
		"away, window": {Facts{IsManager: true, Voters: []Voter{{"a", true}, {"b", false}}, InWindow: true}, "", "leaving: b"},
		"standby":      {Facts{IsManager: true, Voters: three[2:]}, "", ""},
		"one is away":  {Facts{IsManager: true, Voters: []Voter{{"a", true}, {"b", false}, {"c", true}}}, "", "leaving: b"},
		"no quorum":    {Facts{IsManager: true, Disconnected: true}, "no quorum", "no quorum"},
		"no store":     {Facts{IsManager: true}, "", "cannot tell"},
		"autolock":     {Facts{IsManager: true, Voters: three, StartsLocked: true}, "", "locked"},
		"own turn":     {Facts{Nodes: turnOf("a")}, "its turn", "its turn"},
		"other's turn": {Facts{IsManager: true, Voters: three, Nodes: turnOf("b")}, "node b", "node b"},
		"died in turn": {Facts{IsManager: true, Voters: three, Nodes: dead}, "", ""},
		"broken disk":  {Facts{Disk: v1.DiskFault{Reason: v1.DiskReadOnly}}, "disk", "disk"},
		"full worker":  {Facts{Disk: v1.DiskFault{Reason: v1.DiskNoSpace}}, "", ""},
	} {
		c.facts.Node = "a"
		mentions(t, name, c.facts.RestartRisks(), c.restart)
		mentions(t, name, c.facts.RebootRisks(), c.reboot)
	}
}

// Only the plan with the test's own script may be begun here.
func TestWaysToReboot(t *testing.T) {
	plan := func(command string, s *systemd.Service) (Plan, error) {
		return PlanReboot(t.Context(), t.TempDir(), command, func(context.Context) (*systemd.Service, error) { return s, nil })
	}
	_, err := plan("", nil)
	mentions(t, "no service", err, "does not run as a service")
	_, err = plan(NoReboot, &systemd.Service{StartsAtBoot: true})
	mentions(t, "forbidden", err, "--reboot-command none")
	disabled, _ := plan("", &systemd.Service{})
	mentions(t, "disabled", disabled.Risks, "not started at boot")

	script := filepath.Join(t.TempDir(), "mock")
	_, err = plan(script, &systemd.Service{})
	mentions(t, "missing command", err, "no such file")
	if err := os.WriteFile(script, []byte("#!/bin/sh\necho not $1\nexit 3\n"), 0o700); err != nil {
		t.Fatal(err)
	}
	mock, err := plan(script+" now", nil)
	if err != nil {
		t.Fatal(err)
	}
	mentions(t, "failing command", mock.Begin(t.Context()), "exit status 3: not now")
}

func TestRouter(t *testing.T) {
	down := meta.New[v1.Node]("down")
	down.Status.State = v1.NodeDown
	w := newMachine("w")
	var audit []string
	x := &Router{Local: &newMachine("m").Local, Store: memstore.New(), CheckManager: func() error { return nil },
		Audit: func(_ context.Context, verb, node string) { audit = append(audit, verb+" "+node) },
		Dial: func(node string) (server.NodeOperations, error) {
			if node == "w" {
				return w, nil
			}
			return nil, store.ErrUnavailable
		}}
	if _, err := x.Store.Commit(t.Context(), store.CreateOp(down)); err != nil {
		t.Fatal(err)
	}
	ask := func(c access.Caller, node, want string) {
		_, err := x.Reboot(c.Context(t.Context()), &rpc.NodeRestartRequest{Node: node, Id: "boot", Author: "ben"})
		mentions(t, node, err, want)
	}
	anna := access.Caller{Name: "anna", Role: v1.RoleAdmin, User: true}
	ask(access.Caller{Name: "m2", Role: v1.RoleManager}, "w", "may not ask")
	ask(anna, "down", "is Down")
	ask(anna, "typo", "not found")
	ask(anna, "w", "")
	mentions(t, "event", w.events, "anna (admin) asked to reboot")
	if want := []string{"asked to reboot w"}; !slices.Equal(audit, want) {
		t.Errorf("audit = %q, want %q", audit, want)
	}
}
