package leader

import (
	"context"
	"errors"

	"warren.io/warren/controllers/addons/alerts"
	webhook "warren.io/warren/runtime/addons/alerts"
)

// hasQuorum reports whether the view of the controllers is current. A term ends only when another manager is elected,
// so without a majority they keep running on the last state.
func (l *Leader) hasQuorum() bool { return l.Membership.Etcd.Load().Leadership.LeaderlessFor() == 0 }

// sender posts to webhooks. Without a quorum no failure can be recorded, so it withholds heartbeats.
type sender struct{ hasQuorum func() bool }

// Send implements alerts.Sender.
func (s sender) Send(ctx context.Context, to alerts.Webhook, m alerts.Message) error {
	if m.Heartbeat && !s.hasQuorum() {
		return errors.New("the heartbeat was withheld, because the managers had no majority")
	}
	return webhook.Sender{}.Send(ctx, to, m)
}
