package ingress

import (
	"net/netip"

	"warren.io/warren/apis/meta"
	v1 "warren.io/warren/apis/v1"
	"warren.io/warren/runtime/host"
)

// steps returns the steps of a rule, or nil if it has none.
func (c *Controller) steps(
	ing *v1.Ingress, r v1.IngressRule, passwords map[string]host.Source, known map[target][]netip.AddrPort,
) *host.RouteSteps {
	if !r.HasSteps() && !ing.Spec.AccessLog && len(ing.Spec.TrustedProxies) == 0 {
		return nil
	}
	s := &host.RouteSteps{Rule: r, TrustedProxies: ing.Spec.TrustedProxies, AccessLog: ing.Spec.AccessLog}
	if a := r.BasicAuth; a != nil {
		s.Passwords = passwords[a.Secret]
	}
	if a := r.ForwardAuth; a != nil {
		s.AuthBackends = c.backends(v1.IngressRule{Service: a.Service, Port: a.Port}, known)
	}
	return s
}

// passwordsOf returns the Secrets of basicAuth by name, and whether all have been delivered. A delivery comes a moment
// after the status that names it; until then the previous version counts.
func passwordsOf(ing *v1.Ingress, delivered map[meta.Key][]*v1.Delivery) (all map[string]host.Source, complete bool) {
	all, complete = map[string]host.Source{}, true
	for _, s := range ing.Status.Passwords {
		latest := v1.DeliveryFor(v1.Source{Kind: s.Kind, Name: s.Name}, delivered[s.Key()])
		if latest != nil {
			all[s.Name] = host.Source{Source: latest.Spec.Source, Sealed: latest.Spec.Sealed}
		}
		complete = complete && all[s.Name].Version >= s.Version
	}
	return all, complete
}
