package loadbalancer

import (
	"errors"
	"net"
	"net/netip"
	"syscall"

	"github.com/google/nftables"
	"github.com/google/nftables/expr"
	"golang.org/x/sys/unix"

	"warren.io/warren/runtime/host"
	"warren.io/warren/runtime/host/network/nftables/nft"
)

// The proxy's connections would come from the bridge's address, which servers trust because it is in their subnet. So
// the proxy tags them, and the rules give them the source that clients have whom another node forwards.

// dialerFor returns what connects to tasks for a client. The machine's own programs are not tagged at ::1, since they
// have the bridge's address at 127.0.0.1, too.
func dialerFor(client netip.Addr) *net.Dialer {
	if client.IsLoopback() {
		return &net.Dialer{Timeout: dialTimeout}
	}
	return &net.Dialer{Timeout: dialTimeout, Control: func(_, _ string, socket syscall.RawConn) error {
		var refused error
		err := socket.Control(func(fd uintptr) {
			refused = unix.SetsockoptInt(int(fd), unix.SOL_SOCKET, unix.SO_PRIORITY, int(nft.ForIPv6Client))
		})
		return errors.Join(err, refused)
	}}
}

// beforeIsolation is ahead of the rule that gives the node's own connections the address of its bridge.
var beforeIsolation = nftables.ChainPriorityRef(*nftables.ChainPriorityNATSource - 15)

// ipv6ClientRules set the source. In a tunnel it has to be the node's address, which the task's node replaces if needed.
func (p networkConfig) ipv6ClientRules() [][]expr.Any {
	source := host.ForwardedSource()
	if p.Tasks.Contains(source) || p.Services.Contains(source) {
		source = netip.AddrFrom4([4]byte{192, 0, 0, 8}) // reserved for senders without an address
	}
	tagged := nft.ForIPv6Client.Match(equal)
	return [][]expr.Any{
		join(tagged, nft.InNetwork(toAddress, p.Subnet, equal), nft.SetSource(source)),
		join(tagged, nft.InNetwork(toAddress, p.Tasks, equal), masquerade()),
	}
}
