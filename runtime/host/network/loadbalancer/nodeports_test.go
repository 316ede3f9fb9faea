package loadbalancer

import (
	"net/netip"
	"testing"

	v1 "warren.io/warren/apis/v1"
	"warren.io/warren/runtime/host"
)

func TestNodePortPools(t *testing.T) {
	b := &Balancer{Node: "n1", Network: func() (host.NetworkConfig, bool) {
		return host.NetworkConfig{Services: netip.MustParsePrefix("10.1.0.0/16")}, true
	}}
	for name, c := range map[string]struct {
		port             v1.NodePort
		frontends, tasks int
	}{
		"a short range is balanced":  {v1.NodePort{HostPort: 100, Count: maxBalancedRange}, maxBalancedRange, 2},
		"a long one has one task":    {v1.NodePort{HostPort: 100, Count: maxBalancedRange + 1}, maxBalancedRange + 1, 1},
		"Host leads to local tasks":  {v1.NodePort{HostPort: 100, Count: 1, Publish: v1.PublishHost}, 1, 1},
		"no number was left":         {v1.NodePort{Count: 1}, 0, 0},
		"a virtual IP is no address": {v1.NodePort{HostPort: 100, Count: 1, HostIP: "10.1.0.7"}, 0, 0},
	} {
		pools := b.poolsOf(host.Service{VIPSpec: v1.VIPSpec{NodePorts: []v1.OpenPort{{NodePort: c.port}},
			Backends: []v1.Backend{{Node: "n1", Address: "10.0.1.2"}, {Node: "n2", Address: "10.0.2.2"}}}})
		if tasks := len(pools[frontend{protocol: tcp, port: 100}].backends); len(pools) != c.frontends || tasks != c.tasks {
			t.Errorf("%s: %d frontends with %d tasks, want %d with %d", name, len(pools), tasks, c.frontends, c.tasks)
		}
	}
}
