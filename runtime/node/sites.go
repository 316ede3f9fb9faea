package node

import (
	"context"
	"fmt"
	"path/filepath"
	"time"

	"warren.io/warren/apis/meta"
	v1 "warren.io/warren/apis/v1"
	"warren.io/warren/runtime/internal/sites/fleet"
	"warren.io/warren/runtime/internal/sites/fleet/notifier"
	"warren.io/warren/runtime/internal/sites/summary"
	"warren.io/warren/runtime/store"
	"warren.io/warren/runtime/why"
)

// summarize describes the site to the relay until ctx ends. It reads this manager's own copy of the store.
func (n *node) summarize(ctx context.Context, set func([]byte) error) {
	r := summary.Reporter{
		Store:   n.controlPlane.etcd().Local(),
		Voucher: n.voucher,
		AddChecks: func(in *why.Input) {
			in.Node = n.id.Name
			for _, c := range n.health.checks() {
				in.AddCheck(c.Name, c.OK, c.Message)
			}
		},
		Send: func(summary []byte) {
			if err := set(summary); err != nil {
				n.Log.Error(err, "cannot send the summary of the site to the relay")
				_ = set([]byte("{}")) // the last verdict must not stand
			}
		},
	}
	r.Run(ctx)
}

// voucher proves to head office which authority signs this manager's certificate. A locked manager has none.
func (n *node) voucher(ctx context.Context) fleet.Voucher {
	o, err := n.controlPlane.etcd().Local().Get(ctx, meta.Key{Kind: v1.RelayKind.Name, Name: v1.RelayName})
	if err != nil || n.secrets.Keyring.Locked() {
		return fleet.Voucher{}
	}
	login := store.Decrypt(o, &n.secrets.Keyring).(*v1.Relay).Spec.Login
	enrollment, err := fleet.ParseEnrollment(string(login.Plain))
	if err != nil {
		return fleet.Voucher{}
	}
	keys, err := n.secrets.Trust.ServerTLS(ctx)
	if err != nil {
		return fleet.Voucher{}
	}
	return enrollment.Vouch(keys.Signer())
}

// SiteAlerts says where a relay posts silent sites. It posts none if Dir is empty.
type SiteAlerts struct {
	// Dir has the file url, and optionally key and ca.
	Dir    string
	Format v1.NotificationFormat
	Delay  time.Duration
}

// startNotifier posts silent sites until stop is called.
func startNotifier(ctx context.Context, cfg RelayConfig, relay notifier.Relay) (stop func(), err error) {
	if cfg.Alerts.Dir == "" {
		return func() {}, nil
	}
	send, err := notifier.OpenWebhook(cfg.Alerts.Dir, cfg.Alerts.Format)
	if err != nil {
		return nil, UsageError{fmt.Errorf("--notify-dir: %w", err)}
	}
	n := notifier.Notifier{
		Relay: relay, Name: cfg.Advertise, Send: send, Delay: cfg.Alerts.Delay,
		File: filepath.Join(cfg.DataDir, "posted.json"), Log: cfg.Log,
	}
	ctx, cancel := context.WithCancel(ctx)
	done := make(chan struct{})
	go func() {
		defer close(done)
		n.Run(ctx)
	}()
	return func() {
		cancel()
		<-done
	}, nil
}
