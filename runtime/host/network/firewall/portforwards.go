package firewall

import (
	"fmt"
	"net/netip"
	"slices"

	"golang.org/x/sys/unix"

	"warren.io/warren/apis/meta"
	v1 "warren.io/warren/apis/v1"
)

// maxForwarded limits the blockages, since one rule may take the ports of all services.
const maxForwarded = 64

// portForwards finds the published ports that the machine's own NAT rules redirect before Warren sees them.
type portForwards struct {
	filters []*filter
	uplinks map[string][]netip.Addr
}

// blockages returns one for each service that loses a port.
func (f portForwards) blockages(published map[string][]v1.NodePort) (out []v1.Blockage) {
	f.filters = slices.DeleteFunc(slices.Clone(f.filters), func(chain *filter) bool { return chain.hook != prerouting })
	for _, service := range meta.SortedKeys(published) {
		for _, port := range published[service] {
			chain, p := f.find(port)
			if chain == nil {
				continue
			}
			out = append(out, v1.Blockage{Traffic: v1.TrafficPort, Service: service,
				Message: fmt.Sprintf("%s forwards %s port %d of %s elsewhere, so connections to it do not reach service %s",
					chain, port.Protocol, p.port, p.to, service),
				Remedy: chain.listNAT() + "   # delete that port forward, or publish another port"})
			break
		}
	}
	return out[:min(len(out), maxForwarded)]
}

// find returns a packet to a published port and the chain that redirects it, or a nil chain.
func (f portForwards) find(port v1.NodePort) (*filter, packet) {
	for _, p := range f.arrivals(port) {
		for _, chain := range f.filters {
			for p.port = port.HostPort; p.port < port.HostPort+port.Count; p.port++ {
				if chain.dropsAt(&p) >= 0 {
					return chain, p
				}
			}
		}
	}
	return nil, packet{}
}

// arrivals returns a packet to each address at which other machines reach a published port.
func (f portForwards) arrivals(port v1.NodePort) (all []packet) {
	protocol := byte(unix.IPPROTO_TCP)
	if port.Protocol == v1.UDP {
		protocol = unix.IPPROTO_UDP
	}
	for _, link := range meta.SortedKeys(f.uplinks) {
		for _, address := range f.uplinks[link] {
			isOpen := port.HostIP == "" || port.HostIP == address.String()
			if isOpen && address.Is4() {
				all = append(all, packet{hook: prerouting, in: link, to: address, protocol: protocol})
			}
		}
	}
	return all
}

// listNAT returns a command that shows the rules of a NAT chain.
func (f *filter) listNAT() string {
	if f.program == plainIptables || f.program == legacyIptables {
		return string(f.program) + " -t nat -S"
	}
	return "nft list ruleset"
}
