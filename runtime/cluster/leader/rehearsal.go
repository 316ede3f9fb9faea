package leader

import (
	"context"

	"warren.io/warren/controllers/addons/alerts"
	"warren.io/warren/controllers/addons/ingress/certificates"
	"warren.io/warren/runtime/cluster/membership"
)

// offline stands in for the servers that a rehearsal must not call. Its alerts and heartbeats would pass for those of
// the real site, and its orders would count against that site's limits.
type offline struct{}

// Send implements alerts.Sender.
func (offline) Send(context.Context, alerts.Webhook, alerts.Message) error {
	return membership.ErrRehearsal
}

// Order implements certificates.ACME.
func (offline) Order(context.Context, certificates.Account, string) (certificates.Order, error) {
	return certificates.Order{}, membership.ErrRehearsal
}

// Complete implements certificates.ACME.
func (offline) Complete(context.Context, certificates.Account, string, certificates.Order) ([]byte, error) {
	return nil, membership.ErrRehearsal
}
