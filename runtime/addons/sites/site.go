// Package sites has the two ends of a relay as processes run them: the part of a manager, and the relay itself.
package sites

import (
	"context"
	"crypto/tls"

	"github.com/go-logr/logr"

	"warren.io/warren/apis/meta"
	v1 "warren.io/warren/apis/v1"
	"warren.io/warren/runtime/addons/sites/fleet"
	"warren.io/warren/runtime/addons/sites/relay"
	"warren.io/warren/runtime/api/server"
	"warren.io/warren/runtime/cluster/membership"
	"warren.io/warren/runtime/node/part"
	"warren.io/warren/runtime/policy/health"
	"warren.io/warren/runtime/store"
	"warren.io/warren/runtime/store/etcd"
)

// Site connects a manager whose store has started to the cluster's relay, and describes the site to it.
type Site struct {
	Node    string
	Log     logr.Logger
	Token   string // of --relay-token
	Etcd    *etcd.Server
	Store   store.Store // as people see it
	Secrets *membership.Secrets
	Server  *server.Server
	Health  *part.Health
}

// FollowRelay keeps this manager connected to the cluster's relay, if it has one.
func (s Site) FollowRelay(ctx context.Context) {
	c := connector{
		Node: s.Node, Log: s.Log.WithName("relay"),
		Local: s.Etcd.Local(), Store: s.Etcd.Store(), Keyring: &s.Secrets.Keyring,
		StoreID:   s.Etcd.ClusterID(),
		Revision:  func() store.Revision { return s.Etcd.Health().Revision },
		HasQuorum: func() bool { return s.Etcd.Leadership.LeaderlessFor() == 0 },
		Serve:     s.serveRelayed,
		Summarize: s.summarize,
		StandDown: s.Secrets.StandDown, Succession: s.Secrets.OwnNotice(),
		Revoke: func(ctx context.Context, site string, r relay.Revocation) error {
			return fleet.Revoke(ctx, s.Store, site, r)
		},
	}
	c.Run(ctx)
}

func (s Site) serveRelayed(ctx context.Context, streams *relay.Listener) (func() tls.Certificate, error) {
	keys, err := s.Secrets.Trust.ServerTLS(ctx)
	if err != nil {
		return nil, err
	}
	go func() { _ = s.Server.ServeRelayed(streams, keys.Config()) }() // ends when the listener is closed
	return keys.Certificate, nil
}

// ApplyToken connects the cluster to the relay that the token names, if there is one.
func (s Site) ApplyToken(ctx context.Context) error {
	if s.Token == "" {
		return nil
	}
	token, err := relay.ParseToken(relay.SiteToken, s.Token)
	if err != nil {
		return err
	}
	users := func(ctx context.Context, t relay.Token) ([]store.Op, error) {
		return fleet.TokenOps(ctx, s.Store, t)
	}
	RelayFlag{Token: token, Store: s.Store, Log: s.Log, TokenOps: users}.Apply(ctx)
	return nil
}

// summarize describes the site to the relay until ctx ends. It reads this manager's own copy of the store.
func (s Site) summarize(ctx context.Context, set func([]byte) error) {
	r := summaryReporter{
		Store:   s.Etcd.Local(),
		Voucher: s.voucher,
		AddChecks: func(in *health.Input) {
			in.Node = s.Node
			for _, c := range s.Health.Checks() {
				in.AddCheck(c.Name, c.OK, c.Message)
			}
		},
		Send: func(summary []byte) {
			if err := set(summary); err != nil {
				s.Log.Error(err, "cannot send the summary of the site to the relay")
				_ = set([]byte("{}")) // the last verdict must not stand
			}
		},
	}
	r.Run(ctx)
}

// voucher proves to head office which authority signs this manager's certificate. A locked manager has none.
func (s Site) voucher(ctx context.Context) fleet.Voucher {
	o, err := s.Etcd.Local().Get(ctx, meta.Key{Kind: v1.RelayKind.Name, Name: v1.RelayName})
	if err != nil || s.Secrets.Keyring.Locked() {
		return fleet.Voucher{}
	}
	login := store.Decrypt(o, &s.Secrets.Keyring).(*v1.Relay).Spec.Login
	siteLogin, err := fleet.ParseSiteLogin(string(login.Plain))
	if err != nil {
		return fleet.Voucher{}
	}
	keys, err := s.Secrets.Trust.ServerTLS(ctx)
	if err != nil {
		return fleet.Voucher{}
	}
	return siteLogin.Vouch(keys.Signer())
}
