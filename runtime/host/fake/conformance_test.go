package fake

import (
	"net/netip"
	"testing"
	"time"

	v1 "warren.io/warren/apis/v1"
	"warren.io/warren/runtime/host"
	"warren.io/warren/runtime/host/hosttest"
)

func TestConformance(t *testing.T) {
	hosttest.Run(t, func(t *testing.T) hosttest.Machine {
		m := &testMachine{now: time.Date(2026, 1, 1, 0, 0, 0, 0, time.UTC)}
		m.Machine = New(m.Now)
		m.StepTime = func() time.Duration { return moment }
		m.Behavior = func(t host.Task) Behavior { return behaviors[hosttest.Program(t.Template.Image)] }
		if err := m.Configure(t.Context(), host.NetworkConfig{Subnet: netip.MustParsePrefix("10.0.1.0/24")}); err != nil {
			t.Fatal(err)
		}
		return m
	})
}

const moment = 50 * time.Millisecond

var behaviors = map[hosttest.Program]Behavior{
	hosttest.Lingers:    {StopTime: 24 * time.Hour},
	hosttest.Succeeds:   {Lives: moment},
	hosttest.Crashes:    {Lives: moment, ExitCode: hosttest.CodeCrashed},
	hosttest.Hangs:      {Program: hanging{}},
	hosttest.IsInvalid:  {Rejected: true},
	hosttest.FailsStart: {StartFails: true},
	hosttest.LacksImage: {NoImage: true},
}

type hanging struct{}

func (hanging) Run(time.Duration) Activity { return Hang }

// testMachine implements hosttest.Machine.
type testMachine struct {
	*Machine
	now time.Time
}

func (m *testMachine) Task(name string, p hosttest.Program) host.Task {
	t := host.Task{Name: name, UID: 1, Attempt: 1, Template: v1.TaskTemplate{Image: string(p)}}
	if p == hosttest.Hangs {
		t.Template.Liveness = &v1.Readiness{}
	}
	return t
}

func (m *testMachine) Now() time.Time { return m.now }
func (m *testMachine) KillWarren()    { m.Restart() }
func (m *testMachine) PowerOff()      { m.Reboot() }
func (m *testMachine) StartWarren()   { m.SetReady() }

func (m *testMachine) Pause() {
	m.now = m.now.Add(moment)
	m.Tick()
	m.RunPrograms()
}

func (m *testMachine) Process(s host.State) hosttest.Process {
	switch b := m.containers[s.Name]; {
	case b == nil || b.PID == 0 || !b.StartedAt.Equal(s.StartedAt):
		return hosttest.Gone
	case b.isSignalled:
		return hosttest.Signalled
	}
	return hosttest.Working
}

func (m *testMachine) Finish(s host.State) {
	m.kill(m.containers[s.Name], 0, host.ReasonExited)
	m.settle()
}

func (m *testMachine) Leftovers() (all []string) {
	for _, b := range m.orphans {
		all = append(all, b.Name)
	}
	if err := m.Audit(); err != nil {
		all = append(all, err.Error())
	}
	return all
}
