package manifest

import (
	"reflect"
	"slices"

	"warren.io/warren/apis/meta"
	v1 "warren.io/warren/apis/v1"
	"warren.io/warren/runtime/policy/fence"
	"warren.io/warren/runtime/policy/fence/reach"
)

// FenceUnbound is the reason of a finding about tasks that internal, egress or a closed range cannot bind.
const FenceUnbound FindingReason = "FenceUnbound"

func (c *checker) unboundFences() {
	for _, step := range c.steps {
		if !step.writes() || step.To == nil {
			continue
		}
		if cluster, ok := step.To.(*v1.Cluster); ok {
			was, existed := step.From.(*v1.Cluster)
			if !existed || !reflect.DeepEqual(was.Spec.ClosedRanges, cluster.Spec.ClosedRanges) {
				c.unboundTasks(cluster)
			}
		} else if t := reach.StandIn(step.To); t != nil && t.Spec.Debug == nil {
			c.unboundWorkload(step.Key, t)
		}
	}
}

func (c *checker) unboundWorkload(key meta.Key, t *v1.Task) {
	field := fence.WayAround(&t.Spec.TaskTemplate)
	if field == "" {
		return
	}
	var spec v1.ClusterSpec
	if cluster, ok := c.after(v1.ClusterKind, v1.ClusterName).(*v1.Cluster); ok {
		spec = cluster.Spec
	}
	f := fence.Of(&spec, t)
	if t.Spec.NetworkOf != "" {
		if owner := c.after(v1.ServiceKind, t.Spec.NetworkOf); owner != nil {
			f = fence.Of(&spec, reach.StandIn(owner), t)
		}
	}
	var limits []string
	for name, applies := range map[string]bool{"internal": f.Internal, "egress": f.Egress != nil, "the closed ranges": len(f.Closed) > 0} {
		if applies {
			limits = append(limits, name)
		}
	}
	if slices.Sort(limits); len(limits) > 0 {
		c.addAbout(FenceUnbound, key, "with %s, its tasks can get around %s; see warrenctl help egress", field, Enumerate(limits))
	}
}

// unboundTasks finds the running tasks that the closed ranges of a cluster do not stop.
func (c *checker) unboundTasks(cluster *v1.Cluster) {
	if len(cluster.Spec.ClosedRanges) == 0 {
		return
	}
	tasks := map[string][]string{} // by the field that leads around the ranges
	for _, o := range c.before(v1.TaskKind) {
		t := o.(*v1.Task)
		field, mayRun := fence.WayAround(&t.Spec.TaskTemplate), t.Spec.Node != "" && !t.Status.Phase.Terminal()
		if field != "" && mayRun && len(fence.Of(&cluster.Spec, t).Closed) > 0 {
			tasks[field] = append(tasks[field], refName(t.Key()))
		}
	}
	for _, field := range meta.SortedKeys(tasks) {
		c.add(FenceUnbound, cluster.Key(), "the closed ranges cannot bind %s, because of %s", Enumerate(tasks[field]), field)
	}
}
