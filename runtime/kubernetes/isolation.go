package kubernetes

import (
	"cmp"
	"maps"
	"slices"

	"warren.io/warren/apis/meta"
	v1 "warren.io/warren/apis/v1"
)

// maxSeparated bounds the time for which a manager compares each workload with each other.
const maxSeparated = 300

// member is a workload with the sum of the policies that select it.
type member struct {
	*workload
	identity identity
	policies []*networkPolicy
	in, out  direction
	listens  []port // by the files
	networks []string
}

// separatePods gives the workloads networks, so that those share one that the policies let talk. A network has neither
// a direction nor ports, so the files are refused where it would open a direction or a port that they close.
func (c *converter) separatePods() {
	if len(c.policies) == 0 {
		return
	}
	var all []*member
	for _, w := range c.pods {
		switch m := c.memberOf(w); {
		case !w.service.Spec.HostNetwork:
			all = append(all, m)
		case len(m.policies) > 0:
			c.at = w.document
			c.warn(w.node, "hostNetwork", "NetworkPolicy/%s does not apply in the network of the node, as with most network plugins",
				m.policies[0].name)
		}
	}
	if len(c.problems) > 0 { // the rules may be incomplete
		return
	}
	// The names of networks follow this order, so it must not depend on the files. Jobs come and go.
	slices.SortFunc(all, func(a, b *member) int {
		return cmp.Or(cmp.Compare(groups[a.kind], groups[b.kind]), cmp.Compare(a.String(), b.String()))
	})
	if i := slices.IndexFunc(all, func(m *member) bool { return !m.isOpen() }); i >= 0 && len(all) > maxSeparated {
		c.refuseFor(all[i], "limits traffic in files with more than %d workloads; divide them", maxSeparated)
	} else if i >= 0 {
		assignNetworks(all, c.links(all))
	}
	for _, m := range all {
		if len(m.policies)+len(m.networks) > 0 {
			c.checkPorts(m)
			c.checkDoors(m)
			c.separate(m)
		}
	}
	c.warnOfLookups(all)
}

// warnOfLookups says once what no network and no fence limits.
func (c *converter) warnOfLookups(all []*member) {
	if i := slices.IndexFunc(all, func(m *member) bool { return !m.reachesAll() }); i >= 0 {
		c.at = all[i].policies[0].document
		c.warn(c.at.node, "spec", "tasks can look up names, whatever their egress rules")
	}
}

func (c *converter) memberOf(w *workload) *member {
	m := &member{workload: w, policies: c.policiesOf(w), listens: slices.Clone(w.declared)}
	m.identity = identity{map[string]string{namespaceLabel: w.namespace}, w.labelsOfPods()}
	maps.Copy(m.identity.ofNamespace, c.namespaces[w.namespace])
	for _, p := range m.policies {
		m.in = direction{m.in.isLimited || p.in.isLimited, append(m.in.rules, p.in.rules...)}
		m.out = direction{m.out.isLimited || p.out.isLimited, append(m.out.rules, p.out.rules...)}
	}
	for _, p := range w.service.Spec.Ports {
		if target := m.port(cmp.Or(p.TargetPort, p.Port), p.Protocol); !slices.Contains(m.listens, target) {
			m.listens = append(m.listens, target)
		}
	}
	return m
}

// port returns a port with the name that a container gives it.
func (m *member) port(number int, protocol v1.Protocol) port {
	protocol = cmp.Or(protocol, v1.TCP)
	if i := slices.IndexFunc(m.declared, func(p port) bool { return p.number == number && p.protocol == protocol }); i >= 0 {
		return m.declared[i]
	}
	return port{number: number, protocol: protocol}
}

func (m *member) admitsAll() bool  { return m.in.with(peer.isEverybody).allowsEach(m.listens) }
func (m *member) reachesAll() bool { return m.out.with(peer.isEverybody).allowsAllPorts() }

func (m *member) isNetwork() bool {
	return slices.ContainsFunc(m.policies, func(p *networkPolicy) bool { return p.isNetwork })
}

// isOpen reports whether a workload may talk with any other both ways, and so belongs in the network default.
func (m *member) isOpen() bool { return m.admitsAll() && m.reachesAll() }

// isOpenInNamespace is like isOpen, for the workloads of its namespace.
func (m *member) isOpenInNamespace() bool {
	isAll := func(p peer) bool { return p.isAllOf(m.identity) }
	return m.in.with(isAll).allowsEach(m.listens) && m.out.with(isAll).allowsAllPorts()
}

// refuseFor refuses the first policy of a workload.
func (c *converter) refuseFor(m *member, format string, args ...any) {
	c.at = m.policies[0].document
	c.refuse(c.at.node, "spec", format, args...)
}

// assignNetworks covers the links with networks in which all members are linked.
func assignNetworks(all []*member, linked [][]bool) {
	isParted := map[string]bool{}
	for _, m := range all {
		isParted[m.namespace] = isParted[m.namespace] || !m.isOpen() && m.isOpenInNamespace()
	}
	for _, m := range all {
		if m.isOpen() {
			m.networks = []string{v1.DefaultNetwork}
		}
		if isParted[m.namespace] && m.isOpenInNamespace() { // other files with that policy get the same name
			m.networks = append(m.networks, m.namespace+"-namespace")
		}
	}
	for i, a := range all {
		for j, b := range all[:i] {
			if !linked[i][j] || hasAny(a.networks, b.networks) {
				continue
			}
			name, group := networkName(b, b.String()+" "+a.String()), []int{i, j}
			for k := range all {
				if !slices.ContainsFunc(group, func(in int) bool { return !linked[in][k] }) {
					group = append(group, k)
				}
			}
			for _, k := range group {
				all[k].networks = append(all[k].networks, name)
			}
		}
	}
	for _, m := range all {
		if len(m.networks) == 0 {
			m.networks = []string{networkName(m, m.String())}
		}
	}
}

// networkName returns a name that begins with that of a member, and so with its namespace.
func networkName(m *member, unique string) string {
	return withHash(serviceName(m.namespace, m.name), unique, v1.MaxServiceName)
}

// checkDoors refuses what lets others in whatever their network: a published port, or the route of an Ingress.
func (c *converter) checkDoors(m *member) {
	if !m.in.isLimited {
		return
	}
	whole := meta.CloneOf(m.service)
	whole.SetDefaults()
	isWorld := func(d v1.Destination) bool { return d.To == "0.0.0.0/0" && len(d.Except) == 0 }
	for _, published := range whole.Spec.Published() {
		p := m.port(published.TargetPort, published.Protocol)
		if !slices.ContainsFunc(m.in.rules, func(r rule) bool { return r.covers(p) && slices.ContainsFunc(r.ranges, isWorld) }) {
			c.refuseFor(m, "does not admit everybody to port %d of %s, which is published, and so open to all; admit the ipBlock "+
				"0.0.0.0/0 there, or do not publish it", p.number, m)
		}
	}
	mayBeController := func(p peer) bool { return len(p.Namespaces) == 0 || !p.Namespaces.matches(m.identity.ofNamespace) }
	admitsOutsiders := func(r rule) bool { return len(r.ranges) > 0 || slices.ContainsFunc(r.peers, mayBeController) }
	routesHere := func(o meta.Object) bool {
		in, ok := o.(*v1.Ingress)
		return ok && slices.ContainsFunc(in.Spec.Rules, func(r v1.IngressRule) bool { return r.Service == m.object.Key().Name })
	}
	if m.object == m.service && !slices.ContainsFunc(m.in.rules, admitsOutsiders) && slices.ContainsFunc(c.objects, routesHere) {
		c.refuseFor(m, "admits no ingress controller to %s, but its Ingress would reach it here; admit the namespace of a "+
			"controller, or remove the Ingress", m)
	}
}

// separate gives the object of a workload its networks and its record, and says how they differ from the policies.
func (c *converter) separate(m *member) {
	if len(m.networks) > v1.MaxNetworks {
		c.at = m.document
		c.refuse(m.node, "spec", "needs more than %d networks for its NetworkPolicies; allow all traffic within a group of "+
			"workloads, which then needs one", v1.MaxNetworks)
	}
	if !slices.Equal(m.networks, []string{v1.DefaultNetwork}) {
		*networksOf(m.object) = m.networks
	}
	if len(m.policies)+len(*networksOf(m.object)) > 0 {
		m.record()
	}
	allowsAny := m.in.allowsAny() || m.out.allowsAny()
	if c.at = m.document; !m.isOpen() && !m.isNetwork() && allowsAny {
		c.warn(m.node, "spec", "by its NetworkPolicies, it talks only with the tasks of its networks, whatever other files "+
			"add later: warrenctl network ls")
	}
}

// networksOf returns the field of a Service, Job or CronJob.
func networksOf(o meta.Object) *[]string {
	switch o := o.(type) {
	case *v1.Job:
		return &o.Spec.Networks
	case *v1.CronJob:
		return &o.Spec.JobTemplate.Networks
	}
	return &o.(*v1.Service).Spec.Networks
}
