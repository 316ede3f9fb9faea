//go:build e2e

package containers

import (
	"context"
	"os"
	"strings"
	"syscall"
	"testing"
	"time"

	v1 "warren.io/warren/apis/v1"
	"warren.io/warren/runtime/host"
	"warren.io/warren/runtime/host/hosttest"
)

func TestConformance(t *testing.T) {
	m := &testMachine{w: withImage(t), emptyRegistry: newRegistry(t, "", "")}
	hosttest.Run(t, func(t *testing.T) hosttest.Machine {
		m.w = &harness{t: t, data: m.w.data, run: m.w.run}
		m.StartWarren()
		return m
	})
}

// testMachine implements hosttest.Machine with a host in a process of its own.
type testMachine struct {
	w             *harness
	warren        *child
	emptyRegistry *registryAt
}

func (m *testMachine) Set(_ context.Context, want []host.Task) error {
	m.warren.set(want...)
	return nil
}

func (m *testMachine) Observe(context.Context) ([]host.State, error) {
	last := m.warren.last.Load()
	if last == nil {
		return nil, host.ErrNotReady
	}
	return last.States, nil
}

func (m *testMachine) Task(name string, p hosttest.Program) host.Task {
	t := task(name, "work", itoa(hosttest.CodeStopped))
	switch p {
	case hosttest.Lingers:
		t.Template.Args = []string{"work"}
	case hosttest.Succeeds:
		t.Template.Args = []string{"exit", "0"}
	case hosttest.Crashes:
		t.Template.Args = []string{"exit", itoa(hosttest.CodeCrashed)}
	case hosttest.Hangs:
		t = withLiveness(t, v1.Readiness{Exec: &v1.ExecCheck{Command: []string{"/prog", "exit", "1"}}})
	case hosttest.IsInvalid:
		t.Template.Command = []string{"/missing"}
	case hosttest.FailsStart:
		t.NetworkOf = "refused" // by fakeNetwork
	case hosttest.LacksImage:
		t = m.emptyRegistry.task(name, "none:1")
	}
	return t
}

func (m *testMachine) Now() time.Time      { return time.Now() }
func (m *testMachine) Pause()              { time.Sleep(20 * time.Millisecond) }
func (m *testMachine) StartWarren()        { m.warren = m.w.child() }
func (m *testMachine) Finish(s host.State) { must(m.w.t, syscall.Kill(s.PID, syscall.SIGUSR1)) }

func (m *testMachine) KillWarren() {
	m.w.until("all results are stored", func() bool { return !m.warren.last.Load().IsStoring })
	m.warren.kill()
}

func (m *testMachine) PowerOff() {
	m.KillWarren()
	m.w.killShims()
	m.w.loseMemory()
}

func (m *testMachine) Process(s host.State) hosttest.Process {
	name, _ := os.ReadFile("/proc/" + itoa(s.PID) + "/comm")
	switch p := hosttest.Process(strings.TrimSpace(string(name))); {
	case !alive(s.PID):
		return hosttest.Gone
	case p == hosttest.Working, p == hosttest.Signalled:
		return p
	}
	return hosttest.Loading
}

func (m *testMachine) Leftovers() []string {
	last := m.warren.last.Load()
	if last == nil {
		return nil
	}
	m.warren.set() // asks for another report, since a sweep changes no state
	return last.Leftovers
}
