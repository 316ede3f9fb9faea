package nft

import "net/netip"

// MulticastDestinations address several machines on any link: the multicast groups, and the limited broadcast.
var MulticastDestinations = []netip.Prefix{
	netip.MustParsePrefix("224.0.0.0/4"), netip.MustParsePrefix("255.255.255.255/32"),
}
