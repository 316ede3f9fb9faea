package addons

import (
	"context"
	"path/filepath"

	controllers "warren.io/warren/controllers/addons/logship"
	"warren.io/warren/runtime/addons/logship"
	"warren.io/warren/runtime/cluster/leader"
	"warren.io/warren/runtime/control"
	"warren.io/warren/runtime/encryption"
	"warren.io/warren/runtime/node"
	"warren.io/warren/runtime/node/agent"
)

// newLogShip sends the logs of each node to LogTargets.
func newLogShip(n *node.Node) node.Addon {
	return node.Addon{
		Contracts: control.ContractsOf(controllers.Targets{}, controllers.Shippers{}),
		Leader: func(leader.Term) []control.Controller {
			return []control.Controller{controllers.Targets{Seal: encryption.SealForNode, Intact: encryption.Intact}}
		},
		Agent: agent.Addon{Controllers: func(ctx context.Context, a *agent.Agent) []control.Controller {
			shipping := logship.New(logship.Config{
				Logs: a.Host().LogStore(), Dir: filepath.Join(n.DataDir, "log-shipping"), AuditDir: filepath.Join(n.DataDir, "audit"),
				Decrypt: a.Decrypt, OnChange: a.Waker(controllers.ShippersName), Log: n.Log.WithName("log-shipping"),
			})
			n.Metrics.Registry.MustRegister(logship.Collector(shipping.Reports))
			a.Go(func() {
				<-ctx.Done()
				shipping.Close()
			})
			return []control.Controller{controllers.Shippers{Node: n.Self.Name, Host: shipping}}
		}},
	}
}
