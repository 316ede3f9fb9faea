package cluster

import (
	"cmp"
	"context"
	"errors"
	"slices"

	v1 "warren.io/warren/apis/v1"
	"warren.io/warren/runtime/addons/sites/relay"
	"warren.io/warren/runtime/host"
	"warren.io/warren/runtime/internal/dial"
	"warren.io/warren/runtime/node/machine/settings"
	"warren.io/warren/runtime/pki"
	"warren.io/warren/runtime/store"
)

// ConnectSettings gives a Keeper what it needs to know about the cluster.
func (l *Link) ConnectSettings(k *settings.Keeper) {
	env := dial.ProxyEnvironment()
	k.Local.HTTPProxy, k.Local.HTTPSProxy, k.Local.NoProxy = env.HTTPProxy, env.HTTPSProxy, env.NoProxy
	k.Decrypt = l.decrypt
	k.Upstreams = func(ctx context.Context) ([]settings.Upstream, error) {
		if l.IsWorker() {
			return []settings.Upstream{{Name: "its managers", Probe: l.Uplink.Probe}}, nil
		}
		local := l.Member.Etcd.Load().Local() // which needs no quorum
		all, err := relayUpstreams(ctx, local)
		for _, upstreams := range l.Upstreams {
			more, failed := upstreams(ctx, local)
			all, err = append(all, more...), errors.Join(err, failed)
		}
		return all, err
	}
}

// decrypt opens a delivery, also before the agent has started.
func (l *Link) decrypt(s host.Source) (map[string][]byte, error) {
	key, err := pki.ReadSecretsKey(l.KeysDir())
	if err != nil {
		return nil, err
	}
	plain, err := key.Open(s.Sealed, s.AssociatedData(l.Name))
	if err != nil {
		return nil, err
	}
	return v1.DecodeValues(plain)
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
