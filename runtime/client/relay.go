package client

import (
	"context"
	"net"

	"google.golang.org/grpc/metadata"

	"warren.io/warren/apis/rpc"
)

// SiteDialer connects to the managers of sites, as a relay does.
type SiteDialer interface {
	Dial(ctx context.Context, site, node string) (net.Conn, error)
}

// siteError is a failure or a refusal of a SiteDialer, in its own words.
type siteError interface {
	error
	// IsRevoked reports whether waiting does not help.
	IsRevoked() bool
}

// Through returns options whose connections lead through a relay to a manager of a site, or to any if node is "".
// TLS ends at the manager, so Options.TLS is that of the site.
func (o Options) Through(r SiteDialer, site, node string) Options {
	o.Dial = func(ctx context.Context) (net.Conn, error) { return r.Dial(ctx, site, node) }
	o.DialVolume = o.Dial
	o.relayed = true
	return o
}

// AllowLockOut returns a context for commits that may close the caller's own way through a relay.
func AllowLockOut(ctx context.Context) context.Context {
	return metadata.AppendToOutgoingContext(ctx, rpc.LockOutHeader, "true")
}
