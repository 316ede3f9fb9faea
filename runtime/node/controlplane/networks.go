package controlplane

import (
	"cmp"
	"errors"
	"fmt"
	"net/netip"
	"slices"

	"github.com/go-logr/logr"

	v1 "warren.io/warren/apis/v1"
	"warren.io/warren/runtime/host/network"
	"warren.io/warren/runtime/host/network/netif"
	"warren.io/warren/runtime/host/network/wireguard"
)

// Networks are those of a new cluster. An empty one is chosen.
type Networks struct{ Tasks, Services string }

// candidates are pairs of networks for tasks and services, in the order of preference. Many hosts already use the first at home.
var candidates = []Networks{{v1.DefaultTaskNetwork, v1.DefaultServiceNetwork}, {"10.64.0.0/16", "10.65.0.0/16"}, {"10.128.0.0/16", "10.129.0.0/16"},
	{"10.192.0.0/16", "10.193.0.0/16"}, {"172.30.0.0/16", "172.31.0.0/16"}}

// choose returns networks that this host does not use, with those that are set. It fails if they are in use.
func (n Networks) choose() (Networks, error) {
	var free []Networks
	var taken error
	for _, u := range candidates {
		try := Networks{cmp.Or(n.Tasks, u.Tasks), cmp.Or(n.Services, u.Services)}
		if err := try.free(); err == nil {
			free = append(free, try)
		} else if taken == nil {
			taken = err
		}
	}
	if len(free) == 0 {
		return n, fmt.Errorf("%w\ntry: --task-network and --service-network with networks that are free here and on all machines that will join", taken)
	}
	return free[max(0, slices.IndexFunc(free, Networks.unknown))], nil
}

// unknown reports whether this host has no route to the networks and no name server in them. In a company it may have, though its own part of
// the company's network is smaller.
func (n Networks) unknown() bool {
	return !slices.ContainsFunc([]string{n.Tasks, n.Services}, func(text string) bool {
		p, err := netip.ParsePrefix(text)
		return err == nil && (netif.HasRouteTo(p) || network.HasNameserverIn(p))
	})
}

// free returns an error if this host uses one of the networks.
func (n Networks) free() error {
	tasks, err := netip.ParsePrefix(n.Tasks)
	services, err2 := netip.ParsePrefix(n.Services)
	if err := errors.Join(err, err2); err != nil {
		return err
	}
	if tasks.Overlaps(services) {
		return fmt.Errorf("the network of tasks, %s, overlaps with that of services, %s", tasks, services)
	}
	return errors.Join(wireguard.CheckNetwork(tasks), wireguard.CheckNetwork(services))
}

// logIgnored logs the flags that differ from the networks of the cluster, which may have been changed since.
func (n Networks) logIgnored(log logr.Logger, c v1.ClusterSpec) {
	c.Default()
	for _, x := range []struct{ flag, set, has string }{{"--task-network", n.Tasks, c.TaskNetwork}, {"--service-network", n.Services, c.ServiceNetwork}} {
		if x.set != "" && x.set != x.has {
			log.Info("ignoring a flag that is only for a new cluster; `warrenctl edit cluster` changes the networks",
				"flag", x.flag+" "+x.set, "network", x.has)
		}
	}
}
