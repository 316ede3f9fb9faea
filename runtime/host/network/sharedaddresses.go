package network

import (
	"net"
	"slices"

	"warren.io/warren/runtime/host/network/netif"
	"warren.io/warren/runtime/host/network/nftables"
)

// sharedAddresses returns the addresses that do not belong to a single card.
func (m *machine) sharedAddresses() (all []nftables.SharedAddress) {
	var bareCards []string
	for index, l := range m.links {
		if m.isBareCard(index) {
			bareCards = append(bareCards, l.Attrs().Name)
		}
	}
	slices.Sort(bareCards)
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
			if netif.Prefix(b.IPNet).Masked() != own.Masked() {
				continue
			}
			card := m.links[b.LinkIndex].Attrs().Name
			if b.LinkIndex != a.LinkIndex {
				all = append(all, nftables.SharedAddress{Address: own.Addr(), Link: card})
			}
			// Only the client's address tells to which network a card without an address leads.
			for _, bare := range bareCards {
				shared := nftables.SharedAddress{Address: own.Addr(), Link: bare, WayBack: card}
				if !slices.Contains(all, shared) {
					all = append(all, shared)
				}
			}
		}
	}
	return all
}
