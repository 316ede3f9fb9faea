package store_test

import (
	"strings"
	"testing"

	"warren.io/warren/apis/meta"
	v1 "warren.io/warren/apis/v1"
	"warren.io/warren/runtime/store"
)

func TestNodePortsAreAdmitted(t *testing.T) {
	opening := func(name string, ports ...v1.NodePort) store.Op {
		s := service(name, "hello:1")
		for _, n := range ports {
			n.TargetPort = 80
			s.Spec.NodePorts = append(s.Spec.NodePorts, n)
		}
		return put(s)
	}
	in, mem := door()
	vip := meta.New[v1.VIP]("auto")
	vip.Spec.NodePorts = []v1.OpenPort{{NodePort: v1.NodePort{HostPort: 30001, Count: 1, Protocol: v1.TCP}, Chosen: true}}
	commit(t, mem, store.CreateOp(vip))
	commit(t, in, opening("local", v1.NodePort{HostPort: 8000, HostIP: "127.0.0.1"}),
		opening("range", v1.NodePort{HostPort: 10000, Count: 9000}))
	for want, op := range map[string]store.Op{
		"TCP port 8000 at 127.0.0.1 is taken by Service/local":  opening("x", v1.NodePort{HostPort: 8000, HostIP: "127.0.0.1"}),
		"TCP port 8000 of the nodes is taken by Service/local":  put(publishing("x", v1.PublishCluster, 8000)),
		"TCP port 10000 of the nodes is taken by Service/range": opening("x", v1.NodePort{HostPort: 9000, Count: 5000, HostIP: "127.0.0.1"}),
		"TCP port 30001 of the nodes is taken by VIP/auto":      opening("x", v1.NodePort{HostPort: 30001}),
		"1-5 is also published as 127.0.0.1:5": opening("x", v1.NodePort{HostPort: 1, Count: 5},
			v1.NodePort{HostPort: 5, HostIP: "127.0.0.1"}),
		"would exceed port 65535":            opening("x", v1.NodePort{HostPort: 65535, Count: 2}),
		"too many for the cluster to choose": opening("x", v1.NodePort{Count: 1001}),
		`"::1" is not an IPv4 address`:       opening("x", v1.NodePort{HostIP: "::1"}),
	} {
		_, err := in.Commit(t.Context(), op)
		if err == nil || strings.Count(err.Error(), "nodePorts[") > 1 || !strings.Contains(err.Error(), want) {
			t.Errorf("got %v, want only: %s", err, want)
		}
	}
	commit(t, in, opening("lan", v1.NodePort{HostPort: 8000, HostIP: "192.0.2.1"}), opening("auto", v1.NodePort{HostPort: 30001}))
}
