package why

import (
	"slices"

	"warren.io/warren/apis/meta"
	v1 "warren.io/warren/apis/v1"
	"warren.io/warren/runtime/policy/health"
)

// maxServices is the number of services of an Ingress that an answer refers to.
const maxServices = 3

func (s *explainer) ingress(x *v1.Ingress) {
	ready := v1.IngressReady(x)
	switch {
	case ready.Status != meta.True:
		s.setCause("is not ready: %s", ready.Message)
	case s.ExpiringCertificate(x) != "":
		s.setCause("is ready, but %s", s.ExpiringCertificate(x))
	default:
		s.setCauseUpTo(health.Healthy, "is ready: %s", ready.Message)
	}
	s.ingressNodes(x, ready)
	for _, service := range x.Spec.Services() {
		if o, ok := s.Snapshot.Get(meta.Key{Kind: v1.VIPKind.Name, Name: service}); ok && len(o.(*v1.VIP).Spec.Backends) == 0 && len(s.Try) < maxServices {
			s.addCommand("warrenctl why service/%s", service)
		}
	}
	if ready.Reason == v1.IngressNoNodes || ready.Reason == v1.IngressNodesDown {
		s.addCommand("warrenctl get nodes")
	}
	s.addCommand("warrenctl describe ingress/%s", x.Metadata.Name)
	s.events(false)
}

// ingressNodes adds the selected nodes that do not serve, since the condition names only the first, and none that is down.
func (s *explainer) ingressNodes(x *v1.Ingress, ready meta.Condition) {
	const most = 5
	constraints := x.Spec.Nodes.Parse()
	s.Snapshot.Each(v1.NodeKind.Name, func(o meta.Object) bool {
		n := o.(*v1.Node)
		blocked := slices.IndexFunc(n.Status.Blocked, func(b v1.Blockage) bool { return b.Traffic == v1.TrafficIngress })
		switch {
		case constraints.FirstUnmet(n) != "":
		case n.Status.State != v1.NodeReady:
			s.addDetail("node %s is selected, but %s", n.Metadata.Name, v1.NodeSummary(n))
		case n.Status.Ingress != nil && n.Status.Ingress.Error != "" && ready.Message != "node "+n.Metadata.Name+": "+n.Status.Ingress.Error:
			s.addDetail("node %s: %s", n.Metadata.Name, n.Status.Ingress.Error)
		case blocked >= 0:
			s.addDetail("on node %s %s", n.Metadata.Name, n.Status.Blocked[blocked].Message)
			s.addCommand("warrenctl why node/%s   # shows how to fix it", n.Metadata.Name)
		}
		return len(s.More) < most
	})
}
