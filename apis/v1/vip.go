package v1

import (
	"cmp"
	"fmt"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"sync"
	"time"

	"warren.io/warren/apis/meta"
)

// VIP says how a service is reached. Each Service has a VIP of the same name. Every node has all of them, for its load balancer and
// its DNS server.
type VIP = meta.Resource[VIPSpec, VIPStatus]

// VIPSpec is written by the vip controller.
type VIPSpec struct {
	// Address is the virtual IP, the same for the life of the service. Empty if the service has no ports or wants none.
	Address string `json:"address,omitempty"`
	// Ports, Affinity and Networks are those of the service.
	Ports    []ServicePort `json:"ports,omitempty"`
	Affinity Affinity      `json:"affinity,omitempty"`
	Networks []string      `json:"networks,omitempty"`
	// Aliases are more names of the service.
	Aliases []string `json:"aliases,omitempty"`
	// Backends are the ready tasks, sorted by name.
	Backends []Backend `json:"backends,omitempty"`
	// Others are the addresses of tasks that get no new connections. They are only listed if the service names networks, since
	// they are part of those, too.
	Others []string `json:"others,omitempty"`
	// AllPortsAddress is the virtual IP of a service with the annotation network.warren.io/all-ports. It is the same as address if that
	// is set.
	AllPortsAddress string `json:"allPortsAddress,omitempty"`
	// Unready are the tasks that get the connections to allPortsAddress because none is ready.
	Unready []Backend `json:"unready,omitempty"`
	// Peers are the tasks of a service with publishUnready, ready or not. Names resolve to them instead of the backends.
	Peers []Backend `json:"peers,omitempty"`
	// NodePorts are those of the service, with their numbers.
	NodePorts []OpenPort `json:"nodePorts,omitempty"`
	// TaskAliases are those of the service.
	TaskAliases []string `json:"taskAliases,omitempty"`
	// HostnamePrefix is the hostname of a service with hostnameOrdinal: with db, the task in slot 1 is called db-0.
	HostnamePrefix string `json:"hostnamePrefix,omitempty"`
	// SourceNAT says which connections between tasks come from an allPortsAddress.
	SourceNAT *SourceNAT `json:"sourceNAT,omitempty"`
	// DefaultPort was the only TCP port of the service before it got others. Rules of Ingresses that name no port keep it.
	DefaultPort int `json:"defaultPort,omitempty"`
	// LAN has the addresses of the service on local networks.
	LAN []LANInterface `json:"lan,omitempty"`
	// Firewall is set if other machines could reach a port of the service, once all managers know it. Until then all ports
	// count as earlier ones. Since 0.2.7.
	Firewall *VIPFirewall `json:"firewall,omitempty"`
	// Turn grows with every change of any VIP: a node that has applied one change has applied all earlier ones.
	Turn int64 `json:"turn,omitempty"`
}

// SourceNAT gives a connection the virtual IP of the client's service as its source, if both ends ask for that.
type SourceNAT struct {
	// Outgoing asks for it where a task of this service is the client.
	Outgoing bool `json:"outgoing,omitempty"`
	// Incoming asks for it where a task of this service is the server.
	Incoming bool `json:"incoming,omitempty"`
}

// Backend is a task that gets connections.
type Backend struct {
	// Task is its name, Slot the number of the replica, 0 for a global service.
	Task string `json:"task"`
	Slot int    `json:"slot,omitempty"`
	// Node is where the task runs, Address where it listens.
	Node    string `json:"node"`
	Address string `json:"address"`
}

// MaxBackends limits the tasks of a service that get connections through its virtual IP.
const MaxBackends = 1000

// ConnectionDraining reports whether a task that is being deleted may still get connections through a VIP, which may be nil. Its agent
// keeps it running until it is released.
func ConnectionDraining(t *Task, v *VIP) bool {
	return !t.Metadata.Deleted.IsZero() && t.Status.Ready && v != nil &&
		(len(v.Spec.Ports)+len(v.Spec.NodePorts) > 0 || v.Spec.AllPortsAddress != "")
}

// VIPStatus is empty: nodes report how far they are by heartbeats.
type VIPStatus struct{}

// Kind implements meta.Spec.
func (*VIPSpec) Kind() string { return "VIP" }

// Default implements meta.Spec.
func (*VIPSpec) Default() {}

// Validate implements meta.Spec.
func (*VIPSpec) Validate(*meta.Problems, string) {}

// ServicePort is a port of a service.
type ServicePort struct {
	// Port is the port at the service's virtual IP, 1 to 65535.
	Port int `json:"port" project:"confined"`
	// TargetPort is the port on which the tasks listen. Default: the same as port.
	TargetPort int `json:"targetPort,omitempty" project:"confined"`
	// Protocol is TCP or UDP. Default TCP.
	Protocol Protocol `json:"protocol,omitempty" project:"confined"`
	// Publish also opens a port on nodes. Host opens it on each node that runs a task and forwards to that task. Cluster opens it on every node
	// and forwards to any task. Default: none.
	Publish PublishMode `json:"publish,omitempty" project:"confined"`
	// HostPort is the port on the nodes. Default: the same as port.
	HostPort int `json:"hostPort,omitempty" project:"confined"`
}

// Protocol is TCP or UDP.
type Protocol string

// The values of Protocol.
const (
	TCP Protocol = "TCP"
	UDP Protocol = "UDP"
)

// PublishMode says on which nodes a port is open.
type PublishMode string

// The values of PublishMode.
const (
	PublishHost    PublishMode = "Host"    // on the nodes that run tasks of the service, one task for each node
	PublishCluster PublishMode = "Cluster" // on every node
)

// VIPMode says whether a service has a virtual IP.
type VIPMode string

// The values of VIPMode.
const (
	VIPAuto VIPMode = "Auto" // one for the life of the service, if it has ports
	VIPNone VIPMode = "None" // none: its name resolves to the tasks
)

// Affinity says which tasks get the connections of a client.
type Affinity string

// The values of Affinity.
const (
	AffinityNone     Affinity = "None"     // any task
	AffinityClientIP Affinity = "ClientIP" // the same task while it is ready
)

// MaxAliases limits the aliases of a service.
const MaxAliases = 16

// aliasForm also allows '_', which names of containers in Compose files often have.
var aliasForm = sync.OnceValue(func() *regexp.Regexp { return regexp.MustCompile(`^[a-z0-9]([a-z0-9._-]*[a-z0-9])?$`) })

// IsAlias reports whether a text may be an alias of a service.
func IsAlias(text string) bool {
	return len(text) <= 63 && aliasForm().MatchString(text) && !strings.Contains(text, "..")
}

func validateAliases(p *meta.Problems, at string, all []string) {
	if len(all) > MaxAliases {
		p.Add(at, "%d aliases; a service has at most %d", len(all), MaxAliases)
	}
	for i, a := range all {
		here := fmt.Sprintf("%s[%d]", at, i)
		switch {
		case !IsAlias(a):
			p.Add(here, "%q is not a valid alias; use up to 63 lower-case letters, digits, '-', '_' and '.', and begin and end with a letter or digit", a)
		case slices.Contains(all[:i], a):
			p.Add(here, "%q is listed twice", a)
		}
	}
}

// MaxPorts limits the ports of a service.
const MaxPorts = 64

func (p *ServicePort) setDefaults() {
	if p.TargetPort == 0 {
		p.TargetPort = p.Port
	}
	if p.Protocol == "" {
		p.Protocol = TCP
	}
	if p.Publish != "" && p.HostPort == 0 {
		p.HostPort = p.Port
	}
}

func (p *ServicePort) validate(all *meta.Problems, at string) {
	checkPort(all, at+".port", p.Port)
	checkPort(all, at+".targetPort", p.TargetPort)
	protocols, modes := []string{string(TCP), string(UDP)}, []string{string(PublishHost), string(PublishCluster)}
	if !slices.Contains(protocols, string(p.Protocol)) {
		all.Add(at+".protocol", "%s", notAllowed(string(p.Protocol), protocols))
	}
	switch {
	case p.Publish == "" && p.HostPort != 0:
		all.Add(at+".hostPort", "has no effect without publish; write publish: Host or Cluster, too")
	case p.Publish == "":
	case !slices.Contains(modes, string(p.Publish)):
		all.Add(at+".publish", "%s", notAllowed(string(p.Publish), modes))
	default:
		checkPort(all, at+".hostPort", p.HostPort)
	}
}

func checkPort(all *meta.Problems, at string, n int) {
	if n < 1 || n > 65535 {
		all.Add(at, "%d is not a valid port; 1 to 65535 are allowed", n)
	}
}

// validatePorts checks ports, and that they are unique.
func validatePorts(all *meta.Problems, at string, ports []ServicePort) {
	if len(ports) > MaxPorts {
		all.Add(at, "has %d ports; at most %d are allowed", len(ports), MaxPorts)
	}
	for i := range ports {
		p, at := &ports[i], at+index(i)
		p.validate(all, at)
		same := func(q ServicePort) bool { return q.Port == p.Port && q.Protocol == p.Protocol }
		open := func(q ServicePort) bool {
			return q.Publish != "" && q.HostPort == p.HostPort && q.Protocol == p.Protocol
		}
		if slices.ContainsFunc(ports[:i], same) {
			all.Add(at+".port", "%s port %d is listed twice", p.Protocol, p.Port)
		}
		if p.Publish != "" && slices.ContainsFunc(ports[:i], open) {
			all.Add(at+".hostPort", "%s port %d is published twice", p.Protocol, p.HostPort)
		}
	}
}

// serviceClaims returns the LAN addresses of a service, and the ports that it claims on all nodes. Several services may
// publish the same port in mode Host; the scheduler puts their tasks on different nodes.
func serviceClaims(o meta.Object) []meta.Claim {
	out := o.(*Service).Spec.lanClaims()
	for i, p := range o.(*Service).Spec.Ports {
		if p.Publish != "" {
			out = append(out, meta.Claim{At: fmt.Sprintf("spec.ports[%d].hostPort", i), What: fmt.Sprintf("%s port %d of the nodes", p.Protocol, p.HostPort),
				Shared: p.Publish == PublishHost})
		}
	}
	for i, n := range o.(*Service).Spec.NodePorts {
		out = n.appendClaims(out, "spec.nodePorts"+index(i)+".hostPort")
	}
	return out
}

// FormatPorts formats ports for tables: 80,443:8443,53/UDP.
func FormatPorts(ports []ServicePort) string {
	words := make([]string, len(ports))
	for i, p := range ports {
		words[i] = strconv.Itoa(p.Port)
		if p.TargetPort != p.Port {
			words[i] += ":" + strconv.Itoa(p.TargetPort)
		}
		if p.Protocol != TCP {
			words[i] += "/" + string(p.Protocol)
		}
	}
	return strings.Join(words, ",")
}

// formatPorts formats ports and nodePorts for tables: 80,30412->80.
func (v *VIPSpec) formatPorts() string {
	nodePorts := make([]NodePort, len(v.NodePorts))
	for i, open := range v.NodePorts {
		nodePorts[i] = open.NodePort
	}
	return portsCell(v.Ports, nodePorts)
}

// portsCell lists the ports of a service, then the ports on nodes that do not follow from them: 8080,8082->8080.
func portsCell(ports []ServicePort, nodePorts []NodePort) string {
	var renumbered []NodePort
	for _, p := range ports {
		if p.Publish != "" && p.HostPort != p.Port {
			renumbered = append(renumbered, p.nodePort())
		}
	}
	text := FormatPorts(ports)
	for _, n := range append(renumbered, nodePorts...) {
		text += "," + n.String() + "->" + FormatPortRange(n.TargetPort, n.Count)
	}
	return cmp.Or(strings.TrimPrefix(text, ","), "-")
}

func vipIndex(o meta.Object) []meta.IndexEntry {
	v := o.(*VIP)
	out, seen := []meta.IndexEntry{{Index: ByAddress, Value: v.Spec.VirtualIP()}}, map[string]bool{}
	for _, n := range v.Spec.NodePorts {
		if n.Chosen {
			out = n.appendIndex(out)
		}
	}
	for _, b := range v.Spec.Backends {
		if !seen[b.Node] {
			seen[b.Node] = true
			out = append(out, meta.IndexEntry{Index: ByNode, Value: b.Node})
		}
	}
	return out
}

var vipColumns = []meta.Column{
	column("ADDRESS", func(v *VIP, _ time.Time) string { return cmp.Or(v.Spec.VirtualIP(), "-") }),
	column("PORTS", func(v *VIP, _ time.Time) string { return v.Spec.formatPorts() }),
	column("BACKENDS", func(v *VIP, _ time.Time) string { return fmt.Sprint(len(v.Spec.Backends)) }),
	column("AGE", func(v *VIP, now time.Time) string { return Age(v.Metadata.Created, now) }),
}
