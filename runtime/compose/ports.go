package compose

import (
	"cmp"
	"net/netip"
	"slices"
	"strconv"
	"strings"

	"github.com/compose-spec/compose-go/v2/types"

	v1 "warren.io/warren/apis/v1"
)

// ports converts published ports. Within a project all ports are reachable, regardless of expose, so names resolve to the tasks
// directly.
func (c *serviceConverter) ports() {
	for _, p := range c.in.Ports {
		if !slices.Contains([]string{"", "tcp", "udp"}, strings.ToLower(p.Protocol)) {
			c.refuse(at("services", c.in.Name, "ports", strconv.Itoa(int(p.Target))), "%s cannot be published; tcp and udp can", p.Protocol)
			continue
		}
		c.publish(p)
	}
	if len(c.spec.Ports) > 0 {
		c.spec.VIP = v1.VIPNone
	}
}

func protocolOf(text string) v1.Protocol {
	if strings.EqualFold(text, "udp") {
		return v1.UDP
	}
	return ""
}

func taken(all []v1.ServicePort, p v1.ServicePort) bool {
	return slices.ContainsFunc(all, func(q v1.ServicePort) bool { return q.Port == p.Port && q.Protocol == p.Protocol })
}

// publish opens a port on the nodes. It rejects ports for a single address, since they would be open at all addresses.
func (c *serviceConverter) publish(p types.ServicePortConfig) {
	out := v1.ServicePort{Port: int(p.Target), Protocol: protocolOf(p.Protocol)}
	first, _, _ := strings.Cut(p.Published, "-")
	host, _ := strconv.Atoi(first)
	here := at("services", c.in.Name, "ports", strconv.Itoa(int(p.Target)))
	address, err := netip.ParseAddr(p.HostIP)
	open := err != nil || address.IsUnspecified()
	switch {
	case host == 0:
		c.warn(here, "names no port of the machines, so it is reached from tasks only; write one before it, like 8080:%d", p.Target)
	case !open && address.IsLoopback():
		c.warn(here, "is for programs of one machine, and not opened; there it is reached by warrenctl port-forward service/%s %d:%d", c.name(c.in.Name), host, p.Target)
	case !open:
		c.refuse(here, "%s cannot be left out: ports are open at all addresses of each node; if that is right, write %d:%d", p.HostIP, host, p.Target)
	default:
		if out.Publish = v1.PublishCluster; p.Mode == "host" {
			out.Publish = v1.PublishHost
		}
		if slices.ContainsFunc(c.spec.Ports, func(q v1.ServicePort) bool {
			return q.Publish != "" && cmp.Or(q.HostPort, q.Port) == host && q.Protocol == out.Protocol
		}) {
			return // the same port for IPv6
		}
		if taken(c.spec.Ports, out) { // a port of the task at several host ports
			out.Port, out.TargetPort = host, out.Port
			for taken(c.spec.Ports, out) {
				out.Port++
			}
		}
		if host != out.Port {
			out.HostPort = host
		}
	}
	if !taken(c.spec.Ports, out) {
		c.spec.Ports = append(c.spec.Ports, out)
	}
}
