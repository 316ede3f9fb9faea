package loadbalancer

import (
	"net/netip"

	v1 "warren.io/warren/apis/v1"
)

const dnsPort = 53

// avoidNodeDNS returns the addresses at which tasks answer on a port. Those with the host's network have the address of
// their bridge, where port 53 is the node's own DNS server. They get another address of their machine.
func (b *Balancer) avoidNodeDNS(tasks [][4]byte, port int) [][4]byte {
	if port != dnsPort {
		return tasks
	}
	network, _ := b.Network()
	out := make([][4]byte, len(tasks))
	for i, task := range tasks {
		address := netip.AddrFrom4(task)
		subnet := netip.PrefixFrom(address, network.Subnet.Bits()).Masked()
		mesh := v1.MeshAddress(network.Tasks.String(), subnet.String())
		switch isBridge := address == subnet.Addr().Next(); {
		case isBridge && subnet == network.Subnet:
			address = localhost.Addr() // a single node has no address in the mesh
		case isBridge && mesh.IsValid():
			address = mesh
		}
		out[i] = address.As4()
	}
	return out
}
