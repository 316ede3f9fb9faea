package ingress

import (
	"context"
	"fmt"
	"slices"

	v1 "warren.io/warren/apis/v1"
	"warren.io/warren/runtime/host"
)

// SetServices implements host.Services.
func (c *Controller) SetServices(_ context.Context, all []host.Service) error {
	c.services = make(map[string]v1.VIPSpec, len(all))
	for _, s := range all {
		c.services[s.Name] = s.VIPSpec
	}
	c.invalidate()
	return nil
}

// UpdateServices implements host.Services.
func (c *Controller) UpdateServices(_ context.Context, changed []host.Service, gone []string) error {
	matters := func(name string) bool {
		return c.used[name] || len(c.used) > 0 && (c.publishes(c.services[name], c.Listen.HTTPPort) || c.publishes(c.services[name], c.Listen.HTTPSPort))
	}
	for _, s := range changed {
		before := matters(s.Name)
		if c.services[s.Name] = s.VIPSpec; before || matters(s.Name) {
			c.invalidate()
		}
	}
	for _, name := range gone {
		if matters(name) {
			c.invalidate()
		}
		delete(c.services, name)
	}
	return nil
}

func (c *Controller) invalidate() {
	c.fresh = false
	c.Wake()
}

// Applied takes the turn of VIPs that the service proxy has applied. It is reported once the ingress, too, sends nothing more to the tasks
// that have left.
func (c *Controller) Applied(turn int64) {
	switch c.vipTurn = turn; {
	case !c.fresh: // a run follows
	case len(c.pending) > 0:
		c.pending[len(c.pending)-1].vipTurn = turn
	default:
		c.Report(turn)
	}
}

// ports returns the ports at which the host listens for a configuration.
func (c *Controller) ports(config host.IngressConfig) (all []int) {
	if len(config.Routes) > 0 && c.Listen.HTTPPort != 0 {
		all = append(all, c.Listen.HTTPPort)
	}
	if len(config.Certificates) > 0 && c.Listen.HTTPSPort != 0 {
		all = append(all, c.Listen.HTTPSPort)
	}
	return all
}

// missingPort says which port some Ingresses need although the node has turned it off, or returns "".
func missingPort(l host.IngressListen, all []*v1.Ingress) string {
	if l.HTTPPort != 0 && l.HTTPSPort != 0 {
		return ""
	}
	const remedy = "; change that, or leave the node out by spec.nodes"
	for _, ing := range all {
		if l.HTTPSPort == 0 && len(ing.Spec.TLS) > 0 {
			return fmt.Sprintf("ingress %s has TLS, but the node runs with --ingress-https-port 0"+remedy, ing.Metadata.Name)
		}
	}
	if ing := firstWithoutTLS(all); ing != nil && l.HTTPPort == 0 {
		return fmt.Sprintf("ingress %s has a rule without TLS, but the node runs with --ingress-http-port 0"+remedy, ing.Metadata.Name)
	}
	return ""
}

// firstWithoutTLS returns an Ingress with a rule that only HTTP serves, or nil.
func firstWithoutTLS(all []*v1.Ingress) *v1.Ingress {
	secure := tlsHosts(all)
	plain := func(r v1.IngressRule) bool { return !secure.has(r.Host) && (r.Host != "" || len(secure) == 0) }
	for _, ing := range all {
		if slices.ContainsFunc(ing.Spec.Rules, plain) {
			return ing
		}
	}
	return nil
}

// sharePorts keeps the ingress from getting a port by chance that a service has published first. It returns which port
// the Ingresses lack, or "", and whether anything is left to serve. That for HTTP is not missed if it would only redirect.
func (c *Controller) sharePorts(config *host.IngressConfig, all []*v1.Ingress, hasServed bool) (lack string, isServed bool) {
	if len(config.Routes) == 0 {
		return "", true
	}
	allowsHTTP := slices.ContainsFunc(all, func(ing *v1.Ingress) bool { return ing.Spec.AllowHTTP })
	needsHTTP := allowsHTTP || len(config.Challenges) > 0 || firstWithoutTLS(all) != nil
	wasFirst := hasServed && !c.config.LeavesHTTP
	keepsHTTP := needsHTTP && wasFirst
	config.LeavesHTTP = !keepsHTTP && c.takenPort(c.Listen.HTTPPort) != ""
	hasHTTPS := len(config.Certificates) > 0 && c.Listen.HTTPSPort != 0
	if taken := c.takenPort(c.Listen.HTTPSPort); hasHTTPS && taken != "" {
		return taken, hasServed
	}
	if needsHTTP {
		lack = c.takenPort(c.Listen.HTTPPort)
	}
	return lack, hasHTTPS || !config.LeavesHTTP
}

// takenPort says which service publishes a port, or returns "". The kernel would redirect the connections before the ingress sees
// them, so its listener would not fail.
func (c *Controller) takenPort(port int) string {
	first := ""
	for name, v := range c.services {
		if (first == "" || name < first) && c.publishes(v, port) {
			first = name
		}
	}
	if first == "" {
		return ""
	}
	return fmt.Sprintf("TCP port %d is published by service %s, and only one can have it; change the service, or the node's port for the ingress", port, first)
}

// publishes reports whether a service has a TCP port of this node at an address of the ingress.
func (c *Controller) publishes(v v1.VIPSpec, port int) bool {
	here := func(mode v1.PublishMode) bool {
		return mode == v1.PublishCluster || mode == v1.PublishHost && slices.ContainsFunc(v.Backends, func(b v1.Backend) bool { return b.Node == c.Node })
	}
	inPorts := func(p v1.ServicePort) bool { return p.Protocol == v1.TCP && p.HostPort == port && here(p.Publish) }
	inNodePorts := func(n v1.OpenPort) bool {
		overlaps := n.HostIP == "" || !c.Listen.Address.IsValid() || n.HostIP == c.Listen.Address.String()
		overlaps = overlaps || n.IsIPv6Only() && c.Listen.Address.Is6()
		return n.Protocol == v1.TCP && n.HostPort != 0 && port >= n.HostPort && port < n.HostPort+n.Count && overlaps && here(n.Publish)
	}
	return port != 0 && (slices.ContainsFunc(v.Ports, inPorts) || slices.ContainsFunc(v.NodePorts, inNodePorts))
}
