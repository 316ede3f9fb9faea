package addons

import (
	"context"
	"errors"

	controllers "warren.io/warren/controllers/addons/alerts"
	"warren.io/warren/runtime/addons/alerts"
	"warren.io/warren/runtime/cluster/leader"
	"warren.io/warren/runtime/cluster/membership"
	"warren.io/warren/runtime/control"
	"warren.io/warren/runtime/node"
)

// newAlerts tells the webhooks of Notifications what has failed, and what has recovered.
func newAlerts(n *node.Node) node.Addon {
	return node.Addon{
		Contracts: control.ContractsOf(controllers.Controller{}),
		Leader: func(leader.Term) []control.Controller {
			return []control.Controller{controllers.Controller{Sender: alertSender{n}, Logs: n.Logs.FailureLines, Memory: &controllers.Memory{}}}
		},
	}
}

type alertSender struct{ node *node.Node }

// Send implements controllers.Sender.
func (s alertSender) Send(ctx context.Context, to controllers.Webhook, m controllers.Message) error {
	switch {
	case s.node.Self.IsRehearsal(): // its alerts and heartbeats would pass for those of the real site
		return membership.ErrRehearsal
	case m.Heartbeat && !s.node.Leader.HasQuorum(): // no failure could be recorded
		return errors.New("the heartbeat was withheld, because the managers had no majority")
	}
	return alerts.Sender{}.Send(ctx, to, m)
}
