package dns

import "net/netip"

// lanAddress returns the address of a service on a LAN that it shares with the client, if one of them is exclusive.
// Programs listen at their own name, and pass the addresses of their peers on to devices.
func (t *table) lanAddress(s *service, from client) netip.Addr {
	if len(s.lan) == 0 || t.services[from.task().Service] == nil {
		return netip.Addr{}
	}
	for _, near := range t.services[from.task().Service].lan {
		subnet, _ := netip.ParsePrefix(near.Address) // the API has checked both
		for _, far := range s.lan {
			address, _ := netip.ParsePrefix(far.Address)
			isSameLAN := near.Parent == far.Parent && subnet.Masked() == address.Masked()
			if isSameLAN && (near.Exclusive || far.Exclusive) {
				return address.Addr()
			}
		}
	}
	return netip.Addr{}
}
