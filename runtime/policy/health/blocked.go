package health

import (
	"cmp"
	"slices"

	"warren.io/warren/apis/meta"
	v1 "warren.io/warren/apis/v1"
)

// NodeBlockage is a blockage on a node.
type NodeBlockage struct {
	v1.Blockage
	Node string
}

// BlockagesOf returns the blockages that concern a service, the worst first: those on the nodes of its tasks, and on others that publish its ports.
func (v *Input) BlockagesOf(svc *v1.Service, tasks []*v1.Task) (out []NodeBlockage) {
	everywhere := slices.ContainsFunc(svc.Spec.Published(), func(p v1.NodePort) bool { return p.Publish != v1.PublishHost })
	for _, n := range ObjectsOf[v1.Node](v) {
		if len(n.Status.Blocked) == 0 || n.Status.State == v1.NodeDown {
			continue
		}
		here := slices.DeleteFunc(slices.Clone(tasks), func(t *v1.Task) bool { return t.Spec.Node != n.Metadata.Name || t.Status.Phase == v1.TaskComplete })
		for _, b := range n.Status.Blocked {
			var concerns bool
			switch b.Traffic {
			case v1.TrafficTasks, v1.TrafficTunnels:
				concerns = len(here) > 0 || everywhere && len(tasks) > 0
			case v1.TrafficNames, v1.TrafficOutbound:
				concerns = len(here) > 0
			case v1.TrafficImages: // any node may be the one that has the image
				concerns = slices.ContainsFunc(tasks, func(t *v1.Task) bool { return t.Status.Reason == v1.ReasonImagePull })
			case v1.TrafficPort:
				concerns = b.Service == svc.Metadata.Name
			case v1.TrafficAPI, v1.TrafficIngress:
			}
			if concerns {
				out = append(out, NodeBlockage{b, n.Metadata.Name})
			}
		}
	}
	slices.SortStableFunc(out, func(a, b NodeBlockage) int {
		return cmp.Or(cmp.Compare(b.Severity(), a.Severity()), cmp.Compare(a.Node, b.Node))
	})
	return out
}

// AssessPorts says whether clients reach a service at its published ports on all nodes. It fails a wait, but is no part
// of the service's availability, and causes no rollback: the earlier template would not get the port either. The node
// posts it.
func AssessPorts(v Input, svc *v1.Service) Assessment {
	if svc.Status.Desired == 0 {
		return Assessment{}
	}
	for _, b := range v.BlockagesOf(svc, nil) {
		if b.Traffic == v1.TrafficPort {
			node := meta.Key{Kind: v1.NodeKind.Name, Name: b.Node}
			return assessed(Degraded, ReasonPortInUse, "on node %s %s", b.Node, b.Message).because(node)
		}
	}
	return v.assessFirewalls(svc)
}

// assessPortsOfMembers returns AssessPorts for the first service of a set that lacks a port.
func (v *Input) assessPortsOfMembers(set string) Assessment {
	for _, n := range ObjectsOf[v1.Node](v) {
		for _, b := range slices.Concat(n.Status.Blocked, n.Status.Firewalled) {
			if svc := Get[v1.Service](v, b.Service); svc != nil && svc.Metadata.Labels[v1.SetLabel] == set {
				if a := AssessPorts(*v, svc); a.Health != Healthy {
					return a
				}
			}
		}
	}
	return Assessment{}
}

// Severity is 0 for what many services do without, and for what keeps no task from working.
func (b NodeBlockage) Severity() int {
	return map[v1.Traffic]int{v1.TrafficTasks: 3, v1.TrafficTunnels: 2, v1.TrafficNames: 1}[b.Traffic]
}
