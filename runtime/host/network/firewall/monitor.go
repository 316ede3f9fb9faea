package firewall

import (
	"context"
	"errors"
	"maps"
	"slices"
	"sync"
	"time"

	"github.com/go-logr/logr"

	v1 "warren.io/warren/apis/v1"
	"warren.io/warren/runtime/host"
	"warren.io/warren/runtime/internal/chans"
	"warren.io/warren/runtime/internal/delay"
)

var (
	_ host.Firewall    = (*Monitor)(nil)
	_ host.PortWatcher = (*Monitor)(nil)
)

// Monitor examines the packet filters again when they or the needs of the node have changed.
type Monitor struct {
	Bypassing host.Bypass
	// CannotAsk returns why all ports that obey the firewall are closed, or nil. It may be nil.
	CannotAsk func() error

	log      logr.Logger
	onChange func()
	changed  chan struct{}
	urgent   chan struct{} // a user waits for the result

	mu        sync.Mutex
	node      Node
	published host.Published
	examined  host.Needs
	blocked   []v1.Blockage
	closed    []v1.Blockage
}

// NewMonitor returns a Monitor for a node whose Needs come later.
func NewMonitor(n Node, log logr.Logger, onChange func()) *Monitor {
	return &Monitor{node: n, log: log, onChange: onChange, changed: make(chan struct{}, 1), urgent: make(chan struct{}, 1)}
}

// Blocked implements host.Firewall.
func (m *Monitor) Blocked(needs host.Needs) ([]v1.Blockage, error) {
	m.mu.Lock()
	defer m.mu.Unlock()
	if needs != m.node.Needs {
		m.node.Needs = needs
		m.Changed()
	}
	if needs != m.examined {
		return nil, host.ErrNotReady
	}
	return m.blocked, nil
}

// Bypass implements host.PortWatcher.
func (m *Monitor) Bypass() host.Bypass { return m.Bypassing }

// SetPublished implements host.PortWatcher.
func (m *Monitor) SetPublished(p host.Published) {
	m.mu.Lock()
	defer m.mu.Unlock()
	if maps.EqualFunc(m.published.All, p.All, slices.Equal) && maps.EqualFunc(m.published.Obeying, p.Obeying, slices.Equal) {
		return
	}
	if m.published = p; m.examined.Subnet.IsValid() { // at a start, rules and links are still changing
		chans.Notify(m.urgent)
	}
	m.Changed()
}

// Firewalled implements host.PortWatcher.
func (m *Monitor) Firewalled() []v1.Blockage {
	m.mu.Lock()
	defer m.mu.Unlock()
	return m.closed
}

// Changed tells the Monitor that rules or links may have changed. It does not wait.
func (m *Monitor) Changed() {
	chans.Notify(m.changed)
}

// settle is how long a firewall gets to finish what it changes step by step.
const settle = 2 * time.Second

// gather is how long further ports get to be published.
const gather = 200 * time.Millisecond

// maxRetries is how often a firewall that cannot be read is tried again.
const maxRetries = 5

// Run works until ctx ends.
func (m *Monitor) Run(ctx context.Context) {
	failure, retries := "", 0
	for chans.Wait(ctx, m.changed) {
		select {
		case <-ctx.Done():
			return
		case <-time.After(settle):
		case <-m.urgent:
			delay.Sleep(ctx, gather)
		}
		m.mu.Lock()
		n, published := m.node, m.published
		m.mu.Unlock()
		if !n.Subnet.IsValid() {
			continue
		}
		blocked, closed, err := n.examineMachine(published)
		if err != nil && err.Error() != failure {
			failure = err.Error()
			m.log.Error(err, "cannot examine the firewall")
		}
		if err != nil && !errors.Is(err, ErrLegacy) && retries < maxRetries { // as in the middle of a reload; what was found stays
			retries++
			m.Changed()
			continue
		}
		retries = 0
		if m.CannotAsk != nil {
			if cause := m.CannotAsk(); cause != nil {
				closed = allClosed(published.Obeying, cause)
			}
		}
		m.record(n.Needs, blocked, closed)
	}
}

func (m *Monitor) record(needs host.Needs, blocked, closed []v1.Blockage) {
	m.mu.Lock()
	was, same := m.blocked, m.examined == needs && slices.Equal(m.blocked, blocked) && slices.Equal(m.closed, closed)
	m.examined, m.blocked, m.closed = needs, blocked, closed
	m.mu.Unlock()
	for _, b := range blocked {
		if !slices.Contains(was, b) {
			m.log.Info(b.Message, "remedy", b.Remedy)
		}
	}
	if !same {
		m.onChange()
	}
}
