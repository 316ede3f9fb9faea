package addons

import (
	"cmp"
	"context"
	"slices"

	v1 "warren.io/warren/apis/v1"
	"warren.io/warren/runtime/addons/sites"
	"warren.io/warren/runtime/addons/sites/enrollment"
	"warren.io/warren/runtime/addons/sites/relay"
	"warren.io/warren/runtime/control"
	"warren.io/warren/runtime/internal/dial"
	"warren.io/warren/runtime/node"
	"warren.io/warren/runtime/node/machine/settings"
	"warren.io/warren/runtime/node/part"
	"warren.io/warren/runtime/store"
)

// newSites connects a cluster to its relay, and lets head office enroll and retire machines through that.
func newSites(n *node.Node) node.Addon {
	box := newBox(n)
	n.Box = box
	n.Member.OnReplaced = func(ctx context.Context) { sites.ReportUnsaved(ctx, n.Member) }
	return node.Addon{
		Contracts:  siteWriters,
		EarlyParts: func() []part.Part { return relayParts(n) },
		Parts: func() []part.Part {
			finish := func(ctx context.Context) error { return box.Box.Finish(ctx, n.Self.Name, n.Store) }
			return []part.Part{{Name: "enrollment", Run: finish}}
		},
		Upstreams: relayUpstreams,
	}
}

var siteWriters = []control.Contract{
	// Each manager has its own link to the relay, also without a leader, and may have been started with a site token.
	{
		Name: "relay-link", Runs: control.OnManagers,
		Reads:   []control.Input{{Kind: "Relay"}, {Kind: "Node"}, {Kind: "Authority"}, {Kind: "Cluster"}},
		Commits: []string{"Relay", "User", "Cluster.status.relayTokens"},
	},
	// The objects that a failed approval lacks can be of any kind, so this watches their kinds only while it lacks some.
	{Name: "unapplied-files", Runs: control.OnManagers, Reads: []control.Input{{Kind: "Cluster"}}, Commits: []string{"Cluster.metadata.annotations"}},
}

// retirableBox implements node.Box.
type retirableBox struct{ *enrollment.Retiree }

// Install implements node.Box.
func (b retirableBox) Install(ctx context.Context) error { return b.Box.Install(ctx) }

func newBox(n *node.Node) retirableBox {
	box := &enrollment.Box{
		Token: n.EnrollmentToken, DataDir: n.DataDir, RunDir: n.RunDir, Version: node.Version, VolumePool: n.VolumePool,
		Log: n.Log.WithName("enrollment"),
		Join: func(ctx context.Context, name, manager, token string) error {
			cfg := n.Config
			cfg.NodeName, cfg.Listen = name, cmp.Or(cfg.Listen, enrollment.DefaultListen)
			return node.JoinNow(ctx, cfg, manager, token)
		},
		SetStatus: func(err error) {
			n.Parts.Health.Set("store", err)
			n.Store.SetReason(err.Error())
		},
	}
	return retirableBox{&enrollment.Retiree{
		Box: box, Wipe: n.LeftTasks.Wipe, Installed: n.Program.Installed(),
		NamesItsSite: n.RelayToken != "" || n.NodeName != "" || n.Join != nil,
	}}
}

// relayParts are early, so that head office can reach a manager whose tasks do not start.
func relayParts(n *node.Node) []part.Part {
	if n.Self.IsWorker() {
		return nil
	}
	all := []part.Part{part.Loop("unapplied files", func(ctx context.Context) { enrollment.FollowUnapplied(ctx, n.Store) })}
	if n.Self.IsRehearsal() {
		return all
	}
	site := sites.Site{Node: n.Self.Name, Log: n.Log, Token: n.RelayToken, Etcd: n.Member.Etcd.Load(), Store: n.Store,
		Secrets: n.Secrets, Server: n.API.Server, Health: &n.Parts.Health}
	return append(all, part.Loop("relay link", site.FollowRelay), part.Part{Name: "relay token", Run: site.ApplyToken})
}

// relayUpstreams returns the relay, if there is one.
func relayUpstreams(ctx context.Context, s store.Store) (all []settings.Upstream, _ error) {
	relays, _, err := store.ListOf[*v1.Relay](ctx, s, v1.RelayKind.Name)
	for _, r := range relays {
		addresses := slices.Compact([]string{r.Spec.Address, cmp.Or(r.Status.Address, r.Spec.Address)})
		all = append(all, settings.Upstream{Name: "its relay", Probe: func(ctx context.Context, c dial.ProxyConfig) error {
			return dial.FromConfig(c).Probe(ctx, relay.ClientTLS(r.Spec.Fingerprint), addresses...)
		}})
	}
	return all, err
}
