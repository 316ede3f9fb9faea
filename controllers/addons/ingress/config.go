package ingress

import (
	"math"
	"net/netip"
	"slices"
	"strings"

	"warren.io/warren/apis/meta"
	v1 "warren.io/warren/apis/v1"
	"warren.io/warren/runtime/control"
	"warren.io/warren/runtime/host"
	"warren.io/warren/runtime/policy/routing"
)

// build returns the configuration for some Ingresses, the oldest first, and the turn up to which it has all of them completely.
// others are those that do not select this node.
func (c *Controller) build(tx *control.Tx, all, others []*v1.Ingress) (config host.IngressConfig, turn int64) {
	c.used = map[string]bool{}
	if len(all) == 0 {
		c.served = nil
		return config, 0
	}
	secure, delivered, served := tlsHosts(all), c.deliveries(tx), map[string][]host.Certificate{}
	limit, backends := int64(math.MaxInt64), map[target][]netip.AddrPort{}
	allowHTTP := map[string]bool{}
	for _, ing := range all {
		name := ing.Metadata.Name
		allowHTTP[name] = ing.Spec.AllowHTTP
		certificates, complete := certificatesOf(ing, delivered, c.served[name])
		served[name], config.Certificates = certificates, append(config.Certificates, certificates...)
		passwords, allDelivered := passwordsOf(ing, delivered)
		complete = complete && allDelivered
		for _, r := range ing.Spec.Rules {
			config.Routes = append(config.Routes, host.Route{
				Ingress: name, Service: r.Service, Host: r.Host, Path: r.Path,
				Exact: r.PathType == v1.PathExact,
				H2C:   r.Protocol == v1.BackendH2C, HTTPS: r.Protocol == v1.BackendHTTPS,
				RedirectHTTP: !ing.Spec.AllowHTTP && secure.has(r.Host), Backends: c.backends(r, backends),
				Affinity: c.services[r.Service].Affinity == v1.AffinityClientIP,
				Steps:    c.steps(ing, r, passwords, backends),
			})
			if r.UI != nil {
				c.used[""] = true // it has no service, but needs deliveries and ports like any route
			}
			for _, t := range r.Targets() {
				c.used[t.Service] = true
				if vip, ok := control.Get[v1.VIP](tx, t.Service); ok && vip.Spec.Turn != c.services[t.Service].Turn {
					complete = false // the service proxy is about to pass it on
				}
			}
		}
		for name, thumbprint := range ing.Status.Challenges {
			if config.Challenges == nil {
				config.Challenges = map[string]string{}
			}
			if config.Challenges[name] == "" {
				config.Challenges[name] = thumbprint
			}
		}
		if turn = max(turn, ing.Status.Turn); !complete && ing.Status.Turn > 0 {
			limit = min(limit, ing.Status.Turn-1)
		}
	}
	redirects := func(r host.Route) bool { return !allowHTTP[r.Ingress] && secure.has(r.Host) }
	config.Routes = append(config.Routes, closedRoutes(config.Routes, others, redirects)...)
	c.served, config.Routes = served, append(config.Routes, secure.redirects(config.Routes, allowHTTP)...)
	cluster, _ := control.Get[v1.Cluster](tx, v1.ClusterName)
	config.Routes, config.UI = withoutIntruders(config.Routes, slices.Concat(all, others), routing.ClosedHosts(cluster)), c.ui(tx, all)
	return config, min(turn, limit)
}

// target is a port of a service, as a rule names it.
type target struct {
	service string
	port    int
}

// backends returns the tasks of a rule. A rule that has none stays a route, so that its requests never reach the service of a shorter path.
func (c *Controller) backends(r v1.IngressRule, known map[target][]netip.AddrPort) []netip.AddrPort {
	all, ok := known[target{r.Service, r.Port}]
	if ok {
		return all
	}
	vip := c.services[r.Service]
	if port, err := r.TargetPort(&vip); err == nil {
		for _, b := range vip.Backends {
			if a, err := netip.ParseAddr(b.Address); err == nil {
				all = append(all, netip.AddrPortFrom(a, uint16(port)))
			}
		}
	}
	known[target{r.Service, r.Port}] = all
	return all
}

// hostSet has hosts as rules name them.
type hostSet map[string]bool

// tlsHosts returns the hosts for which any Ingress asks for TLS, whether or not there is a certificate yet.
func tlsHosts(all []*v1.Ingress) hostSet {
	hosts := hostSet{}
	for _, ing := range all {
		for _, t := range v1.TLSSources(ing) {
			for _, name := range t.Hosts {
				hosts[name] = true
			}
		}
	}
	return hosts
}

func (s hostSet) has(name string) bool {
	_, parent, _ := strings.Cut(name, ".")
	return s[name] || s["*."+parent]
}

// redirects returns routes for the hosts of s that have none of their own, and whose requests would take one that serves HTTP. They are copies
// of those of the wildcard, or of those without a host. allowHTTP has the Ingresses that are exempt.
func (s hostSet) redirects(routes []host.Route, allowHTTP map[string]bool) (more []host.Route) {
	byHost, open := map[string][]host.Route{}, hostSet{}
	for _, r := range routes {
		byHost[r.Host] = append(byHost[r.Host], r)
		open[r.Host] = open[r.Host] || !r.RedirectHTTP && !allowHTTP[r.Ingress]
	}
	for _, name := range meta.SortedKeys(s) {
		from := fallbackOf(name, byHost)
		if byHost[name] != nil || !open[from] {
			continue
		}
		if strings.Contains(name, ":") {
			name = "[" + name + "]" // as in a Host header
		}
		for _, r := range byHost[from] {
			r.Host, r.RedirectHTTP = name, !allowHTTP[r.Ingress]
			more = append(more, r)
		}
	}
	return more
}

func (c *Controller) deliveries(tx *control.Tx) map[meta.Key][]*v1.Delivery {
	all := map[meta.Key][]*v1.Delivery{}
	for _, d := range control.Where[v1.Delivery](tx, v1.ByNode, c.Node) {
		all[d.Spec.Source.Key()] = append(all[d.Spec.Source.Key()], d)
	}
	return all
}

// certificatesOf returns the certificates of an Ingress, and whether all have been delivered. A delivery comes a moment after the status
// that names it; until then hosts keep what they had before.
func certificatesOf(ing *v1.Ingress, delivered map[meta.Key][]*v1.Delivery, before []host.Certificate) (all []host.Certificate, complete bool) {
	lacking := hostSet{}
	for _, s := range ing.Status.Certificates {
		versions := delivered[s.Source.Key()]
		d := v1.DeliveryFor(s.Source, versions)
		if d == nil {
			for _, name := range s.Hosts {
				lacking[name] = true
			}
			d = v1.DeliveryFor(v1.Source{Kind: s.Source.Kind, Name: s.Source.Name}, versions)
		}
		if d != nil {
			all = append(all, host.Certificate{Hosts: s.Hosts, Source: host.Source{Source: d.Spec.Source, Sealed: d.Spec.Sealed}})
		}
	}
	complete = len(lacking) == 0
	for _, c := range all {
		for _, name := range c.Hosts {
			delete(lacking, name)
		}
	}
	for _, old := range before {
		kept := host.Certificate{Source: old.Source}
		for _, name := range old.Hosts {
			if lacking[name] {
				kept.Hosts = append(kept.Hosts, name)
			}
		}
		if len(kept.Hosts) > 0 {
			all = append(all, kept)
		}
	}
	return all, complete
}
