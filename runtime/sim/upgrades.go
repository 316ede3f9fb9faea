package sim

import (
	"time"

	v1 "warren.io/warren/apis/v1"
	"warren.io/warren/controllers/addons/upgrades"
	agentnode "warren.io/warren/controllers/agent/node"
	"warren.io/warren/runtime/addons/upgrades/upgradetest"
)

// program is the version of Warren on a node, and what replaces it.
type program struct {
	*upgradetest.Upgrader
	n     *node
	wakes time.Time
	// restartTime is how long the node is silent for each change.
	restartTime time.Duration
	restarts    int
	// ordered is set by the first order. Until then, tests may give the machine any version.
	ordered bool
}

func (n *node) installProgram() {
	n.program = program{Upgrader: upgradetest.NewUpgrader(n.machine), n: n, restartTime: 2 * time.Second}
	p := &n.program
	p.CurrentOrder = func() (v1.UpgradeOrder, bool) {
		stored := n.w.check.nodes[n.name]
		if n.cut || stored == nil {
			return v1.UpgradeOrder{}, false
		}
		return stored.Status.UpgradeOrder, true
	}
	p.Restart = func() {
		p.restarts++
		n.stop(p.restartTime, false)
	}
	p.OnChange = func() {
		n.engine.Enqueue(agentnode.Name, "")
		n.trigger(upgrades.OrdersName, "")
	}
}

func (p *program) start() {
	if p.ordered {
		p.Boot()
		p.wake()
	}
}

// Follow implements host.Upgrader.
func (p *program) Follow(order v1.UpgradeOrder) v1.UpgradeReport {
	p.ordered = p.ordered || order.Step != ""
	defer p.wake()
	return p.Upgrader.Follow(order)
}

// wake sets a timer for the next step.
func (p *program) wake() {
	at, ok := p.Next()
	at = at.Add(-p.n.skew)
	if !ok || at.Equal(p.wakes) {
		return
	}
	p.wakes = at
	p.n.w.timers.set(at, func() {
		if !p.wakes.Equal(at) {
			return
		}
		p.wakes = time.Time{}
		if !p.n.off {
			p.Step()
			p.wake()
		}
	})
}
