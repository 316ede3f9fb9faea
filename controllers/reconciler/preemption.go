package reconciler

import v1 "warren.io/warren/apis/v1"

// dropPreempted removes the tasks whose room the scheduler has given to others. They stop as on a scale-down, and their
// slots are filled like any empty one.
func (d *planner) dropPreempted() {
	for _, t := range d.all {
		by := t.Status.DisplacedBy
		if by == "" || t.Metadata.Owner.UID != d.svc.Metadata.UID || !t.Metadata.Deleted.IsZero() || d.room <= 0 {
			continue
		}
		d.event(true, v1.ReasonPreempted, "%s is stopped to make room for %s on node %s", t.Metadata.Name, by, t.Spec.Node)
		d.drop(t, happened("it has to make room for %s", by))
	}
}

// findDisplacers notes the task to which each slot has lost its room, until the slot has a node again.
func (d *planner) findDisplacers() {
	d.displacers = map[slot]string{}
	for _, t := range d.all {
		if t.Status.DisplacedBy != "" {
			d.displacers[slotOf(t)] = t.Status.DisplacedBy
		} else if v1.IsDisplaced(t) {
			d.displacers[slotOf(t)] = t.Metadata.Annotations[v1.AnnotationDisplacedBy]
		}
	}
}
