package fake

import (
	"net/netip"
	"slices"
	"strings"
	"time"

	"warren.io/warren/runtime/host"
	"warren.io/warren/runtime/host/containers/lifecycle"
)

// container is all that a machine has under one name. It is the driver of the real lifecycle.
type container struct {
	host.State // as published, but the end of a process shows at once
	machine    *Machine
	stored     *lifecycle.Record
	worker
	volatile
	attempt
}

// worker is what is lost with warren.
type worker struct {
	life   *lifecycle.Container
	want   *host.Task
	began  *host.Task // for which the attempt was set up
	events []lifecycle.Event
	wakeAt time.Time
}

// volatile is what is lost with the power.
type volatile struct {
	status      lifecycle.Process
	exit        lifecycle.Exit
	isStarting  bool
	held        []lifecycle.Kind
	address     netip.Addr
	isDisplaced bool // it has yet to hear that the networks have changed
	lease
}

// attempt is what begins anew with each attempt.
type attempt struct {
	progress     step      // the last one that has begun
	stepEnds     time.Time // when that ends
	exitsAt      time.Time // when its process exits; zero if it does not
	checkAt      time.Time // when its readiness check has a result
	hasReadiness bool
	isSignalled  bool
	isAtWork     bool // its process holds the update lock
	behavior     Behavior
	volumes      []mount
	network      string // see networkOf
	process      process
	identity
	holdings
	tenancy
}

// wanted returns the desired state of a container, or nil.
func (m *Machine) wanted(name string) *host.Task {
	i, ok := slices.BinarySearchFunc(m.want, name, func(t host.Task, n string) int { return strings.Compare(t.Name, n) })
	if !ok {
		return nil
	}
	return &m.want[i]
}

// reconcile gives each container its part of the desired state.
func (m *Machine) reconcile() {
	for _, b := range m.orphans {
		if t := m.wanted(b.Name); t != nil {
			m.add(b, t)
		} else {
			b.sweep()
		}
	}
	m.orphans = nil
	for i := range m.want {
		if t := &m.want[i]; m.containers[t.Name] == nil {
			m.add(&container{machine: m}, t)
		}
	}
	for _, name := range m.Names() {
		if !m.ready { // Hooks.Fault has killed warren
			return
		}
		b := m.containers[name]
		old := b.want
		b.want = m.wanted(name)
		if b.PID != 0 && isSameProcess(old, b.want) { // most are, and they would take most of the simulation's time
			continue
		}
		if b.advance() && b.wakeAt.IsZero() {
			m.newsAt = m.Now()
		}
	}
}

func (m *Machine) add(b *container, t *host.Task) {
	b.life = lifecycle.New(t)
	b.State = b.life.State()
	m.containers[t.Name], m.names = b, nil
}

// isSameProcess reports whether two desired states ask the same of a process that runs.
func isSameProcess(a, b *host.Task) bool {
	if a == nil || b == nil || a.UID != b.UID || a.Attempt != b.Attempt {
		return false
	}
	return a.Ended == b.Ended && a.Namespaces == b.Namespaces && a.TakeUpdateLock == b.TakeUpdateLock
}

// post gives the lifecycle an event, if warren runs.
func (b *container) post(e lifecycle.Event) {
	if b.life != nil {
		b.events, b.wakeAt = append(b.events, e), b.machine.Now()
	}
}

// advanceDue advances the containers whose timer is due, and reports whether there were any.
func (m *Machine) advanceDue() (found bool) {
	now := m.Now()
	for _, name := range m.Names() {
		if b := m.containers[name]; b != nil && !b.wakeAt.IsZero() && !b.wakeAt.After(now) {
			b.advance()
			found = true
		}
	}
	return found
}

// advance performs actions until the lifecycle has none. It reports whether the state has changed.
func (b *container) advance() (changed bool) {
	m := b.machine
	if b.isDisplaced && m.configured {
		b.isDisplaced = false
		b.post(lifecycle.Renumbered{})
	}
	for b.wakeAt = (time.Time{}); b.life != nil; {
		step := b.life.Next(lifecycle.Wanted{Task: b.want, Known: m.configured}, b.events, m.Now())
		b.events, b.wakeAt = b.events[:0], step.Timer
		changed = b.publish(&step.State) || changed
		switch step.Verb {
		case lifecycle.Idle:
			return changed
		case lifecycle.Forget:
			b.expectNothingLeft()
			m.remove(b.Name)
			return true
		}
		done := lifecycle.Done{Err: b.perform(step.Action)}
		b.events = slices.Insert(b.events, 0, lifecycle.Event(done))
		if m.isKilled {
			m.isKilled = false
			m.Restart()
		}
	}
	return changed
}

// publish sets the state, with what the machine adds to that of the lifecycle. It reports whether that is news.
func (b *container) publish(s *host.State) (changed bool) {
	if s.PID != 0 && b.PID == 0 { // the result follows
		return false
	}
	switch s.Phase {
	case host.Running:
		s.Reason, s.Message, s.ChangedFiles, s.UpdateLock = b.Reason, b.Message, b.ChangedFiles, b.UpdateLock
	case host.Exited:
		s.Hold = b.Hold
	}
	isSameAttempt := s.UID == b.UID && s.Attempt == b.Attempt
	isSameAddress := s.Address == b.Address && s.AwaitsAdmission == b.AwaitsAdmission
	changed = !isSameAttempt || !isSameAddress || s.Phase != b.Phase || s.Reason != b.Reason
	b.State = *s
	return changed
}
