package loadbalancer

import (
	"net/netip"
	"slices"

	"golang.org/x/sys/unix"

	v1 "warren.io/warren/apis/v1"
	"warren.io/warren/runtime/host"
)

// frontend is where connections arrive: at a virtual IP, at an address of this machine or, if address is zero, at any of those. Port 0 is
// for pings of a virtual IP, which this machine answers itself while there are tasks, and with anyProtocol for all ports that have no
// frontend of their own.
type frontend struct {
	address  [4]byte
	protocol byte
	port     uint16
}

// anyProtocol is the protocol of the frontend for all ports. It alone exists without backends, too.
const anyProtocol = 0

// backend is the address of a task. Port 0 leaves the port of a connection as it is.
type backend struct {
	address [4]byte
	port    uint16
}

// pool has the backends of a frontend.
type pool struct {
	sticky   bool // selected by the client's address
	direct   bool // the backends see the addresses of clients on this node, too
	backends []backend
	slots    []backend // see inherit; nil if they follow from the backends

	onlyLocalhost bool // see markSharedPorts
	published     bool // at an address of the machine
	bypasses      bool // the firewall
}

func (w pool) equal(o pool) bool {
	sameFlags := w.sticky == o.sticky && w.direct == o.direct && w.onlyLocalhost == o.onlyLocalhost && w.bypasses == o.bypasses
	return sameFlags && slices.Equal(w.backends, o.backends)
}

// maxBalancedRange is the longest range of ports whose connections are balanced. A longer one leads to a single task, since each port
// would take a table of slots, and protocols that use such ranges need all ports at the same task.
const maxBalancedRange = 64

// poolsOf returns the pools of all frontends of a service.
func (b *Balancer) poolsOf(s host.Service) map[frontend]pool {
	out, sticky := map[frontend]pool{}, s.Affinity == v1.AffinityClientIP
	add := func(f frontend, w pool, tasks [][4]byte, port int) {
		if _, taken := out[f]; !taken && len(tasks) > 0 {
			w.sticky, w.backends = sticky, backendsOf(tasks, port)
			out[f] = w
		}
	}
	ready := addressesOf(s.Backends, "")
	if vip, _ := netip.ParseAddr(s.Address); vip.Is4() {
		tasks := ready
		if len(tasks) == 0 {
			tasks = addressesOf(s.Unready, "")
		}
		if len(tasks) > 0 {
			out[frontend{vip.As4(), unix.IPPROTO_ICMP, 0}] = pool{backends: []backend{{address: vip.As4()}}}
		}
		if s.AllPortsAddress != "" {
			out[frontend{vip.As4(), anyProtocol, 0}] = pool{sticky: sticky, direct: len(s.Networks) > 0, backends: backendsOf(tasks, 0)}
		}
		for _, p := range s.Ports {
			add(frontend{vip.As4(), protocolOf(p.Protocol), uint16(p.Port)}, pool{}, b.avoidNodeDNS(tasks, p.TargetPort), p.TargetPort)
		}
	}
	published := v1.ServiceSpec{Ports: s.Ports}
	for _, n := range s.NodePorts {
		published.NodePorts = append(published.NodePorts, n.NodePort)
	}
	for _, n := range published.Published() {
		address, ok := b.hostAddress(n.HostIP)
		tasks := ready
		if n.Publish == v1.PublishHost {
			tasks = addressesOf(s.Backends, b.Node)
		}
		if n.Count > maxBalancedRange {
			tasks = tasks[:min(len(tasks), 1)]
		}
		for i := 0; ok && n.HostPort != 0 && i < n.Count; i++ {
			w := pool{published: true, bypasses: b.Bypass.Includes(&s.VIPSpec, n.Range().At(n.HostPort+i))}
			add(frontend{address, protocolOf(n.Protocol), uint16(n.HostPort + i)}, w, tasks, n.TargetPort+i)
		}
	}
	return out
}

// hostAddress parses the address of a published port, which is zero for all addresses. A virtual IP is none: that would take connections
// from another service.
func (b *Balancer) hostAddress(text string) (address [4]byte, ok bool) {
	if text == "" {
		return address, true
	}
	a, _ := netip.ParseAddr(text)
	if network, _ := b.Network(); !a.Is4() || network.Services.Contains(a) {
		return address, false
	}
	return a.As4(), true
}

// addressesOf returns the addresses of the tasks on a node, or on all if node is "".
func addressesOf(tasks []v1.Backend, node string) (out [][4]byte) {
	for _, t := range tasks {
		if a, _ := netip.ParseAddr(t.Address); a.Is4() && (node == "" || t.Node == node) {
			out = append(out, a.As4())
		}
	}
	return out
}

func protocolOf(p v1.Protocol) byte {
	if p == v1.UDP {
		return unix.IPPROTO_UDP
	}
	return unix.IPPROTO_TCP
}

func backendsOf(tasks [][4]byte, port int) []backend {
	out := make([]backend, len(tasks))
	for i, a := range tasks {
		out[i] = backend{a, uint16(port)}
	}
	return out
}
