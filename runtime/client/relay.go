package client

import (
	"context"
	"crypto/ecdsa"
	"net"
	"strings"

	"google.golang.org/grpc/metadata"

	"warren.io/warren/runtime/addons/sites/fleet"
	"warren.io/warren/runtime/addons/sites/relay"
)

// The types with which users work on a relay.
type (
	// Relay is a user's access to a relay.
	Relay = relay.Client
	// RelayToken lets a site or a user in.
	RelayToken = relay.Token
	// RelaySite is what a relay knows of a cluster.
	RelaySite = relay.Site
	// RelayLogin is the argument of Relay.Login.
	RelayLogin = relay.LoginRequest
	// RelayError says why a relay has failed or refused.
	RelayError = relay.Error
)

// NewRelay returns a client of the relay that has a fingerprint, for the user who has a key.
func NewRelay(address, fingerprint string, key *ecdsa.PrivateKey) (*Relay, error) {
	return relay.NewClient(address, fingerprint, key)
}

// ParseSiteToken parses the token with which a cluster enrolls at a relay.
func ParseSiteToken(text string) (RelayToken, error) {
	t, err := relay.ParseToken(relay.SiteToken, text)
	if err == nil {
		_, err = fleet.ParseSiteLogin(t.Login)
	}
	return t, err
}

// ParseRelayToken parses the token with which a user logs in to a relay.
func ParseRelayToken(text string) (RelayToken, error) {
	if strings.Contains(text, string(relay.SignOnToken)+".") {
		return relay.ParseToken(relay.SignOnToken, text)
	}
	return relay.ParseToken(relay.UserToken, text)
}

// Through returns options whose connections lead through a relay to a manager of a site, or to any if node is "".
// TLS ends at the manager, so Options.TLS is that of the site.
func (o Options) Through(r *Relay, site, node string) Options {
	o.Dial = func(ctx context.Context) (net.Conn, error) { return r.Dial(ctx, site, node) }
	o.DialVolume = o.Dial
	o.relayed = true
	return o
}

// AllowLockOut returns a context for commits that may close the caller's own way through a relay.
func AllowLockOut(ctx context.Context) context.Context {
	return metadata.AppendToOutgoingContext(ctx, relay.LockOutHeader, "true")
}

// IsRevoked reports whether a relay no longer knows the user or the site, so that waiting does not help.
func IsRevoked(err error) bool {
	reason := relay.ReasonOf(err)
	return reason == relay.Unauthenticated || reason == relay.NotFound
}
