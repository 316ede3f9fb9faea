package scheduler

import (
	"maps"
	"sync"
	"time"

	v1 "warren.io/warren/apis/v1"
	"warren.io/warren/runtime/control"
)

// BalancerMemory has the times of the balancer, by the leader's own clock. A new leader starts over, so a task may move later than it
// could, but never sooner. The zero value is empty.
type BalancerMemory struct {
	mu sync.Mutex // control.Explain reads it beside the engine
	// waiting is set while a move is under way, or would be if its service were at rest. Only the engine uses it.
	waiting bool
	planned time.Time
	cursor  control.Cursor
	nodes   map[string]uptime
	// marks are when states were first seen. Those that a whole plan has not asked for are dropped with older.
	marks, older map[mark]time.Time
}

// uptime is how long a node has been ready.
type uptime struct {
	uid     int64
	ready   bool
	changed time.Time // by the node's condition, which may be by another clock
	since   time.Time
	outages int // in a row, without a long time between them
}

// mark is a state that lasts.
type mark struct {
	service, task, node, state string
	attempts                   int
}

// maxDoublings limits how often the wait for a flapping node is doubled. Twice that wait without an outage clears its record.
const maxDoublings = 5

// wait returns how long a node must have been ready before it gets tasks.
func (u uptime) wait(after time.Duration) time.Duration {
	return after << min(max(u.outages-1, 0), maxDoublings)
}

func (u uptime) flaps() bool { return u.outages > 1 }

func readySince(n *v1.Node) time.Time {
	return n.Status.Conditions.Find(v1.ConditionReady).TransitionTime
}

// observeNodes notices the nodes that have come and gone since the last run.
func (m *BalancerMemory) observeNodes(tx *control.Tx, after time.Duration) {
	if m.nodes == nil {
		m.nodes = map[string]uptime{}
	}
	names, known := control.ChangedSince[v1.Node](tx, m.cursor)
	if m.cursor = tx.Cursor(); !known {
		for name := range m.nodes {
			names = append(names, name)
		}
		for _, n := range control.List[v1.Node](tx) {
			names = append(names, n.Metadata.Name)
		}
	}
	for _, name := range names {
		n, ok := control.Get[v1.Node](tx, name)
		if !ok {
			delete(m.nodes, name)
			continue
		}
		was, is := m.nodes[name], uptime{uid: n.Metadata.UID, ready: n.Status.State == v1.NodeReady, changed: readySince(n), since: tx.Now()}
		switch {
		case was.uid != is.uid:
		case was.ready == is.ready && was.changed.Equal(is.changed):
			continue
		case !was.ready:
			is.outages = was.outages
		case tx.Now().Sub(was.since) < 2*after<<maxDoublings:
			is.outages = was.outages + 1
		default:
			is.outages = 1
		}
		m.nodes[name] = is
	}
}

func (m *BalancerMemory) beginPlan(now time.Time) {
	m.planned, m.marks, m.older = now, nil, m.marks
}

// lasted returns how long ago a state was first seen.
func (m *BalancerMemory) lasted(state mark, now time.Time) time.Duration {
	since, ok := m.marks[state]
	if !ok {
		since, ok = m.older[state]
	}
	if !ok || since.After(now) {
		since = now
	}
	if m.marks == nil {
		m.marks = map[mark]time.Time{}
	}
	m.marks[state] = since
	return now.Sub(since)
}

func (m *BalancerMemory) clone() *BalancerMemory {
	return &BalancerMemory{nodes: maps.Clone(m.nodes), marks: maps.Clone(m.marks)}
}
