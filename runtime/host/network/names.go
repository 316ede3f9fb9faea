package network

import (
	"crypto/sha256"
	"encoding/base32"
	"fmt"
	"net"
	"net/netip"
	"strings"

	"github.com/vishvananda/netlink"

	"warren.io/warren/runtime/host/network/nftables/nft"
)

// Bridge is the name of the bridge that connects the tasks of a node.
const Bridge = "warren0"

const (
	linkPrefix = nft.TaskLinkPrefix
	taskLink   = "eth0" // the other end, in the task's namespace
	maxID      = 200    // the longest id; the alias of a link has at most 255 bytes
)

var lowerBase32 = base32.NewEncoding("abcdefghijklmnopqrstuvwxyz234567").WithPadding(base32.NoPadding)

// linkName returns the name of the node's end of the veth of id. Link names have at most 15 characters; ids may be much longer.
func linkName(instance, id string) string {
	sum := sha256.Sum256([]byte(instance + "/" + id))
	return linkPrefix + lowerBase32.EncodeToString(sum[:])[:13]
}

// linkAlias returns the alias of a link, by which the id can be found from the link alone.
func linkAlias(instance, id string) string { return "warren/" + instance + "/" + id }

// parseAlias is the inverse of linkAlias. It returns false for any other alias.
func parseAlias(alias string) (instance, id string, ok bool) {
	rest, ok := strings.CutPrefix(alias, "warren/")
	if !ok {
		return "", "", false
	}
	return strings.Cut(rest, "/")
}

// isOurs reports whether l is the node's end of a task's veth, of this node or another one.
func isOurs(l netlink.Link) bool {
	return l.Type() == "veth" && strings.HasPrefix(l.Attrs().Name, linkPrefix) && len(l.Attrs().Name) == len(linkPrefix)+13
}

// checkID returns an error if an id cannot be the name of a file in the netns directory.
func checkID(id string) error {
	if id == "" || len(id) > maxID || strings.HasPrefix(id, ".") || strings.ContainsAny(id, "/\x00") {
		return fmt.Errorf("attachment id %q: must have 1 to %d characters, no slash and no leading dot", id, maxID)
	}
	return nil
}

// taskMAC derives the MAC from the address alone, so that no neighbour has a stale MAC in its cache when an address is reused.
func taskMAC(a netip.Addr) net.HardwareAddr {
	ip := a.As4()
	return net.HardwareAddr{0x02, 0x57, ip[0], ip[1], ip[2], ip[3]}
}

// bridgeMAC returns a fixed MAC for the bridge. Without one, a bridge changes its MAC whenever a task starts or stops.
func bridgeMAC(instance string) net.HardwareAddr {
	sum := sha256.Sum256([]byte("bridge/" + instance))
	return net.HardwareAddr{0x02, 0x58, sum[0], sum[1], sum[2], sum[3]}
}
