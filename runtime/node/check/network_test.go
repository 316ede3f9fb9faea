package check

import (
	"errors"
	"net/netip"
	"testing"

	"github.com/vishvananda/netlink"

	"warren.io/warren/hack/machine"
	"warren.io/warren/runtime/host/network/netif"
)

func TestNetworks(t *testing.T) {
	const wide = "warning which the machine has on lan; so does the service network"
	for name, c := range map[string]struct {
		address string
		founds  bool
		want    []string
	}{
		"elsewhere":      {"192.0.2.5/24", false, []string{"ok no address"}},
		"wide prefix":    {"198.18.20.5/16", false, []string{wide}},
		"unused address": {"198.18.2.5/16", false, []string{"warning if a node uses it", wide}},
		"subnet":         {"198.18.1.5/16", false, []string{"failed of node n1", wide}},
		"mesh address":   {"198.18.0.1/16", false, []string{"failed of node n1", wide}},
		"new cluster":    {"198.18.4.5/24", true, []string{"failed cannot start", "warning the service network"}},
	} {
		t.Run(name, func(t *testing.T) {
			e := &examination{Config: Config{TaskNetwork: "198.18.0.0/22", ServiceNetwork: "198.18.4.0/22"}}
			if !c.founds {
				e.identity.Name, e.identity.Cluster = "n1", "c1"
				e.running = &runningNode{subnet: netip.MustParsePrefix("198.18.1.0/24")}
			}
			expect(t, networksAt(t, e, c.address), c.want...)
		})
	}
}

func TestFoundingExaminesOnlyGivenNetworks(t *testing.T) {
	services := &examination{Config: Config{ServiceNetwork: "198.18.4.0/22"}}
	expect(t, networksAt(t, services, "198.18.4.5/24"), "failed cannot start", "warning the service network")
	expect(t, networksAt(t, services, "10.0.0.5/8"), "ok no address in 198.18.4.0/22")
	tasks := &examination{Config: Config{TaskNetwork: "198.18.0.0/22"}}
	expect(t, networksAt(t, tasks, "10.0.0.5/8"), "ok no address in 198.18.0.0/22")
	expect(t, networksAt(t, &examination{}, "10.0.0.5/8"), "skipped chooses")
}

// networksAt examines the networks of a machine with one address.
func networksAt(t *testing.T, e *examination, prefix string) []Finding {
	t.Helper()
	if why := machine.CannotRunNodes(); why != "" {
		t.Skip(why)
	}
	var got []Finding
	var linkErr error
	err := netif.InScratchNamespace(func() {
		lan := &netlink.Bridge{LinkAttrs: netlink.LinkAttrs{Name: "lan"}}
		address := &netlink.Addr{IPNet: netif.IPNet(netip.MustParsePrefix(prefix))}
		linkErr = errors.Join(netlink.LinkAdd(lan), netlink.AddrAdd(lan, address))
		got = e.networks()
	})
	if err := errors.Join(err, linkErr); err != nil {
		t.Fatal(err)
	}
	return got
}
