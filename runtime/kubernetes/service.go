package kubernetes

import (
	"cmp"
	"slices"
	"strings"

	"go.yaml.in/yaml/v4"

	"warren.io/warren/apis/meta"
	v1 "warren.io/warren/apis/v1"
	"warren.io/warren/runtime/manifest"
)

// frontend is a Service of Kubernetes: a name and ports by which others find a workload.
type frontend struct {
	document
	headless  bool
	unready   bool // it publishes pods that are not ready
	affinity  v1.Affinity
	ports     []v1.ServicePort
	nodePorts []v1.NodePort
	named     []namedPort
	service   *v1.Service // of the workload
}

// namedPort is a port as an Ingress refers to it.
type namedPort struct {
	name, appProtocol string
	number            int
}

// service adds a frontend to the workload that a Service selects.
func (c *converter) service(d document) {
	spec := manifest.Child(d.node, "spec")
	if text(spec, "type") == "ExternalName" {
		c.refuse(d.node, "spec.type", "ExternalName has no equivalent here; hostAliases of a pod name addresses outside")
		return
	}
	w := c.selected(spec)
	if w == nil {
		return
	}
	f, kind, traffic := frontend{document: d, service: w.service}, "", ""
	var ports []v1.ServicePort
	c.top(new(map[string]string), fields{"spec": c.nested(fields{
		"selector": readBefore, "type": choice(c, &kind, "ClusterIP", "NodePort", "LoadBalancer"),
		"clusterIP":                     c.ignored("the cluster chooses the address", "None"),
		"clusterIPs":                    descriptive, // it repeats clusterIP
		"sessionAffinity":               choice(c, &f.affinity, "None", "ClientIP"),
		"sessionAffinityConfig":         c.ignored("a client keeps its task while that is ready"),
		"externalTrafficPolicy":         choice(c, &traffic, "Cluster", "Local"),
		"internalTrafficPolicy":         c.ignored("connections go to the tasks on all nodes", "Cluster"),
		"ipFamilies":                    c.each(func(_ int, n *yaml.Node, path string) { c.ignored(onlyIPv4, "IPv4")(n, path) }),
		"ipFamilyPolicy":                c.ignored(onlyIPv4, "SingleStack", "PreferDualStack"),
		"publishNotReadyAddresses":      into(c, &f.unready),
		"allocateLoadBalancerNodePorts": c.ignored(ownPorts, "false"), "loadBalancerIP": c.ignored(ownPorts),
		"ports": c.each(func(_ int, n *yaml.Node, path string) {
			var p v1.ServicePort
			c.read(n, path, fields{"name": descriptive, "appProtocol": descriptive, "port": into(c, &p.Port), "protocol": into(c, &p.Protocol),
				"nodePort": into(c, &p.HostPort), "targetPort": c.unless(oneOf(), c.port(w, &p.TargetPort))})
			ports, f.named = append(ports, p), append(f.named, namedPort{text(n, "name"), text(n, "appProtocol"), p.Port})
		})})})
	f.headless = text(spec, "clusterIP") == "None"
	mode := v1.PublishCluster
	if traffic == "Local" {
		mode = v1.PublishHost
	}
	f.publish(ports, kind, mode)
	w.frontends, c.frontends[d.origin] = append(w.frontends, f), f
}

const (
	onlyIPv4 = "virtual IPs are IPv4"
	ownPorts = "the nodes open the ports of the service themselves"
)

// selected returns the workload that the spec of a Service selects, or nil.
func (c *converter) selected(spec *yaml.Node) *workload {
	var selector map[string]string
	readFirst(spec, "spec", "selector", into(c, &selector))
	var found []*workload
	for i, key := range meta.SortedKeys(selector) { // the rarest label leaves the fewest to look at
		if some := c.selectable[label{c.at.namespace, key, selector[key]}]; i == 0 || len(some) < len(found) {
			found = some
		}
	}
	found = slices.DeleteFunc(slices.Clone(found), func(w *workload) bool { return !selects(selector, w.labels) })
	if len(found) != 1 {
		c.refuse(c.at.node, "spec.selector", "selects %d workloads in these files; a Service here has one: warrenctl help kubectl", len(found))
		return nil
	}
	return found[0]
}

func selects(selector, labels map[string]string) bool {
	for key, value := range selector {
		if has, ok := labels[key]; !ok || has != value {
			return false
		}
	}
	return true
}

// publish sets the ports of a Service of some type. Their HostPort is their nodePort.
func (f *frontend) publish(ports []v1.ServicePort, kind string, mode v1.PublishMode) {
	for _, p := range ports {
		onNodes := v1.NodePort{TargetPort: cmp.Or(p.TargetPort, p.Port), HostPort: p.HostPort, Protocol: p.Protocol, Publish: mode}
		switch {
		case kind == "LoadBalancer":
			if p.HostPort != 0 && p.HostPort != p.Port {
				f.nodePorts = append(f.nodePorts, onNodes)
			}
			p.Publish, p.HostPort = mode, 0
		case kind == "NodePort" && p.HostPort == 0:
			f.nodePorts = append(f.nodePorts, onNodes)
		case kind == "NodePort":
			p.Publish = mode
		}
		f.ports = append(f.ports, p)
	}
}

// expose gives a workload the names and ports of its frontends. It is named after one of them, since that is how others find it.
func (c *converter) expose(w *workload) {
	rank := func(f frontend) (n int) {
		if f.headless { // the name of a service resolves to its virtual IP, if it has one
			n += 2
		}
		if f.name != w.name {
			n++
		}
		return n
	}
	slices.SortFunc(w.frontends, func(a, b frontend) int { return cmp.Or(rank(a)-rank(b), strings.Compare(a.name, b.name)) })
	x, first := &w.service.Spec, frontend{document: w.document}
	if len(w.frontends) > 0 {
		first = w.frontends[0]
	}
	w.service.Metadata.Name = serviceName(w.namespace, first.name)
	if first.name != w.name {
		w.service.Metadata.Annotate(v1.AnnotationKubernetes, w.String()+"/"+first.name)
	}
	if first.headless {
		x.VIP = v1.VIPNone
	} else if first.affinity == v1.AffinityClientIP {
		x.Affinity = v1.AffinityClientIP
	}
	if len(w.frontends) == 0 && !resolvesByItself(w.service.Metadata.Name, w.namespace, w.name) && mayBeAlias(w.namespace, w.name) {
		x.Aliases = []string{alias(w.namespace, w.name)}
	}
	for _, f := range w.frontends {
		switch c.at = f.document; {
		case resolvesByItself(w.service.Metadata.Name, f.namespace, f.name):
		case f.headless && !first.headless:
			x.TaskAliases = append(x.TaskAliases, alias(f.namespace, f.name))
		default:
			x.Aliases = append(x.Aliases, alias(f.namespace, f.name))
		}
		if !f.headless && cmp.Or(f.affinity, v1.AffinityNone) != cmp.Or(first.affinity, v1.AffinityNone) {
			c.refuse(f.node, "spec.sessionAffinity", "differs from that of Service/%s, which has the same virtual IP here", first.name)
		}
		c.addPorts(x, f)
	}
	c.publishUnready(w)
	c.at = w.document
}

// publishUnready converts publishNotReadyAddresses, which here applies to the names of all tasks of a workload, and to no virtual IP.
func (c *converter) publishUnready(w *workload) {
	const path = "spec.publishNotReadyAddresses"
	x := &w.service.Spec
	x.PublishUnready = slices.ContainsFunc(w.frontends, func(f frontend) bool { return f.unready })
	for _, f := range w.frontends {
		switch c.at = f.document; {
		case f.unready && !f.headless:
			c.warn(f.node, path, "only applies to the names of tasks here; the virtual IP routes to those that are ready")
		case x.PublishUnready && !f.unready && f.headless:
			c.warn(f.node, path, "is set in another Service of this workload, and applies to this one, too")
		}
	}
}

// addPorts adds the ports of a frontend to those that a service has from others.
func (c *converter) addPorts(x *v1.ServiceSpec, f frontend) {
	x.NodePorts = append(x.NodePorts, f.nodePorts...)
	others := len(x.Ports)
	for _, p := range f.ports {
		target := cmp.Or(p.TargetPort, p.Port)
		i := slices.IndexFunc(x.Ports[:others], func(q v1.ServicePort) bool {
			return q.Port == p.Port && cmp.Or(q.Protocol, v1.TCP) == cmp.Or(p.Protocol, v1.TCP)
		})
		switch {
		case i < 0:
			x.Ports = append(x.Ports, p)
		case f.headless: // its clients connect to the tasks themselves
		case cmp.Or(x.Ports[i].TargetPort, p.Port) != target:
			c.refuse(f.node, "spec.ports", "port %d maps to a different targetPort in another Service of this workload; "+
				"they have the same virtual IP here", p.Port)
		case p.Publish == "":
		case x.Ports[i].Publish == "":
			x.Ports[i].Publish, x.Ports[i].HostPort = p.Publish, p.HostPort
		default:
			x.NodePorts = append(x.NodePorts,
				v1.NodePort{TargetPort: target, HostPort: cmp.Or(p.HostPort, p.Port), Protocol: p.Protocol, Publish: p.Publish})
		}
	}
}
