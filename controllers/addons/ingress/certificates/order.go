package certificates

import (
	"context"
	"crypto/x509"
	"encoding/base64"
	"errors"
	"fmt"
	"slices"
	"strings"
	"time"

	"warren.io/warren/apis/meta"
	v1 "warren.io/warren/apis/v1"
	"warren.io/warren/runtime/control"
)

// The wait after a refusal doubles between these. Let's Encrypt allows five failed validations of a host in an hour.
const (
	firstBackoff = 2 * time.Minute
	maxBackoff   = 4 * time.Hour
)

// After a week of refusals there is one attempt a day. Let's Encrypt forgives one failed validation a day, and blocks a host that has
// run up 1,152 until somebody visits its web site.
const (
	persistentRefusals = 48
	persistentBackoff  = 24 * time.Hour
)

// order takes the next step towards a certificate from an ACME server.
func (r *renewal) order() {
	st, host := r.status, r.spec.Host
	account, settings, err := r.account()
	if err != nil {
		r.fail(invalidSettings, err.Error())
		return
	}
	if r.backingOff() {
		r.setIssuing(meta.True, st.Failure.Reason, st.Failure.Message)
		return
	}
	if st.Failure.Reason == invalidSettings {
		st.Failure = v1.IssueFailure{}
	}
	key := fmt.Sprint(settings, " ", st.Issued.Serial, " ", st.Failure.Refusals, " ", st.Request, " ", st.Order)
	switch {
	case !r.begun() && !r.answered(): // also with an order, which an Ingress that comes back may find
		r.setIssuing(meta.True, waiting, "the nodes of ingress/"+st.Ingresses[0]+" do not answer challenges yet")
	case st.Order != "":
		order := Order{URL: st.Order, Key: r.spec.NextKey.Plain}
		chain, done := attempt(r, key, func(ctx context.Context) ([]byte, error) { return r.ACME.Complete(ctx, account, host, order) })
		if !done {
			return
		}
		if err := r.accept(chain, order.Key); err != nil {
			r.backOff(&Refusal{Message: "the ACME server sent an unusable certificate: " + err.Error()})
		}
	default:
		if order, done := attempt(r, key, func(ctx context.Context) (Order, error) { return r.ACME.Order(ctx, account, host) }); done {
			st.Order, r.spec.NextKey = order.URL, meta.Secret{Plain: order.Key}
		}
	}
}

// attempt runs a step of an order, and records how it fails.
func attempt[T any](r *renewal, key string, step func(context.Context) (T, error)) (value T, done bool) {
	p := control.Work[T]{Key: key, Run: func(ctx context.Context) (T, error) {
		value, err := step(ctx)
		if errors.As(err, new(*Refusal)) {
			err = control.Permanent(err) // its backoff has to outlast this leader
		}
		return value, err
	}}.Want(r.tx)
	switch refusal, isRefusal := errors.AsType[*Refusal](p.Err); {
	case isRefusal:
		r.backOff(refusal)
	case p.Err == nil:
		r.setIssuing(meta.True, ordered, "a certificate is being ordered from "+r.spec.ACME.Directory)
	case p.Runs > 1 && r.status.Failure.Reason == unreachable: // a link that is down fails in many ways, and none is worth a write
	default:
		r.fail(unreachable, p.Err.Error())
	}
	return p.Value, p.Done()
}

// backingOff reports whether the next attempt has to wait. A failure in the future was recorded by a clock that was ahead.
func (r *renewal) backingOff() bool {
	f := &r.status.Failure
	if f.Time.Sub(r.now) > time.Hour {
		f.Time, f.RetryAt = r.now, r.now.Add(max(f.RetryAt.Sub(f.Time), 0))
	}
	return f.RetryAt.After(r.now)
}

func (r *renewal) backOff(refusal *Refusal) {
	reason, f := rateLimited, &r.status.Failure
	if !refusal.Busy {
		reason = refused
		r.dropOrder()
	}
	r.fail(reason, refusal.Message)
	first := firstBackoff
	if refusal.Busy && refusal.RetryAfter > 0 {
		first = time.Second // the server's wait applies, unless it is busy again and again
	}
	const doublings = 14 // to reach maxBackoff
	wait := min(first<<min(f.Refusals, doublings), maxBackoff)
	if f.Refusals >= persistentRefusals && !refusal.Busy { // nobody can end the wait of a rate limit, so that stays short
		wait = persistentBackoff
	}
	f.Refusals, f.Time, f.RetryAt = f.Refusals+1, r.now, r.now.Add(max(wait, refusal.RetryAfter))
}

// begun reports whether an order may be on its way to the server. It is not cancelled because nodes have yet to see another change.
func (r *renewal) begun() bool {
	reason := r.status.Conditions.Find(v1.ConditionIssuing).Reason
	return reason == ordered || reason == unreachable
}

// answered reports whether the nodes of an Ingress answer the challenges of the host for this account.
func (r *renewal) answered() bool {
	return slices.ContainsFunc(r.status.Ingresses, func(name string) bool {
		i, ok := control.Get[v1.Ingress](r.tx, name)
		return ok && v1.AnswersChallenges(i) && v1.IngressChallenges(i)[r.spec.Host] == r.issuer.Spec.Thumbprint
	})
}

// privateDomains are reserved, or in wide use for local networks.
var privateDomains = strings.Fields("example example.com example.net example.org test invalid localhost local internal lan home home.arpa corp")

func isPrivate(host string) bool {
	below := func(domain string) bool { return strings.HasSuffix("."+host, "."+domain) }
	return !strings.Contains(host, ".") || slices.ContainsFunc(privateDomains, below)
}

// account returns the account, and a text without secrets that changes with it. Errors do not quote the Secret.
func (r *renewal) account() (a Account, settings string, err error) {
	acme := r.spec.ACME
	if (acme.Directory == v1.LetsEncrypt || acme.Directory == v1.LetsEncryptStaging) && isPrivate(r.spec.Host) {
		return a, "", fmt.Errorf("%s is not a public name, so Let's Encrypt cannot validate it; use a name of your own domain, or the issuer Internal", r.spec.Host)
	}
	a = Account{Directory: acme.Directory, Email: acme.Email, Key: r.issuer.Spec.Key.Plain}
	settings = fmt.Sprint(r.of.Metadata.UID, " ", r.issuer.Spec.Thumbprint, " ", acme)
	if acme.Secret == "" {
		return a, settings, nil
	}
	secret, ok := control.Get[v1.Secret](r.tx, acme.Secret)
	if !ok {
		return a, "", fmt.Errorf("secret %s does not exist", acme.Secret)
	}
	values, err := v1.ValuesOf(secret)
	if err == nil {
		err = a.read(values)
	}
	if err != nil {
		return a, "", fmt.Errorf("secret %s: %w", acme.Secret, err)
	}
	return a, fmt.Sprint(settings, " ", v1.ContentVersion(secret)), nil
}

// read takes the values of the Secret of an account.
func (a *Account) read(values v1.Values) (err error) {
	a.CA, a.BindingID = values["ca"], strings.TrimSpace(string(values["eab-kid"]))
	encoded := strings.NewReplacer("+", "-", "/", "_", "=", "").Replace(strings.TrimSpace(string(values["eab-hmac-key"])))
	switch a.BindingKey, err = base64.RawURLEncoding.DecodeString(encoded); {
	case err != nil:
		return errors.New("eab-hmac-key is not in base64, the form in which the operator of the ACME server provides it")
	case (a.BindingID == "") != (len(a.BindingKey) == 0):
		return errors.New("it needs both eab-kid and eab-hmac-key, or neither")
	case len(a.CA) > 0 && !x509.NewCertPool().AppendCertsFromPEM(a.CA):
		return errors.New("ca is not a certificate in PEM")
	case len(a.CA) == 0 && a.BindingID == "":
		return errors.New("it has none of the keys ca, eab-kid and eab-hmac-key")
	}
	return nil
}
