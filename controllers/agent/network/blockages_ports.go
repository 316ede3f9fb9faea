package network

import (
	"reflect"
	"slices"

	v1 "warren.io/warren/apis/v1"
	"warren.io/warren/runtime/control"
	"warren.io/warren/runtime/host"
)

func isPort(b v1.Blockage) bool { return b.Traffic == v1.TrafficPort }

func (c *Blockages) vipChanged(old, new *v1.VIP) []string {
	sameRecord := old == nil || new == nil || reflect.DeepEqual(old.Spec.Firewall, new.Spec.Firewall)
	if sameRecord && slices.Equal(c.publishedHere(old), c.publishedHere(new)) {
		return nil
	}
	return control.One(old, new)
}

// publishedHere returns the ports that a service opens on this node.
func (c *Blockages) publishedHere(vip *v1.VIP) []v1.NodePort {
	if vip == nil {
		return nil
	}
	return vip.Spec.PublishedOn(c.Node)
}

// watchPorts tells the firewall which ports are published.
func (c *Blockages) watchPorts(tx *control.Tx) {
	watcher, ok := c.Firewall.(host.PortWatcher)
	if !ok {
		return
	}
	published := host.Published{All: map[string][]v1.NodePort{}, Obeying: map[string][]v1.PortRange{}}
	for _, vip := range control.List[v1.VIP](tx) {
		ports := c.publishedHere(vip)
		if len(ports) > 0 {
			published.All[vip.Metadata.Name] = ports
		}
		if obeying, _ := watcher.Bypass().Split(&vip.Spec, ports); len(obeying) > 0 {
			published.Obeying[vip.Metadata.Name] = obeying
		}
	}
	watcher.SetPublished(published)
}

// firewalled returns status.firewalled of the node.
func (c *Blockages) firewalled(tx *control.Tx) []v1.Blockage {
	watcher, ok := c.Firewall.(host.PortWatcher)
	if !ok || v1.ManagerLacking(control.List[v1.Node](tx), v1.FeatureFirewalls) != nil {
		return nil
	}
	return watcher.Firewalled()
}

// withPorts returns the blockages with those of ports last, one for each service. A program that holds a port is named
// rather than a rule that forwards it: Docker does both.
func (c *Blockages) withPorts(all []v1.Blockage, n *v1.Node) []v1.Blockage {
	out := slices.DeleteFunc(slices.Clone(all), isPort)
	if c.HeldPorts == nil {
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
