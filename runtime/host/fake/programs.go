package fake

import (
	"time"

	"warren.io/warren/runtime/host"
	"warren.io/warren/runtime/host/containers/lifecycle"
)

// Program is an application that reacts to its surroundings.
type Program interface {
	// Run returns what a process does now. It is called when the process starts, and by each RunPrograms.
	Run(uptime time.Duration) Activity
}

// Activity is what a process does.
type Activity int

// The values of Activity.
const (
	Answer  Activity = iota // it answers requests and health checks
	Hang                    // it runs, and answers nothing
	Succeed                 // it exits with code 0
	Fail                    // it exits with code 1
)

const (
	// exitTime is long enough for an agent to see a process that exits at its start.
	exitTime = 100 * time.Millisecond
	// startPeriod and probeTimeout are those of a health check with default settings: three failures, 5 s apart.
	startPeriod  = 30 * time.Second
	probeTimeout = 15 * time.Second
)

// process is the state of a container's Program.
type process struct {
	activity    Activity
	hasLiveness bool
	lastPassed  time.Time // zero until it has passed a health check
}

// RunPrograms lets each Program react to the time and to its surroundings, and runs its health checks.
func (m *Machine) RunPrograms() {
	changed := false
	for _, name := range m.Names() {
		b := m.containers[name]
		if !b.runsProgram() {
			continue
		}
		reason := b.Reason
		m.execute(b)
		m.probe(b)
		changed = changed || b.Reason != reason || !b.runsProgram() || len(b.events) > 0
	}
	if changed {
		m.settle()
	}
}

// Answers reports whether the Program of a task answers a request now, whatever its health checks have found.
func (m *Machine) Answers(task string) bool {
	b, ok := m.containers[task]
	return ok && b.runsProgram() && b.process.activity == Answer
}

func (b *container) runsProgram() bool {
	return b.behavior.Program != nil && b.Phase == host.Running && b.exitsAt.IsZero()
}

func (m *Machine) execute(b *container) {
	b.process.activity = b.behavior.Program.Run(m.Now().Sub(b.StartedAt))
	switch b.process.activity {
	case Succeed:
		b.exitsAt = m.Now().Add(exitTime)
	case Fail:
		b.exitsAt = m.Now().Add(exitTime)
		b.behavior.ExitCode = 1
	}
}

// beginChecks makes a process that has a readiness check unready for a step.
func (b *container) beginChecks(reason, message string) {
	b.Phase, b.Reason, b.Message = host.Running, "", ""
	if b.hasReadiness {
		b.Reason, b.Message, b.checkAt = reason, message, b.machine.after(0)
	}
}

// check ends that step.
func (m *Machine) check(b *container) {
	b.checkAt = time.Time{}
	switch {
	case b.behavior.Program != nil:
		m.probe(b)
	case b.behavior.Unready:
		b.Reason, b.Message = host.ReasonNotReady, errAsTold.Error()
	default:
		b.Reason, b.Message = "", ""
	}
}

// probe runs the health checks of a Program, unless warren is down.
func (m *Machine) probe(b *container) {
	if !m.ready {
		return
	}
	p, now := &b.process, m.Now()
	deadline := p.lastPassed.Add(probeTimeout)
	if p.lastPassed.IsZero() {
		deadline = b.StartedAt.Add(startPeriod)
	}
	switch {
	case p.activity == Answer:
		p.lastPassed = now
		b.Reason, b.Message = "", ""
	case now.Before(deadline):
	case p.hasLiveness:
		b.post(lifecycle.Unhealthy{Problem: "failed its liveness check: no answer"})
	case b.hasReadiness:
		b.Reason, b.Message = host.ReasonNotReady, "no answer"
	}
}
