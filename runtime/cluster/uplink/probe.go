package uplink

import (
	"context"

	"warren.io/warren/runtime/internal/dial"
)

// Probe returns nil if a manager answers a new connection with some proxies.
func (u *Uplink) Probe(ctx context.Context, proxies dial.ProxyConfig) error {
	return dial.FromConfig(proxies).Probe(ctx, u.identity.TLS(), u.Managers()...)
}
