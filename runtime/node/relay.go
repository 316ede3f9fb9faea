package node

import (
	"context"
	"crypto/tls"

	"warren.io/warren/runtime/internal/sites/fleet"
	"warren.io/warren/runtime/internal/sites/link"
	"warren.io/warren/runtime/internal/sites/relay"
	"warren.io/warren/runtime/store"
)

// followRelay keeps this manager connected to the cluster's relay, if it has one.
func (n *node) followRelay(ctx context.Context) {
	member := n.controlPlane.etcd()
	c := link.Connector{
		Node: n.id.Name, Log: n.Log.WithName("relay"),
		Local: member.Local(), Store: member.Store(), Keyring: &n.secrets.Keyring,
		StoreID:   member.ClusterID(),
		Revision:  func() store.Revision { return member.Health().Revision },
		HasQuorum: func() bool { return member.Leadership.LeaderlessFor() == 0 },
		Serve:     n.serveRelayed,
		Summarize: n.summarize,
	}
	c.Run(ctx)
}

func (n *node) serveRelayed(ctx context.Context, streams *relay.Listener) (func() tls.Certificate, error) {
	keys, err := n.secrets.Trust.ServerTLS(ctx)
	if err != nil {
		return nil, err
	}
	go func() { _ = n.api.ServeRelayed(streams, keys.Config()) }() // ends when the listener is closed
	return keys.Certificate, nil
}

func (n *node) applyRelayToken(ctx context.Context) error {
	if n.RelayToken == "" {
		return nil
	}
	token, err := relay.ParseToken(relay.SiteToken, n.RelayToken)
	if err != nil {
		return err
	}
	users := func(ctx context.Context, t relay.Token) ([]store.Op, error) {
		return fleet.TokenOps(ctx, n.apiStore, t)
	}
	link.Flag{Token: token, Store: n.apiStore, Log: n.Log, TokenOps: users}.Apply(ctx)
	return nil
}
