package sim

import (
	"time"

	"warren.io/warren/controllers/agent/network"
	"warren.io/warren/runtime/host/fake"
)

// plug connects a node to the local network, which a cut from the managers leaves intact.
func (n *node) plug() {
	w := n.w
	lan := &fake.LAN{Now: w.Now, At: w.timers.set, Delay: func() (time.Duration, bool) { return w.upTo(20 * time.Millisecond), true }}
	if len(w.nodes) > 0 {
		lan = w.nodes[0].lan
	}
	n.lan, n.port = lan, lan.Add()
	n.port.OnChange = func() { n.trigger(network.FloatingName, "") }
}
