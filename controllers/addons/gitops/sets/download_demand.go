package sets

import (
	"cmp"
	"slices"

	"warren.io/warren/apis/meta"
	v1 "warren.io/warren/apis/v1"
	"warren.io/warren/runtime/control"
)

// demand says where a workload needs its images: on count of its nodes, preferably the first. The scheduler prefers
// nodes that have an image, so tasks follow this choice.
type demand struct {
	nodes []*v1.Node
	count int
	// isBound is set if no node can stand in for another.
	isBound bool
}

func demandOf(tx *control.Tx, o meta.Object) demand {
	switch o := o.(type) {
	case *v1.Service:
		return serviceDemand(tx, o)
	case *v1.Job:
		if !o.Spec.Suspend {
			return place(tx, &o.Spec.TaskTemplate, o.Spec.Placement, nil, 1)
		}
	case *v1.CronJob:
		if o.Spec.Suspend {
			break
		}
		if o.Spec.Node != "" {
			return boundTo(control.List[v1.Node](tx), o.Spec.Node)
		}
		return place(tx, &o.Spec.JobTemplate.TaskTemplate, o.Spec.JobTemplate.Placement, nil, 1)
	}
	return demand{}
}

func serviceDemand(tx *control.Tx, svc *v1.Service) demand {
	replicas := *cmp.Or(svc.Spec.Replicas, new(1))
	if replicas == 0 {
		return demand{}
	}
	if svc.Spec.Mode == v1.Global {
		nodes := eligible(tx, svc.Spec.Placement)
		return demand{nodes: nodes, count: len(nodes), isBound: true}
	}
	var current []string
	for _, t := range control.Where[v1.Task](tx, v1.ByService, cmp.Or(svc.Spec.NamespaceOwner(), svc.Metadata.Name)) {
		if t.Spec.Node != "" && t.Metadata.Deleted.IsZero() {
			current = append(current, t.Spec.Node)
		}
	}
	return place(tx, &svc.Spec.TaskTemplate, svc.Spec.Placement, current, replicas)
}

// place returns the demand of a number of tasks. current has the nodes of their predecessors.
func place(tx *control.Tx, t *v1.TaskTemplate, p v1.Placement, current []string, tasks int) demand {
	nodes := eligible(tx, p)
	for m := range t.AllMounts() {
		if v, ok := control.Get[v1.Volume](tx, m.Volume); ok && v.Status.Node != "" && !v.Spec.Remote() {
			return boundTo(nodes, v.Status.Node)
		}
	}
	d := boundTo(nodes, current...)
	staysPut := t.WritesStorage() || t.HasDevices() || t.NamespaceOwner() != ""
	if staysPut && len(current) >= tasks && d.count > 0 {
		return d
	}
	var fit, unfit []*v1.Node // the revision may bring what these lack
	task := &v1.Task{Spec: v1.TaskSpec{TaskTemplate: *t}}
	for _, n := range nodes {
		switch {
		case n.Spec.Unschedulable, slices.Contains(d.nodes, n):
		case t.MissingNodeLabel(n.Metadata.Labels) != "":
		case t.RefusedHostPath(n) != "", t.HasDevices() && v1.LacksDevice(n, task, nil) != nil:
			unfit = append(unfit, n)
		default:
			fit = append(fit, n)
		}
	}
	if len(d.nodes)+len(fit) == 0 {
		fit = unfit
	}
	return demand{nodes: append(d.nodes, fit...), count: tasks}
}

func boundTo(nodes []*v1.Node, names ...string) demand {
	nodes = slices.DeleteFunc(slices.Clone(nodes), func(n *v1.Node) bool { return !slices.Contains(names, n.Metadata.Name) })
	return demand{nodes: nodes, count: len(nodes), isBound: true}
}

func eligible(tx *control.Tx, p v1.Placement) []*v1.Node {
	rules := p.ParseConstraints()
	return slices.DeleteFunc(slices.Clone(control.List[v1.Node](tx)), func(n *v1.Node) bool {
		return v1.IsWitness(n) || n.Spec.Drain != "" || rules.FirstUnmet(n) != ""
	})
}

// isDownloadOff reports whether a node is not worth waiting for. One that has only missed heartbeats is: a download may have
// filled its link.
func isDownloadOff(n *v1.Node) bool {
	if v1.DiskFaultOf(n).PreventsTasks() {
		return true
	}
	if n.Status.State == v1.NodeSuspect {
		reason := n.Status.Conditions.Find(v1.ConditionReady).Reason
		return reason == v1.ReasonStopped || reason == v1.ReasonIsolated
	}
	return n.Status.State != v1.NodeReady
}
