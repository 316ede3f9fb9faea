//go:build e2e

package network

import (
	"os"
	"strings"
	"testing"

	"github.com/vishvananda/netlink"

	"warren.io/warren/runtime/host/network/netif"
)

// TestAttachCausesNoRepairs checks that the node does not take a new task for a change of the machine's network.
func TestAttachCausesNoRepairs(t *testing.T) {
	isolated(t, func(t *testing.T) {
		n := newNetwork(t, runDir(t))
		calls := make(chan struct{}, 100)
		go func() { _ = netif.WatchRemovals(t.Context(), func() { calls <- struct{}{} }) }()
		<-calls
		for id := range strings.FieldsSeq("a b c d") {
			mustAttach(t, n, id)
		}
		if err := os.WriteFile("/proc/sys/net/ipv4/conf/"+Bridge+"/forwarding", []byte("0"), 0); err != nil {
			t.Fatal(err)
		}
		<-calls
		if len(calls) > 0 {
			t.Errorf("%d repairs for new tasks, want none", len(calls))
		}
		link, err := netlink.LinkByName(n.linkName("a"))
		if err != nil {
			t.Fatal(err)
		}
		if addresses, err := netlink.AddrList(link, netlink.FAMILY_ALL); err != nil || len(addresses) > 0 {
			t.Errorf("addresses of the bridge's port = %v, %v; want none", addresses, err)
		}
	})
}
