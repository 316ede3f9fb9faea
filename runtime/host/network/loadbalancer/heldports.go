package loadbalancer

import (
	"cmp"
	"fmt"
	"maps"
	"slices"
	"strings"

	"golang.org/x/sys/unix"

	"warren.io/warren/apis/meta"
	v1 "warren.io/warren/apis/v1"
	"warren.io/warren/runtime/host/machine/proc"
)

// heldPort is the first port of a service that another program has. One stands for all, since they may be thousands.
type heldPort struct {
	port     uint16
	protocol byte
	onlyIPv6 bool
	isOff    bool // nobody has it, but the node does not publish on IPv6
}

func (p heldPort) before(q heldPort) bool {
	if p.onlyIPv6 != q.onlyIPv6 {
		return q.onlyIPv6
	}
	return cmp.Or(cmp.Compare(p.port, q.port), cmp.Compare(p.protocol, q.protocol)) < 0
}

// updateHeld finds the services that are kept from a port. The caller holds mu.
func (b *Balancer) updateHeld() {
	held := map[string]heldPort{}
	add := func(f frontend, onlyIPv6 bool) {
		claims := b.claims.claims[f]
		if own := b.onlyIPv6.claims[f]; onlyIPv6 && len(own) > 0 {
			claims = own
		}
		if len(claims) == 0 || slices.ContainsFunc(claims[0].pool.backends, f.isBoundBy) {
			return
		}
		service, p := claims[0].service, heldPort{f.port, f.protocol, onlyIPv6, onlyIPv6 && b.ipv6 == nil}
		if first, ok := held[service]; !ok || p.before(first) {
			held[service] = p
		}
	}
	for f := range b.occupied {
		add(f, false)
	}
	if b.ipv6 == nil {
		for f := range b.onlyIPv6.claims {
			add(f, true)
		}
	} else {
		for f, inUse := range b.ipv6.failed {
			if inUse {
				add(f, true)
			}
		}
	}
	changed := b.held == nil || !maps.Equal(b.held, held)
	if b.held = held; changed && b.OnHeldPorts != nil {
		b.OnHeldPorts()
	}
}

// HeldPorts returns a blockage for each service that does not get a published port, and false until the services are
// known. A program that comes after the service takes nothing from it: the rules see connections first.
func (b *Balancer) HeldPorts() (all []v1.Blockage, known bool) {
	b.mu.Lock()
	held := b.held
	b.mu.Unlock()
	services := meta.SortedKeys(held)
	for _, service := range services[:min(len(services), maxPortEvents)] {
		p, protocol, family := held[service], "tcp", ""
		if p.protocol == unix.IPPROTO_UDP {
			protocol = "udp"
		}
		if p.isOff {
			all = append(all, v1.Blockage{Traffic: v1.TrafficPort, Service: service,
				Message: fmt.Sprintf("ipv6-publish is off, so %s port %d of service %s, which is only for IPv6, is closed",
					strings.ToUpper(protocol), p.port, service),
				Remedy: "warrenctl help networking   # turn on ipv6-publish, or publish the port without [::]"})
			continue
		}
		if p.onlyIPv6 {
			family = " on IPv6"
		}
		all = append(all, v1.Blockage{Traffic: v1.TrafficPort, Service: service,
			Message: fmt.Sprintf("%s holds %s port %d%s, so connections to it do not reach service %s",
				proc.DescribeListeners(protocol, int(p.port)), strings.ToUpper(protocol), p.port, family, service),
			Remedy: fmt.Sprintf("ss -lnp --%s sport = :%d   # stop that program, or publish another port", protocol, p.port)})
	}
	return all, held != nil
}
