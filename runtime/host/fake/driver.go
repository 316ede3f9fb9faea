package fake

import (
	"errors"
	"strconv"
	"time"

	v1 "warren.io/warren/apis/v1"
	"warren.io/warren/runtime/host"
	"warren.io/warren/runtime/host/containers/lifecycle"
)

// Behavior is what happens to a task on this machine. The zero value is a task without problems.
type Behavior struct {
	NoImage      bool          // its image cannot be pulled
	Rejected     bool          // it can never run
	StartFails   bool          // its process cannot be started
	Unready      bool          // it never passes its readiness check, if it has one
	Healthcheck  bool          // its image has a HEALTHCHECK
	ImageVolume  bool          // its image declares a volume at which nothing is mounted
	ChangesFiles bool          // it has data in a writable Secret or Config
	SavesAtStop  bool          // it writes there when it is asked to stop
	Lives        time.Duration // how long each of its processes runs; 0 means forever
	ExitCode     int           // of those that exit
	StopTime     time.Duration // how long its process takes to exit when it is asked to
	ImageArrives time.Time     // until then its image cannot be pulled
	PullTime     time.Duration // how long the first try to pull its image takes
	Program      Program       // what its process does; may be nil
	Use          Use           // what its process takes
}

var errAsTold = errors.New("as it was told to")

// Start implements lifecycle.Driver.
func (b *container) Start() error {
	m := b.machine
	if m.Stall != nil && m.Stall() > 0 {
		return lifecycle.Wait{Retry: m.after(m.Stall()).Sub(m.Now())}
	}
	if b.behavior.Rejected {
		return lifecycle.Failure{Phase: host.Rejected, Reason: host.ReasonInvalidSpec, Message: errAsTold.Error()}
	}
	if b.acquireLease() != nil {
		return lifecycle.ErrStartOver
	}
	b.expect(b.status == lifecycle.Absent, "is started beside what an earlier start has made")
	if ns := b.life.Task.Namespaces; ns.IPC || ns.PID {
		b.life.OwnerAttempt = ns.Attempt
	}
	b.status, _ = lifecycle.Created, b.Store()
	if m.fault(b, "create") != NoFault || b.behavior.StartFails || m.StartFails != nil && m.StartFails() {
		return errAsTold
	}
	if why := m.mountVolumes(b); why != "" {
		return errors.New(why)
	}
	b.status, b.isStarting = lifecycle.Running, false
	b.life.PID, b.life.Started = 1, m.Now()
	b.Phase, b.StartedAt, b.PID = host.Running, m.Now(), 1
	m.newsAt = m.Now()
	m.openFiles(b)
	b.holdings = holdings{oomScore: firstOOMScore(b.reserved)}
	m.Starts[m.Incarnation(b.Name)]++
	if b.behavior.Lives > 0 {
		b.exitsAt = m.Now().Add(b.behavior.Lives)
	}
	if b.behavior.Program != nil {
		m.execute(b)
	}
	b.beginChecks(host.ReasonStarting, "has not passed yet")
	return nil
}

// PreStop implements lifecycle.Driver. A hook takes no time.
func (b *container) PreStop() error {
	b.post(lifecycle.HookEnded{})
	return nil
}

// Signal implements lifecycle.Driver.
func (b *container) Signal() error {
	m := b.machine
	if b.isSignalled || b.PID == 0 {
		return nil
	}
	if b.life.Message == lifecycle.Dismissed.Message && m.OnStop != nil {
		m.OnStop(b.Name)
	}
	if b.life.Reason == host.ReasonLost { // only its lease or its machine is really lost
		b.noteSignal(host.ReasonStopped)
	} else {
		b.noteSignal(b.life.Reason)
	}
	b.isSignalled, b.behavior.ExitCode, b.exitsAt = true, 143, m.after(b.behavior.StopTime)
	if b.life.Reason == host.ReasonRenumbered { // Configure cannot wait
		m.exit(b)
	}
	return nil
}

func (b *container) noteSignal(reason string) {
	if m := b.machine; m.OnSignal != nil && b.PID != 0 && !b.isSignalled {
		m.OnSignal(b.Name, reason)
	}
}

// Kill implements lifecycle.Driver.
func (b *container) Kill() error {
	b.machine.kill(b, lifecycle.CodeKilled, host.ReasonExited)
	return nil
}

// Abandon implements lifecycle.Driver.
func (b *container) Abandon() error { return b.Kill() }

// Store implements lifecycle.Driver.
func (b *container) Store() error {
	b.stored = new(b.life.Record)
	return nil
}

// Delete implements lifecycle.Driver.
func (b *container) Delete() error {
	b.expect(b.status != lifecycle.Running, "is deleted while it runs")
	b.status = lifecycle.Absent
	return nil
}

// Remove implements lifecycle.Driver. It takes a step, unless the stop has taken one.
func (b *container) Remove() error {
	if left := b.timeLeft(removing, 0); left > 0 {
		return lifecycle.Wait{Retry: left}
	}
	b.stored = nil
	return nil
}

// exit lets a process end in order.
func (m *Machine) exit(b *container) {
	if b.isSignalled {
		m.closeFiles(b)
		b.progress = removing
	}
	m.kill(b, b.behavior.ExitCode, host.ReasonExited)
}

// kill ends the process of a container at once, if it still has one.
func (m *Machine) kill(b *container, code int, reason string) {
	if b.PID == 0 {
		return
	}
	if b.isEvicted {
		b.noteSignal(v1.ReasonEvicted)
	} else if reason != host.ReasonExited {
		b.noteSignal(reason)
	}
	m.write(b) // it writes until its last moment
	b.end(code, reason)
	b.exit = lifecycle.Exit{Code: code, At: m.Now(), LeaseExpired: reason == host.ReasonLost}
	if reason == host.ReasonOOMKilled {
		b.exit.OOM = "because the machine ran out of memory"
	}
	if e := b.eviction; e != nil {
		b.exit.Eviction, b.exit.LostProcess, b.Hold = e, !b.isEvicted, e.Hold
	}
	b.post(b.exit)
	m.hasNews = true
}

// end shows the end of a process to those who look at the machine, whether warren runs or not.
func (b *container) end(code int, reason string) {
	b.status, b.PID, b.exitsAt, b.checkAt = lifecycle.Exited, 0, time.Time{}, time.Time{}
	if b.Phase == host.Running {
		b.Phase, b.ExitCode, b.ExitedAt, b.Reason, b.Message = host.Exited, code, b.machine.Now(), reason, ""
	}
}

// adopt continues the lifecycle of a container after a restart.
func (b *container) adopt() {
	m := b.machine
	record, err := lifecycle.ReadRecord(b.stored.Labels(nil))
	b.expect(err == nil, "has labels that cannot be read")
	b.life = &lifecycle.Container{Name: b.Name, Record: record, PID: b.PID}
	if b.PID != 0 {
		b.life.Started = b.StartedAt
		b.beginChecks(host.ReasonUnchecked, "")
	}
	found := lifecycle.Found{Process: b.status, Exit: b.exit, Starting: b.isStarting, HasNetwork: b.address.IsValid(), Boot: m.boot()}
	b.life.Adopt(found, m.Now())
	b.advance()
}

func (m *Machine) boot() string { return strconv.Itoa(m.reboots) }
