package scheduler

import (
	"cmp"
	"fmt"
	"slices"

	v1 "warren.io/warren/apis/v1"
	"warren.io/warren/controllers/internal/placement"
	"warren.io/warren/runtime/control"
)

// whyClosed returns why no task is moved to a node, as a clause that follows its name, or "".
func whyClosed(n *v1.Node) string {
	switch {
	case n.Status.State != v1.NodeReady || !n.Metadata.Deleted.IsZero():
		return "is not ready"
	case n.Spec.Unschedulable:
		return "is cordoned"
	case n.Status.DiskFull != "":
		return "has a full disk"
	case v1.DiskFaultOf(n).Reason == v1.DiskUnfit:
		return "cannot run tasks"
	case v1.DiskFaultOf(n).Reason != "":
		return "cannot write to its disk"
	case v1.ActiveMachine(n) != "":
		return "is duplicated"
	case slices.ContainsFunc(n.Status.Blocked, harmsTasks):
		return "blocks traffic of tasks" // they may be ready there, and still get no request
	}
	return ""
}

func harmsTasks(b v1.Blockage) bool {
	return b.Traffic != v1.TrafficImages && b.Traffic != v1.TrafficAPI && b.Traffic != v1.TrafficPort
}

// mayLeave reports whether tasks are moved away from a node. Those of a cordoned node stay, and a drain moves them by itself.
func mayLeave(n *v1.Node) bool {
	return n != nil && n.Status.State == v1.NodeReady && !n.Spec.Unschedulable
}

// whyCalledOff returns why a move that has begun is not wanted any more, or "".
func (r *balancing) whyCalledOff(svc *v1.Service, t *v1.Task, to string) string {
	from, _ := control.Get[v1.Node](r.tx, t.Spec.Node)
	switch n, ok := control.Get[v1.Node](r.tx, to); {
	case !r.on:
		return "spec.rebalance of the cluster is off"
	case !ok:
		return fmt.Sprintf("node %s is gone", to)
	case whyClosed(n) != "":
		return fmt.Sprintf("node %s %s", to, whyClosed(n))
	case from != nil && from.Spec.Unschedulable:
		return "its node is cordoned"
	case svc.Spec.Placement.ParseConstraints().FirstUnmet(n) != "" || placement.WhyStays(r.tx, svc, t) != "":
		return "the service has changed"
	}
	return r.whyJudged(svc)
}

// whyJudged returns which change is judged by the tasks of a service, so that a failed move could roll it back, or "".
func (r *balancing) whyJudged(svc *v1.Service) string {
	if isUpdating(svc) {
		return "the service is being updated, or its update is on probation"
	}
	for _, t := range control.List[v1.Trial](r.tx) {
		if v1.TrialPending(t) {
			return "a change waits to be confirmed"
		}
	}
	for _, set := range control.List[v1.Set](r.tx) {
		if _, ok := set.Status.Changed[svc.Metadata.Name]; ok {
			return fmt.Sprintf("the last change of set %s is on probation", set.Metadata.Name)
		}
	}
	return ""
}

func isUpdating(svc *v1.Service) bool {
	x := svc.Status.Rollout
	return x != nil && (x.Probation || x.Phase != v1.RolloutComplete && x.Phase != v1.RolledBack)
}

// whyRestless returns why no move of a service begins now, or "".
func (r *balancing) whyRestless(svc *v1.Service, tasks []*v1.Task) string {
	if why := r.whyJudged(svc); why != "" {
		return why
	}
	st := &svc.Status
	updated := st.Conditions.Find(v1.ConditionUpdated)
	if st.ObservedGeneration != svc.Metadata.Generation || len(tasks) != st.Desired || st.Updated != st.Desired && updated.Reason != string(v1.RolledBack) ||
		updated.Reason == v1.ReasonSourceMissing {
		return "the tasks of the service are changing"
	}
	for _, t := range tasks {
		n, ok := control.Get[v1.Node](r.tx, t.Spec.Node)
		if !ok || n.Status.State != v1.NodeReady || n.Spec.Drain != "" || !t.Metadata.Deleted.IsZero() || !t.Status.Ready || t.Status.Failures > 0 ||
			t.Spec.TemplateHash != st.Image.Template {
			return t.Metadata.Name + " is not healthy, or has to leave its node"
		}
	}
	for _, d := range v1.OnServices(svc.Spec.DependsOn) {
		if other, ok := control.Get[v1.Service](r.tx, d.Service); !d.Optional && (!ok || cmp.Or(other.Status.Ready, other.Status.Completed) == 0) {
			return fmt.Sprintf("service %s, which it depends on, is not ready", d.Service)
		}
	}
	return ""
}
