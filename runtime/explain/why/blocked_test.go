package why

import (
	"testing"

	"warren.io/warren/apis/meta"
	v1 "warren.io/warren/apis/v1"
)

func (r *rig) block(name string, all ...v1.Blockage) {
	o, err := r.mem.Get(r.t.Context(), meta.Key{Kind: "Node", Name: name})
	if err != nil {
		r.t.Fatal(err)
	}
	n := o.Clone().(*v1.Node)
	n.Status.Blocked = all
	r.put(n)
}

// A service is not called healthy while a firewall drops its connections.
func TestBlocked(t *testing.T) {
	forward := v1.Blockage{Traffic: v1.TrafficTasks, Message: "a chain drops connections", Remedy: "open it"}
	outbound := v1.Blockage{Traffic: v1.TrafficOutbound, Message: "a chain drops the way out", Remedy: "open it"}
	r := newRig(t)
	r.node("n1", v1.NodeReady)
	r.as("user root", r.web(func(*v1.Service) {}))
	r.run("web-1-1")
	r.node("n2", v1.NodeReady)
	r.block("n2", forward, outbound)
	r.says("Node", "n2", "node/n2 is ready, but a chain drops connections", "a chain drops the way out", "try: open it")
	r.says("Service", "web", "service/web is healthy: its task is running")
	r.block("n1", outbound)
	r.says("Service", "web", "service/web is healthy: its task is running", "on node n1 a chain drops the way out")
	r.as("user root", r.web(func(s *v1.Service) {
		s.Spec.Ports = []v1.ServicePort{{Port: 80, TargetPort: 80, Protocol: v1.TCP, Publish: v1.PublishCluster, HostPort: 80}}
	}))
	r.says("Service", "web", "service/web is running, but on node n2 a chain drops connections", "try: warrenctl why node/n2")
}
