package network

import (
	"net"

	"warren.io/warren/runtime/host/netif"
	"warren.io/warren/runtime/host/nftables"
)

// sharedAddresses returns the addresses that do not belong to a single card.
func (m *machine) sharedAddresses() (all []nftables.SharedAddress) {
	for _, a := range m.addresses {
		own, link := netif.Prefix(a.IPNet), m.links[a.LinkIndex]
		if !own.Addr().IsGlobalUnicast() {
			continue
		}
		isOnNoCard := link.Attrs().Flags&net.FlagLoopback != 0 || link.Type() == "dummy"
		if isOnNoCard {
			all = append(all, nftables.SharedAddress{Address: own.Addr()})
			continue
		}
		// Two cards in one network, such as cable and Wi-Fi, both answer ARP for both addresses.
		for _, b := range m.addresses {
			if b.LinkIndex != a.LinkIndex && netif.Prefix(b.IPNet).Masked() == own.Masked() {
				all = append(all, nftables.SharedAddress{Address: own.Addr(), Link: m.links[b.LinkIndex].Attrs().Name})
			}
		}
	}
	return all
}
