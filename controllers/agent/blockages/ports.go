package blockages

import (
	"slices"

	v1 "warren.io/warren/apis/v1"
	"warren.io/warren/runtime/control"
)

// portWatcher is a host.Firewall that also reports the published ports that the machine forwards elsewhere.
type portWatcher interface {
	SetPublished(byService map[string][]v1.NodePort)
}

func isPort(b v1.Blockage) bool { return b.Traffic == v1.TrafficPort }

func (c *Controller) vipChanged(old, new *v1.VIP) []string {
	if slices.Equal(c.publishedHere(old), c.publishedHere(new)) {
		return nil
	}
	return control.One(old, new)
}

// publishedHere returns the ports that a service opens on this node.
func (c *Controller) publishedHere(vip *v1.VIP) []v1.NodePort {
	if vip == nil {
		return nil
	}
	all := (&v1.ServiceSpec{Ports: vip.Spec.Ports}).Published()
	for _, p := range vip.Spec.NodePorts {
		all = append(all, p.NodePort)
	}
	runsHere := slices.ContainsFunc(vip.Spec.Backends, func(b v1.Backend) bool { return b.Node == c.Node })
	return slices.DeleteFunc(all, func(p v1.NodePort) bool {
		return p.HostPort == 0 || p.Publish == v1.PublishHost && !runsHere
	})
}

// watchPorts tells the firewall which ports are published.
func (c *Controller) watchPorts(tx *control.Tx) {
	watcher, ok := c.Firewall.(portWatcher)
	if !ok {
		return
	}
	published := map[string][]v1.NodePort{}
	for _, vip := range control.List[v1.VIP](tx) {
		if ports := c.publishedHere(vip); len(ports) > 0 {
			published[vip.Metadata.Name] = ports
		}
	}
	watcher.SetPublished(published)
}

// withPorts returns the blockages with those of ports last, one for each service. A program that holds a port is named
// rather than a rule that forwards it: Docker does both.
func (c *Controller) withPorts(tx *control.Tx, all []v1.Blockage, n *v1.Node) []v1.Blockage {
	out := slices.DeleteFunc(slices.Clone(all), isPort)
	if c.HeldPorts == nil || v1.ManagerLacking(control.List[v1.Node](tx), v1.FeatureMachineProblems, c.Node) != nil {
		return out
	}
	held, known := c.HeldPorts()
	if !known { // the node has just restarted
		held = n.Status.Blocked
	}
	listed := map[string]bool{}
	for _, b := range slices.Concat(held, all) {
		if isPort(b) && !listed[b.Service] {
			out, listed[b.Service] = append(out, b), true
		}
	}
	return out
}
