package ingress

import (
	"slices"

	v1 "warren.io/warren/apis/v1"
)

// closedPort returns what the nodes have found out about the port of a target. Tasks that may still be starting are no
// fault. Their reason is Pending, for which clients go on waiting.
func closedPort(ing *v1.Ingress, target v1.IngressRule, port int, nodes []*v1.Node) (fault, pending problem) {
	if !forwards(ing, target) && !authenticates(ing, target) {
		return problem{}, problem{}
	}
	url := v1.BackendURL(target.Service, port, target.Protocol == v1.BackendHTTPS)
	for _, n := range nodes {
		if n.Status.Ingress == nil {
			continue
		}
		switch n.Status.Ingress.ClosedPorts[url] {
		case v1.ClosedLong:
			return problemf(v1.IngressNotListening, "requests for %s fail, since nothing listens at port %d of service %s; "+
				"check the port, and that the application listens on 0.0.0.0", target.Route(), port, target.Service), problem{}
		case v1.ClosedRecently:
			pending = problemf(v1.IngressPending, "requests for %s fail, since nothing listens at port %d of service %s yet",
				target.Route(), port, target.Service)
		}
	}
	return problem{}, pending
}

// authenticates reports whether a target is the service of a rule's forwardAuth.
func authenticates(ing *v1.Ingress, target v1.IngressRule) bool {
	return slices.ContainsFunc(ing.Spec.Rules, func(r v1.IngressRule) bool {
		a := r.ForwardAuth
		return r.Redirect == nil && a != nil && r.Route() == target.Route() && a.Service == target.Service && a.Port == target.Port
	})
}
