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

var _ host.Firewall = (*Monitor)(nil)

// Monitor examines the packet filters again when they or the needs of the node have changed.
type Monitor struct {
	log      logr.Logger
	onChange func()
	changed  chan struct{}

	mu        sync.Mutex
	node      Node
	published map[string][]v1.NodePort // by service
	examined  host.Needs
	blocked   []v1.Blockage
}

// NewMonitor returns a Monitor for a node whose Needs come later.
func NewMonitor(n Node, log logr.Logger, onChange func()) *Monitor {
	return &Monitor{node: n, log: log, onChange: onChange, changed: make(chan struct{}, 1)}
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

// SetPublished has Blocked also report which of these ports the machine forwards elsewhere.
func (m *Monitor) SetPublished(byService map[string][]v1.NodePort) {
	m.mu.Lock()
	defer m.mu.Unlock()
	if !maps.EqualFunc(m.published, byService, slices.Equal) {
		m.published = byService
		m.Changed()
	}
}

// Changed tells the Monitor that rules or links may have changed. It does not wait.
func (m *Monitor) Changed() {
	chans.Notify(m.changed)
}

// settle is how long a firewall gets to finish what it changes step by step.
const settle = 2 * time.Second

// maxRetries is how often a firewall that cannot be read is tried again.
const maxRetries = 5

// Run works until ctx ends.
func (m *Monitor) Run(ctx context.Context) {
	failure, retries := "", 0
	for chans.Wait(ctx, m.changed) {
		if !delay.Sleep(ctx, settle) {
			return
		}
		m.mu.Lock()
		n, published := m.node, m.published
		m.mu.Unlock()
		if !n.Subnet.IsValid() {
			continue
		}
		blocked, err := n.examineMachine(published)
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
		m.record(n.Needs, blocked)
	}
}

func (m *Monitor) record(needs host.Needs, blocked []v1.Blockage) {
	m.mu.Lock()
	was, same := m.blocked, m.examined == needs && slices.Equal(m.blocked, blocked)
	m.examined, m.blocked = needs, blocked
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
