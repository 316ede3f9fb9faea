package loadbalancer

import (
	"fmt"
	"testing"

	"golang.org/x/sys/unix"

	v1 "warren.io/warren/apis/v1"
	"warren.io/warren/runtime/host"
)

func street(services int) (all []host.Service) {
	for i := range services {
		s := host.Service{Name: fmt.Sprintf("s%05d", i), VIPSpec: v1.VIPSpec{Address: fmt.Sprintf("10.1.%d.%d", i/250, i%250), Ports: []v1.ServicePort{{Port: 80, TargetPort: 80}}}}
		for t := range 10 {
			s.Backends = append(s.Backends, v1.Backend{Node: "n2", Address: fmt.Sprintf("10.0.%d.%d", i%200, t)})
		}
		all = append(all, s)
	}
	return all
}

func BenchmarkWays(b *testing.B) {
	all := street(1000)
	n := &Balancer{Node: "n1"}
	for b.Loop() {
		for _, s := range all {
			n.poolsOf(s)
		}
	}
}

// TestClaims: of two services that publish the same port the first by name gets it, whatever their order, and the other one when that is gone.
func TestClaims(t *testing.T) {
	web := frontend{protocol: unix.IPPROTO_TCP, port: 8000}
	publishes := func(name string) host.Service {
		return host.Service{Name: name, VIPSpec: v1.VIPSpec{Ports: []v1.ServicePort{{Port: 80, TargetPort: 80, Publish: v1.PublishCluster, HostPort: 8000}},
			Backends: []v1.Backend{{Task: name, Address: "10.0.1." + name}}}}
	}
	var c claims
	b := &Balancer{Node: "n1"}
	for _, step := range []struct{ add, drop, want string }{{add: "5", want: "5"}, {add: "7", want: "5"}, {add: "3", want: "3"}, {drop: "5", want: "3"}, {drop: "3", want: "7"}, {drop: "7"}} {
		touched := map[frontend]bool{}
		if c.set(step.drop, nil, touched); step.add != "" {
			c.set(step.add, b.poolsOf(publishes(step.add)), touched)
		}
		got := ""
		if w, ok := c.winners(touched)[web]; ok {
			got = fmt.Sprint(w.backends[0].address[3])
		}
		if got != step.want || !touched[web] || len(c.winners(nil)) != min(len(step.want), 1) {
			t.Errorf("%+v: task %q has the port; looked at: %v", step, got, touched)
		}
	}
	if len(c.frontends)+len(c.claims) != 0 {
		t.Errorf("%+v is left", c)
	}
}
