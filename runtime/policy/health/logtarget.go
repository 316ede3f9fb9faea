package health

import (
	"cmp"
	"fmt"
	"slices"

	"warren.io/warren/apis/meta"
	v1 "warren.io/warren/apis/v1"
)

// ReasonShipping is the state of a healthy LogTarget or LogShipper.
const ReasonShipping = "Shipping"

// NodesWithLogs returns the nodes that are to send logs: those that can run tasks.
func NodesWithLogs(v Input) []*v1.Node {
	return slices.DeleteFunc(slices.Clone(ObjectsOf[v1.Node](&v)), v1.IsWitness)
}

// LogShippersOf returns the shippers of a target.
func LogShippersOf(v Input, t *v1.LogTarget) (all []*v1.LogShipper) {
	v.Snapshot.Where(v1.LogShipperKind.Name, v1.BySource, t.Key().String(), func(o meta.Object) {
		if s := o.(*v1.LogShipper); s.Spec.TargetUID == t.Metadata.UID {
			all = append(all, s)
		}
	})
	return all
}

// IsShipping reports whether a node is known to reach the receiver, even if it drops lines.
func IsShipping(v Input, s *v1.LogShipper) bool {
	return v.assessSending(Get[v1.Node](&v, s.Spec.Node), s).Health == Healthy
}

// ShippingState returns the state of a shipper in one word.
func ShippingState(v Input, s *v1.LogShipper) string {
	return cmp.Or(Assess(v, s).Reason, ReasonShipping)
}

// NodeShipping is how one node does for a target.
type NodeShipping struct {
	Assessment
	Node    string
	Shipper *v1.LogShipper // may be nil
}

// ShippingByNode returns the worst first. What nodes report comes before their absence, which must not hide it.
func (v *Input) ShippingByNode(t *v1.LogTarget) (all []NodeShipping) {
	shippers := map[string]*v1.LogShipper{}
	for _, s := range LogShippersOf(*v, t) {
		shippers[s.Spec.Node] = s
	}
	for _, node := range NodesWithLogs(*v) {
		s := shippers[node.Metadata.Name]
		all = append(all, NodeShipping{v.assessShipper(node, s), node.Metadata.Name, s})
	}
	slices.SortStableFunc(all, func(a, b NodeShipping) int {
		return cmp.Or(cmp.Compare(b.Health, a.Health), cmp.Compare(a.Cause.Kind, b.Cause.Kind))
	})
	return all
}

func (v *Input) logTargetAspects(t *v1.LogTarget) []Assessment {
	return []Assessment{v.assessLogTarget(t).in(v1.TopicLogs)}
}

// assessLogTarget is never worse than Degraded, since no customer notices.
func (v *Input) assessLogTarget(t *v1.LogTarget) (worst Assessment) {
	if t.Status.ObservedGeneration != t.Metadata.Generation {
		return assessed(Progressing, ReasonPending, "the leader has not processed it yet")
	}
	if accepted := t.Status.Conditions.Find(v1.ConditionLogTargetAccepted); accepted.Status == meta.False {
		return ofCondition(Degraded, accepted)
	}
	all := v.ShippingByNode(t)
	affected := 0
	for _, n := range all {
		worst = worse(worst, n.Prefixed("node "+n.Node+": "))
		if n.Health >= Degraded {
			affected++
		}
	}
	if affected > 1 {
		worst.Message += fmt.Sprintf(" (%d of %d nodes have problems)", affected, len(all))
	}
	return worst
}

// logShipperAspects has no topic, since the target reports for all of its shippers at once.
func (v *Input) logShipperAspects(s *v1.LogShipper) []Assessment {
	return []Assessment{v.assessShipper(Get[v1.Node](v, s.Spec.Node), s)}
}

func (v *Input) assessShipper(node *v1.Node, s *v1.LogShipper) Assessment {
	if a := v.assessSending(node, s); a.Health != Healthy {
		return a
	}
	if c := s.Status.Conditions.Find(v1.ConditionLossless); c.Status == meta.False {
		return ofCondition(Degraded, c)
	}
	return Assessment{}
}

// assessSending says whether a node reaches the receiver. The node or its shipper may be nil.
func (v *Input) assessSending(node *v1.Node, s *v1.LogShipper) Assessment {
	switch {
	case node == nil:
		return assessed(Progressing, "NodeRemoved", "the node was removed")
	case node.Status.State == v1.NodeDown || v1.IsOverdue(node):
		return assessed(Degraded, ReasonNodeDown, "it is unknown whether logs are sent, since the node does not report").
			because(node.Key())
	case node.Status.Stopped:
		return assessed(Progressing, v1.ReasonStopped, "warren is stopped, so lines wait").because(node.Key())
	case s == nil || s.Status.ObservedGeneration != s.Metadata.Generation:
		return assessed(Progressing, ReasonPending, "the receiver has not been reached yet")
	}
	if c := s.Status.Conditions.Find(v1.ConditionSending); c.Status == meta.False {
		return ofCondition(Degraded, c)
	}
	return Assessment{}
}
