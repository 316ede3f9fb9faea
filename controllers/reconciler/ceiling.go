package reconciler

import (
	"warren.io/warren/apis/meta"
	v1 "warren.io/warren/apis/v1"
	"warren.io/warren/controllers/internal/bounds"
)

// ceiling is how the ceiling of a project bears on the tasks of one decision.
type ceiling struct {
	room    *bounds.Room
	isRead  bool
	refusal string        // the first one
	refused map[slot]bool // the slots that get no task
}

// fitsCeiling reports whether the ceiling of the project leaves room for a new task in a slot.
func (rs *replicas) fitsCeiling(s slot) bool {
	c := &rs.ceiling
	if !c.isRead {
		c.room, c.isRead = bounds.Of(rs.tx, rs.svc).Room(), true
	}
	why := c.room.Refusal(s.number, s.node)
	if why == "" {
		return true
	}
	if c.refusal == "" {
		c.refusal, c.refused = why, map[slot]bool{}
	}
	c.refused[s] = true
	return false
}

// reportCeiling returns the condition Updated of a service that was refused a task. It is no fault as long as an update
// makes room.
func (rs *replicas) reportCeiling(p *plan) meta.Condition {
	why := rs.ceiling.refusal
	if !rs.ceiling.room.IsFreedByUpdates() {
		return rs.reportMissing(p, why)
	}
	p.explain(nil, "its other tasks wait until updates have made room: %s", why)
	return condition(v1.ConditionUpdated, false, v1.ReasonCeiling, "waits until updates have made room: "+why)
}

// refusalOfAll returns why the ceiling leaves no room to give each slot a task of an earlier template, or "".
func (rs *replicas) refusalOfAll(earlier *v1.Service) string {
	room := bounds.Of(rs.tx, earlier).Room()
	for _, s := range rs.wanted {
		if why := room.Refusal(s.number, s.node); why != "" {
			return why
		}
		room.Take(s.number, s.node)
	}
	return ""
}
