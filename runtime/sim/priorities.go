package sim

import (
	"warren.io/warren/apis/meta"
	v1 "warren.io/warren/apis/v1"
)

// usesPriorities reports whether services in this cluster have priorities.
func (w scenario) usesPriorities() bool { return w.Seed%4 == 3 }

// prioritize sets a random priority, and a reservation of which a node has room for only a few.
func (w scenario) prioritize(s *v1.Service) {
	s.Spec.Priority = w.rng.IntN(3) - 1
	s.Spec.Resources.Reservations.Memory = w.Capacity.Memory / meta.Bytes(2+w.rng.IntN(4))
}

// claimed returns what is reserved on a node by the tasks that need not give way to t.
func (c *checker) claimed(node string, t *v1.Task) v1.ResourceList {
	used, own := c.used[node], c.services[t.Spec.Service]
	for _, x := range c.tasks {
		s := c.services[x.Spec.Service]
		if x.Spec.Node == node && !x.Status.Phase.Terminal() && s != nil && s.Spec.Priority < own.Spec.Priority {
			used = used.Minus(x.Spec.Resources.Reservations)
		}
	}
	return used
}

// displaced checks that a task gives way to none of a lower priority.
func (c *checker) displaced(t *v1.Task) {
	other := c.tasks[t.Status.DisplacedBy]
	if other == nil || !c.known(c.changed[t.Spec.Service]) || !c.known(c.changed[other.Spec.Service]) {
		return
	}
	victim, claimant := c.services[t.Spec.Service], c.services[other.Spec.Service]
	if victim != nil && claimant != nil && victim.Spec.Priority > claimant.Spec.Priority {
		c.w.fail("%s: gives way to %s, which has a lower priority", t.Key(), other.Key())
	}
}
