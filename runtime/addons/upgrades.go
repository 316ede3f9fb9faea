package addons

import (
	"context"

	controllers "warren.io/warren/controllers/addons/upgrades"
	"warren.io/warren/runtime/addons/upgrades"
	"warren.io/warren/runtime/cluster/leader"
	"warren.io/warren/runtime/control"
	"warren.io/warren/runtime/node"
	"warren.io/warren/runtime/node/agent"
	"warren.io/warren/runtime/node/part"
)

// newUpgrades has the nodes replace their own programs, one after the other.
func newUpgrades(n *node.Node) node.Addon {
	runner := &upgrades.Runner{Node: n, Report: n.Agent.Waker(controllers.OrdersName)}
	n.Program = runner
	return node.Addon{
		Contracts: control.ContractsOf(controllers.Controller{}, controllers.Orders{}),
		Leader: func(leader.Term) []control.Controller {
			return []control.Controller{controllers.Controller{Self: n.Self.Name, Memory: &controllers.Memory{}}}
		},
		Agent: agent.Addon{Controllers: func(_ context.Context, a *agent.Agent) []control.Controller {
			return []control.Controller{controllers.Orders{Node: n.Self.Name, Machine: a.Controllers.Node.Machine, Host: runner.Upgrader}}
		}},
		AgentParts: func() []part.Part { return []part.Part{part.Loop("upgrade", runner.Run)} },
	}
}
