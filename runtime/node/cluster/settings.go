package cluster

import (
	"context"
	"errors"

	v1 "warren.io/warren/apis/v1"
	"warren.io/warren/runtime/host"
	"warren.io/warren/runtime/internal/dial"
	"warren.io/warren/runtime/node/machine/settings"
	"warren.io/warren/runtime/pki"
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
		var all []settings.Upstream
		var err error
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
