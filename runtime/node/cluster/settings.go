package cluster

import (
	"cmp"
	"context"
	"slices"

	"warren.io/warren/apis/meta"
	v1 "warren.io/warren/apis/v1"
	"warren.io/warren/runtime/addons/gitops/git"
	"warren.io/warren/runtime/addons/sites/relay"
	"warren.io/warren/runtime/host"
	"warren.io/warren/runtime/internal/dial"
	"warren.io/warren/runtime/manifest"
	"warren.io/warren/runtime/node/machine/settings"
	"warren.io/warren/runtime/pki"
	"warren.io/warren/runtime/store"
)

// ConnectSettings gives a Keeper what it needs to know about the cluster.
func (l *Link) ConnectSettings(k *settings.Keeper, keyring store.Sealer) {
	env := dial.ProxyEnvironment()
	k.Local.HTTPProxy, k.Local.HTTPSProxy, k.Local.NoProxy = env.HTTPProxy, env.HTTPSProxy, env.NoProxy
	k.Decrypt = l.decrypt
	k.Upstreams = func(ctx context.Context) ([]settings.Upstream, error) {
		if l.IsWorker() {
			return []settings.Upstream{{Name: "its managers", Probe: l.Uplink.Probe}}, nil
		}
		return siteUpstreams(ctx, l.Member.Etcd.Load().Local(), keyring) // which needs no quorum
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

// siteUpstreams returns the relay, and the repositories for which a proxy matters.
func siteUpstreams(ctx context.Context, s store.Store, keyring store.Sealer) (all []settings.Upstream, _ error) {
	objects, err := manifest.ListKinds(ctx, s, v1.RelayKind.Name, v1.GitSourceKind.Name)
	for _, o := range objects {
		switch o := o.(type) {
		case *v1.Relay:
			addresses := slices.Compact([]string{o.Spec.Address, cmp.Or(o.Status.Address, o.Spec.Address)})
			all = append(all, settings.Upstream{Name: "its relay", Probe: func(ctx context.Context, c dial.ProxyConfig) error {
				return dial.FromConfig(c).Probe(ctx, relay.ClientTLS(o.Spec.Fingerprint), addresses...)
			}})
		case *v1.GitSource:
			at, _ := v1.ParseGitURL(o.Spec.URL)
			if isHTTP := at.Scheme == "http" || at.Scheme == "https"; !isHTTP || v1.IsSuspended(o) {
				continue
			}
			source := git.Source{URL: o.Spec.URL}
			if secret, err := s.Get(ctx, meta.Key{Kind: v1.SecretKind.Name, Name: o.Spec.Credentials}); err == nil {
				values, _ := v1.ValuesOf(store.Decrypt(secret, keyring))
				source.SetLogin(values)
			}
			all = append(all, settings.Upstream{Name: "gitsource/" + o.Metadata.Name, Probe: func(ctx context.Context, c dial.ProxyConfig) error {
				return git.Probe(ctx, source, c)
			}})
		}
	}
	return all, err
}
