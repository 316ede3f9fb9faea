package jobplan

import (
	v1 "warren.io/warren/apis/v1"
	"warren.io/warren/runtime/policy"
)

// mayStop asks the gate whether a task may make way for a drain, or for work on a volume. Its node counts as up: one
// that is down may only be cut off, and lost decides when to give it up.
func (p *planner) mayStop(t *v1.Task) policy.Verdict {
	gate := policy.Gate{Now: p.Now, Node: func(string) *v1.Node { return &v1.Node{} }}
	return gate.MayStop(t, policy.Replacement)
}
