// Package certificates gets the certificates that Ingresses ask for, from ACME servers or from the cluster's own authority, and renews them.
//
// The Planner decides which Certificates and Issuers exist. The Renewer fills each Certificate. Every step of an order is in the store before
// the next one begins, so another leader completes it instead of ordering again.
package certificates

import (
	"context"
	"time"

	v1 "warren.io/warren/apis/v1"
)

// Keys does what needs randomness or the node.
type Keys interface {
	// NewIssuer returns an issuer with a new key, once the store can encrypt it. It may block.
	NewIssuer(ctx context.Context, t v1.IssuerType, directory string) (v1.IssuerSpec, error)
	// Sign returns a new key and its certificate from the internal authority, in PEM. It does not block.
	Sign(authority *v1.IssuerSpec, host string, notBefore, notAfter time.Time) (chain, key []byte, err error)
	// Estimate returns the best guess of the time, which is later than the clock if that is certainly slow.
	Estimate() time.Time
}

// ACME does the slow work. An error that is no Refusal means that the server has given no verdict, and may be asked again soon.
type ACME interface {
	// Order registers the account if the server does not know it, and creates an order.
	Order(ctx context.Context, a Account, host string) (Order, error)
	// Complete takes an order from whatever state it is in to its certificate chain, in PEM.
	Complete(ctx context.Context, a Account, host string, o Order) ([]byte, error)
}

// Account is what it takes to talk to an ACME server.
type Account struct {
	Directory, Email string
	// Key is the key of the account and CA has more authorities to trust, in PEM. CA may be nil.
	Key, CA []byte
	// BindingID and BindingKey are the external account binding, if any.
	BindingID  string
	BindingKey []byte
}

// Order is an ACME order, with the key that its certificate will have, in PEM.
type Order struct {
	URL string
	Key []byte
}

// Refusal is an answer of an ACME server that must not be provoked again at once.
type Refusal struct {
	Message string
	// Busy is set for a rate limit or an overload, which leaves an order as it is. RetryAfter is how long the server has asked to wait.
	Busy       bool
	RetryAfter time.Duration
}

func (r *Refusal) Error() string { return r.Message }

// recheck limits every wait. Timers do not follow a clock that is set, and dates of certificates do.
const recheck = 10 * time.Minute

// waitUntil returns the wait for a time.
func waitUntil(t, now time.Time) time.Duration { return min(max(t.Sub(now), time.Second), recheck) }

// unreadable returns why the keys of a certificate cannot be decrypted, or "". The store refuses any change of such an object that keeps them.
func unreadable(c *v1.Certificate) string {
	if why := c.Spec.Content.DecryptError; why != "" {
		return why
	}
	return c.Spec.NextKey.DecryptError
}
