package uplink

import (
	"context"

	"warren.io/warren/runtime/internal/proxy"
)

// Probe returns nil if a manager answers a new connection with some proxies.
func (u *Uplink) Probe(ctx context.Context, proxies proxy.Config) error {
	return proxy.FromConfig(proxies).Probe(ctx, u.identity.TLS(), u.Managers()...)
}
