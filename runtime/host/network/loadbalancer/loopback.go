package loadbalancer

import (
	"errors"
	"net/netip"

	"github.com/google/nftables"
	"github.com/google/nftables/expr"
	"golang.org/x/sys/unix"

	"warren.io/warren/runtime/host/network/nftables/nft"
)

// localhostSet has the published ports that are open at no loopback address but 127.0.0.1.
var localhostSet = newSet("only-localhost", nftables.TypeInetProto, nftables.TypeInetService)

// spareLoopback leaves those addresses to the machine's programs.
func spareLoopback() []expr.Any {
	front, _ := published.load()
	return join(nft.InNetwork(toAddress, loopback, equal), nft.InNetwork(toAddress, localhost, notEqual),
		front, inSet(localhostSet), returnVerdict())
}

// markSharedPorts finds the published ports that a program has at a loopback address of its own. Port 53 always counts
// as one, since resolvers like that at 127.0.0.53 may start later.
func markSharedPorts(want map[frontend]pool) {
	for f, w := range want {
		if f.scope() != published {
			continue
		}
		// A bind to all addresses fails for a program at any of them.
		isAtOther := errors.Is(f.tryBind(netip.IPv4Unspecified()), unix.EADDRINUSE) && f.tryBind(localhost.Addr()) == nil
		w.onlyLocalhost = f.port == dnsPort || isAtOther
		want[f] = w
	}
}
