package projects

import (
	"fmt"
	"net/netip"
	"path"
	"reflect"
	"slices"
	"strconv"
	"strings"

	v1 "warren.io/warren/apis/v1"
)

// isSystemPort reports whether a port is set aside for the servers of the machine, or is a default one of Warren.
// A node keeps only the ports on which something listens already.
func isSystemPort(port int) bool { return port < 1024 || 7070 <= port && port <= 7073 }

// portsOfNodes returns the ports at which nodes serve the API, WireGuard and the Ingresses of everybody.
func (x *Index) portsOfNodes() map[publishedPort]bool {
	ports := map[publishedPort]bool{}
	add := func(protocol v1.Protocol, addresses ...string) {
		for _, address := range addresses {
			if port, err := strconv.Atoi(address[strings.LastIndexByte(address, ':')+1:]); err == nil {
				ports[publishedPort{protocol, port}] = true
			}
		}
	}
	for _, n := range all[*v1.Node](x) {
		add(v1.TCP, n.Status.Address)
		add(v1.UDP, n.Status.Endpoints...)
		if n.Status.Ingress != nil {
			for _, port := range n.Status.Ingress.Ports {
				ports[publishedPort{v1.TCP, port}] = true
			}
		}
	}
	return ports
}

func (c *check) publishedPorts(at string, s *v1.ServiceSpec) {
	for _, p := range s.Published() {
		for port := p.HostPort; p.HostPort > 0 && port < min(p.HostPort+max(p.Count, 1), 1<<16); port++ {
			if c.foreign().ports[publishedPort{p.Protocol, port}] {
				c.refuse(at, "%s port %d of the nodes is taken; choose another one", p.Protocol, port)
				break
			}
			isOfMachine := isSystemPort(port) || c.nodePorts()[publishedPort{p.Protocol, port}]
			if isOfMachine && !c.Settings(c.project).Grants.HasPort(port) {
				c.add(&Refusal{At: at, Problem: fmt.Sprintf("port %d belongs to the machine", port),
					Grant: "ports", Value: v1.FormatPortRange(p.HostPort, max(p.Count, 1))})
				break
			}
		}
	}
}

func (c *check) network(at, name string) {
	// A network with tasks of others is shared, whatever its name. But nobody loses the default one that way.
	isShared := c.foreign().networks[name] && name != c.project+"-default"
	if isShared || !c.isReserved(name) {
		c.require(at, "networks", name, fmt.Sprintf("the network %s is not shared with the project %s", name, c.project))
	}
}

// alias accepts what complete has made of one.
func (c *check) alias(at, name string) {
	dot := strings.LastIndexByte(name, '.')
	isInStack := dot > 0 && c.isReserved(name[dot+1:])
	if !strings.HasSuffix(name, "."+c.project) && !isInStack {
		c.refuse(at, "%s is a name in the whole cluster", name)
	} else if c.foreign().aliases[name] {
		c.refuse(at, "%s is taken; choose another one", name)
	}
}

// forwarder refuses a server in the cluster, since the node asks it, which is in all networks.
func (c *check) forwarder(at, server string) {
	cluster, ok := c.objects[key(v1.ClusterKind, v1.ClusterName)].(*v1.Cluster)
	address, err := netip.ParseAddr(server)
	if !ok || err != nil { // which admission reports
		return
	}
	for _, text := range []string{cluster.Spec.TaskNetwork, cluster.Spec.ServiceNetwork} {
		if network, err := netip.ParsePrefix(text); err == nil && network.Contains(address.Unmap()) {
			c.refuse(at, "%s is in the cluster; write it in nameservers, which the task asks itself", server)
		}
	}
}

func (c *check) ruleHost(at string, r *v1.IngressRule) { c.host(at+".host", r.Host) }

func (c *check) host(at, host string) {
	host = strings.ToLower(host)
	_, parent, _ := strings.Cut(host, ".")
	taken := c.foreign().hosts
	isPage := func(x *v1.Ingress) bool { return strings.EqualFold(x.Spec.UIHost(), host) }
	switch {
	case host == "":
		c.require(at, "hosts", "*", "is required, since a rule without one gets the requests for any host")
	case strings.HasPrefix(host, "*"):
		c.require(at, "hosts", host, host+" is a wildcard")
	case slices.ContainsFunc(all[*v1.Ingress](c.Index), isPage): // which shares its host with nobody
		c.refuse(at, "%s is taken; choose another one", host)
	case taken[host] || taken["*."+parent] || taken[""]:
		c.require(at, "hosts", host, host+" is taken")
	}
}

// namespace is for the service whose network, processes or shared memory a task joins, and so controls.
func (c *check) namespace(at, name string) {
	k := key(v1.ServiceKind, name)
	owner := c.next.objects[k]
	switch {
	case !c.isOwn(k):
		c.require(at, "namespaces", name, fmt.Sprintf("the project %s has no service %s", c.project, name))
	case owner == nil, c.isNested:
	case owner.Meta().Annotations[v1.AnnotationLimited] == "":
		c.require(at, "namespaces", name, fmt.Sprintf("service/%s was written by an unlimited user; restart it first", name))
	default:
		nested := &check{survey: c.survey, next: c.next, key: k, template: v1.TemplateOf(owner), isNested: true}
		nested.walk("spec", reflect.ValueOf(owner.SpecOf()))
		c.problems = append(c.problems, nested.problems...)
	}
}

func (c *check) debug(at string, target *v1.DebugTarget) {
	t := c.tasks(target.Task)
	if t == nil || c.Of(t) != c.project {
		c.refuse(at, "names no task of the project %s", c.project)
	} else if err := c.enter(t); err != nil {
		c.problems = append(c.problems, err)
	}
}

func (c *check) priority(at string, priority int) {
	if priority > 0 {
		c.allow(at, v1.GrantPriority)
	}
}

func (c *check) eviction(at string, policy v1.EvictionPolicy) {
	if policy == v1.EvictionNever {
		c.allow(at, v1.GrantPriority)
	}
}

func (c *check) cpuShares(at string, shares int64) {
	if oneCore := int64(1024); shares > oneCore {
		c.allow(at, v1.GrantPriority)
	}
}

func (c *check) ulimits(at string, limits v1.Ulimits) {
	for _, name := range []string{"nice", "rtprio"} {
		if limits[name] != (v1.Ulimit{}) {
			c.allow(at+"."+name, v1.GrantPriority)
		}
	}
}

// plainCapabilities are Docker's default ones, but for NET_RAW.
const plainCapabilities = "AUDIT_WRITE CHOWN DAC_OVERRIDE FOWNER FSETID KILL MKNOD NET_BIND_SERVICE SETFCAP SETGID SETPCAP SETUID SYS_CHROOT"

func (c *check) capability(at, name string) {
	name = strings.TrimPrefix(name, "CAP_")
	if !hasWord(plainCapabilities, name) && !matches(c.grant("allow"), string(v1.AllowPrivileged)) {
		c.require(at, "capabilities", name, name+" reaches beyond the project "+c.project)
	}
}

// rawSockets is for what complete has not seen, like the task of an earlier revision.
func (c *check) rawSockets(at string, t *v1.TaskTemplate) {
	for _, caps := range capabilitiesOf(t) {
		if getsRawSockets(*caps) {
			c.capability(at+".capabilities", rawSockets)
		}
	}
}

func (c *check) hostMount(at string, m *v1.Mount) {
	isClock := m.ReadOnly && (m.HostPath == "/etc/localtime" || m.HostPath == "/etc/timezone")
	if m.HostPath != "" && !isClock {
		c.hostPath(at+".hostPath", m.HostPath)
	}
}

func (c *check) hostPath(at, name string) {
	name = path.Clean(name)
	contains := func(dir string) bool {
		return strings.HasPrefix(name+"/", strings.TrimSuffix(path.Clean(dir), "/")+"/")
	}
	if !slices.ContainsFunc(c.grant("hostPaths"), contains) {
		c.add(&Refusal{At: at, Problem: name + " belongs to the machine", Grant: "hostPaths", Value: name})
	}
}

// mountOptions refuses those that lead to another server or directory than the granted source.
func (c *check) mountOptions(at, options string) {
	for option := range strings.SplitSeq(options, ",") {
		name, _, _ := strings.Cut(strings.ToLower(strings.TrimSpace(option)), "=")
		if hasWord("addr ip mountaddr mounthost source unc target path prefixpath", name) {
			c.require(at, "shares", "*", name+" can lead away from the source")
		}
	}
}

func (c *check) ownVolume(at, name string) {
	if !c.isOwn(key(v1.VolumeKind, name)) {
		c.refuse(at, "the project %s has no volume %s", c.project, name)
	}
}

// keptData is for the data of a deleted volume, like shop-db-17.
func (c *check) keptData(at, id string) {
	if volume := keptVolume(id); !c.isOwn(key(v1.VolumeKind, volume)) {
		c.refuse(at, "%s is no data of the project %s", id, c.project)
	}
}

// keptVolume also knows what a restore has staged, like restore.shop-db-17.
func keptVolume(id string) string {
	return strings.TrimPrefix(id[:max(strings.LastIndexByte(id, '-'), 0)], "restore.")
}
