package certificates

import (
	"cmp"
	"context"
	"errors"
	"time"

	v1 "warren.io/warren/apis/v1"
	"warren.io/warren/runtime/control"
)

// Advisor is an ACME that can ask a server when to renew a certificate.
type Advisor interface {
	// Advise asks about the first certificate of a chain in PEM. AskAgain is valid also with an error.
	Advise(ctx context.Context, a Account, chain []byte) (Advice, error)
}

// Advice has durations instead of dates, so that a wrong clock causes no renewal.
type Advice struct {
	// Known is set if the server has suggested a time. RenewIn is the wait for it, and negative once it has passed.
	Known   bool
	RenewIn time.Duration
	// AskAgain is how long the server has asked to wait before the next query, or 0.
	AskAgain time.Duration
}

const (
	adviceInterval    = 6 * time.Hour
	minAdviceInterval = time.Hour // links may be metered
	maxAdviceInterval = 24 * time.Hour
	// minAdvisedAge limits the orders at a server that wants each new certificate replaced at once.
	minAdvisedAge = 12 * time.Hour
)

var errNotAdvised = errors.New("the ACME server does not ask for a renewal yet")

// followAdvice requests a renewal if the server asks for one, as it does before it revokes a certificate.
// A failed query is not reported, since the regular renewal does not depend on it.
func (r *renewal) followAdvice() {
	advisor, ok := r.ACME.(Advisor)
	if !ok || !r.needsAdvice() {
		return
	}
	account, settings, err := r.account()
	if err != nil {
		return
	}
	values, err := v1.DecodeValues(r.spec.Content.Plain)
	if err != nil {
		return
	}
	chain := values[v1.TLSCert]
	advised := control.Work[struct{}]{
		Key:   "advice " + settings + " " + r.status.Issued.Serial,
		Every: minAdviceInterval,
		Run: func(ctx context.Context) (struct{}, error) {
			advice, err := advisor.Advise(ctx, account, chain)
			wait := min(cmp.Or(advice.AskAgain, adviceInterval), maxAdviceInterval)
			if err == nil && advice.Known {
				if advice.RenewIn < minAdviceInterval { // the next query would be too late (RFC 9773, section 4.2)
					return struct{}{}, nil
				}
				wait = min(wait, advice.RenewIn)
			}
			return struct{}{}, control.RetryAfter(control.Permanent(cmp.Or(err, errNotAdvised)), wait)
		},
	}.Want(r.tx)
	if advised.Done() {
		r.status.Requested = true
		r.tx.Event(r.of, "RenewalAdvised", "the ACME server asks to renew the certificate for %s now", r.spec.Host)
	}
}

func (r *renewal) needsAdvice() bool {
	if r.spec.Issuer != v1.IssuerACME || r.issuer == nil || len(r.status.Ingresses) == 0 {
		return false
	}
	isNew := r.now.Sub(r.status.Issued.Received).Abs() < minAdvisedAge
	return !isNew && !r.due() && forbidden(r.tx, r.spec) == ""
}
