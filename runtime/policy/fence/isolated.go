package fence

import (
	"context"
	"net/netip"

	v1 "warren.io/warren/apis/v1"
)

// Isolated is a machine whose tasks reach nothing outside the cluster, whatever their fences allow. A rehearsal has
// the logins of the real site, so its tasks would work on that site's databases, queues and devices.
type Isolated struct{ Enforcer }

// SetFences implements Enforcer.
func (i Isolated) SetFences(ctx context.Context, all map[string]Fence) map[string]error {
	everything := []netip.Prefix{netip.PrefixFrom(netip.IPv4Unspecified(), 0), netip.PrefixFrom(netip.IPv6Unspecified(), 0)}
	closed := make(map[string]Fence, len(all))
	for name, f := range all {
		f.Closed = everything
		closed[name] = f
	}
	return i.Enforcer.SetFences(ctx, closed)
}

// Leak returns what would take a task out of the isolation, or "".
func (Isolated) Leak(t *v1.Task) string {
	if t.Spec.Debug != nil { // a user is at work
		return ""
	}
	for m := range t.Spec.AllMounts() {
		if m.Share != nil && !m.ReadOnly {
			return "volume " + m.Volume + ", which is on a server"
		}
	}
	switch {
	case t.Spec.HostNetwork:
		return "hostNetwork"
	case len(t.Spec.LAN) > 0:
		return "lan"
	}
	return ""
}
