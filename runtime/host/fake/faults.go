package fake

import (
	"errors"
	"fmt"
	"slices"

	"warren.io/warren/runtime/host/containers/lifecycle"
)

// Fault is what goes wrong at an action of the lifecycle.
type Fault int

// The values of Fault.
const (
	NoFault     Fault = iota
	ActionFails       // it has no effect, except that an Acquire may leave something to release
	WarrenDies        // right after it, as with Restart
)

func (m *Machine) fault(b *container, action string) Fault {
	if m.Fault == nil {
		return NoFault
	}
	f := m.Fault(b.Name, action)
	m.isKilled = m.isKilled || f == WarrenDies
	return f
}

// perform carries out an action, and keeps account of what the container holds.
func (b *container) perform(a lifecycle.Action) error {
	if a.Verb == lifecycle.Acquire && !slices.Contains(b.held, a.Resource) {
		b.held = append(b.held, a.Resource)
	}
	if m := b.machine; m.Fault != nil && m.fault(b, a.String()) == ActionFails && a.Verb != lifecycle.Adopt {
		return errAsTold
	}
	if a.Verb == lifecycle.Release {
		isForProcess := a.Resource != lifecycle.Watches && a.Resource != lifecycle.UpdateLock
		b.expect(b.PID == 0 || !isForProcess, "releases a resource while it runs, so that two may have it")
		b.held = slices.DeleteFunc(b.held, func(k lifecycle.Kind) bool { return k == a.Resource })
	}
	return taskResources.Perform(a, b)
}

// sweep releases what an orphan holds. As on a real machine, only its files show that it exists.
func (b *container) sweep() {
	if slices.Contains(b.held, lifecycle.Files) {
		for _, a := range lifecycle.OrphanPlan {
			for b.perform(a) != nil { // a real host tries again at its next start
			}
		}
	}
	b.expectNothingLeft()
}

func (b *container) expectNothingLeft() {
	b.expect(b.stored == nil && b.status == lifecycle.Absent, "is forgotten, and its container is left")
	if len(b.held) > 0 {
		b.expect(false, fmt.Sprint("is forgotten, and still holds ", b.held))
	}
}

func (b *container) expect(ok bool, otherwise string) {
	if !ok {
		b.machine.expect(false, b.Name+" "+otherwise)
	}
}

func (m *Machine) expect(ok bool, otherwise string) {
	if !ok && m.violation == nil {
		m.violation = errors.New(otherwise)
	}
}

// Audit returns the first sign that the lifecycle has left something over, or has given away what a process uses.
func (m *Machine) Audit() error { return m.violation }
