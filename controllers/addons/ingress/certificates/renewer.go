package certificates

import (
	"context"
	"crypto/tls"
	"fmt"
	"maps"
	"strings"
	"time"

	"warren.io/warren/apis/meta"
	v1 "warren.io/warren/apis/v1"
	"warren.io/warren/controllers/internal/trigger"
	"warren.io/warren/runtime/control"
)

// Renewer works on one Certificate at a time. It gets a certificate when there is none or the present one is due, and keeps that until it
// has the next.
type Renewer struct {
	Keys Keys
	ACME ACME
}

// Contract implements control.Controller.
func (Renewer) Contract() control.Contract {
	return control.Contract{
		Name: "renewer", Kind: "Certificate", Runs: control.OnLeader, Batch: true,
		Reads: []control.Input{
			{Kind: "Certificate"}, {Kind: "Issuer", Items: trigger.All}, {Kind: "Cluster", Same: control.Same(sameContent), Items: trigger.All},
			{Kind: "Secret", Dependents: usersOfSecret}, control.On(nowAnswered),
		},
		Writes: []string{"Certificate.spec.{content,nextKey}", "Certificate.status.{issued,order,failure,request,requested,conditions}"},
	}
}

func usersOfSecret(s *control.Snapshot, key meta.Key) []string {
	return trigger.Names(s, v1.CertificateKind, func(c *v1.Certificate) bool { return c.Spec.ACME.Secret == key.Name })
}

// nowAnswered returns the certificates of an Ingress whose nodes have begun to answer its challenges.
func nowAnswered(old, new *v1.Ingress) (names []string) {
	if new == nil || !v1.AnswersChallenges(new) {
		return nil
	}
	wasAnswering := old != nil && v1.AnswersChallenges(old)
	if wasAnswering && maps.Equal(v1.IngressChallenges(old), v1.IngressChallenges(new)) {
		return nil
	}
	for _, spec := range v1.WantedCertificates(new) {
		names = append(names, spec.Name())
	}
	return names
}

// Reasons of the condition Issuing. Those from invalidSettings on are failures.
const (
	valid   = "Valid"
	unused  = "Unused"
	waiting = "Waiting"
	ordered = "Ordering"

	invalidSettings = "InvalidSettings"
	unreachable     = "Unreachable"
	refused         = "Refused"
	rateLimited     = "RateLimited"
)

// An internal certificate is valid from a month ago, for clients whose clocks are slow. Apple's devices refuse long lifetimes.
const (
	internalBackdate = 30 * 24 * time.Hour
	internalLifetime = 390 * 24 * time.Hour
)

// renewal is one reconcile.
type renewal struct {
	Renewer
	tx     *control.Tx
	of     *v1.Certificate
	spec   *v1.CertificateSpec // as it will be
	status *v1.CertificateStatus
	issuer *v1.Issuer // nil if there is none yet
	now    time.Time
	slow   bool // now is only an estimate
}

// Reconcile implements control.Controller.
func (c Renewer) Reconcile(_ context.Context, tx *control.Tx, name string) (control.Result, error) {
	cert, ok := control.Get[v1.Certificate](tx, name)
	if !ok {
		return control.Result{}, nil
	}
	next := meta.CloneOf(cert)
	r := &renewal{Renewer: c, tx: tx, of: cert, spec: &next.Spec, status: &next.Status, now: tx.Now().UTC()}
	if estimate := c.Keys.Estimate(); estimate.Sub(r.now) > time.Hour {
		r.now, r.slow = estimate.UTC(), true
	}
	r.issuer, _ = control.Get[v1.Issuer](tx, cert.Spec.IssuerName())
	if why := unreadable(cert); why != "" {
		if r.issuer == nil || r.issuer.Spec.Key.DecryptError != "" {
			return control.Result{}, nil // the manager is locked, and runs all controllers again when that ends
		}
		tx.Warn(cert, "Damaged", "a key cannot be read, so it is replaced: %s", why)
		if cert.Spec.Content.DecryptError != "" {
			r.spec.Content, r.status.Issued = meta.Secret{}, v1.IssuedCertificate{}
		}
		r.dropOrder()
	}
	r.takeRequest()
	r.followAdvice()
	r.step()
	r.setReady()
	control.Modify(tx, cert, func(c *v1.Certificate) { c.Spec, c.Status = next.Spec, next.Status })
	r.requeue()
	return tx.Result(), nil
}

// takeRequest notes a request for a renewal. It ends a backoff, but not a wait that the server has asked for.
func (r *renewal) takeRequest() {
	st := r.status
	request := r.of.Metadata.Annotations[v1.AnnotationRenewAt]
	if request == "" || request == st.Request {
		return
	}
	if st.Request, st.Requested = request, true; st.Failure.Reason != rateLimited {
		st.Failure = v1.IssueFailure{}
	}
}

func (r *renewal) step() {
	switch {
	case len(r.status.Ingresses) == 0:
		r.setIssuing(meta.False, unused, "no Ingress asks for it, so it is not renewed")
	case !r.due():
		r.status.Failure = v1.IssueFailure{}
		r.setValid()
	case forbidden(r.tx, r.spec) != "":
		r.fail(invalidSettings, forbidden(r.tx, r.spec))
	case r.issuer == nil:
		r.setIssuing(meta.True, waiting, "the issuer "+r.spec.IssuerName()+" does not exist yet")
	case r.issuer.Spec.Key.Locked:
		r.setIssuing(meta.True, waiting, "the leader is locked; run warrenctl cluster unlock")
	case r.issuer.Spec.Key.DecryptError != "":
		r.fail(invalidSettings, "the key of the issuer "+r.spec.IssuerName()+" cannot be read: "+r.issuer.Spec.Key.DecryptError)
	case r.spec.Issuer == v1.IssuerInternal:
		r.sign()
	default:
		r.order()
	}
}

func (r *renewal) due() bool {
	st := r.status
	switch {
	case st.Issued.Serial == "" || st.Requested || st.Order != "" || !r.now.Before(st.Issued.RenewAt(r.now)):
		return true
	case r.spec.Issuer != v1.IssuerInternal || r.issuer == nil:
		return false
	}
	// One that is not valid yet was signed by a clock that was ahead, unless this one is slow.
	return st.Issued.Authority != r.issuer.Spec.Fingerprint() || !r.slow && r.now.Before(st.Issued.NotBefore)
}

// requeue requests a run for when the clock alone may change something.
func (r *renewal) requeue() {
	r.tx.RequeueAfter(recheck)
	for _, t := range []time.Time{r.status.Issued.RenewAt(r.now), r.status.Issued.NotAfter, r.status.Failure.RetryAt} {
		if t.After(r.now) {
			r.tx.RequeueAfter(waitUntil(t, r.now))
		}
	}
}

func (r *renewal) sign() {
	if domain, wild := strings.CutPrefix(r.spec.Host, "*."); wild && !strings.Contains(domain, ".") {
		r.fail(invalidSettings, "browsers and curl refuse a wildcard for a whole top-level domain; list the names in hosts, or use one like *.shop."+domain)
		return
	}
	from := r.now.Add(-internalBackdate)
	chain, key, err := r.Keys.Sign(&r.issuer.Spec, r.spec.Host, from, from.Add(internalLifetime))
	if err == nil {
		err = r.accept(chain, key)
	}
	if err != nil {
		r.fail(invalidSettings, "the internal authority cannot sign: "+err.Error())
	}
}

// accept replaces the certificate, if the new one is for its key and the host.
func (r *renewal) accept(chain, key []byte) error {
	pair, err := tls.X509KeyPair(chain, key)
	if err != nil {
		return err
	}
	leaf, st := pair.Leaf, r.status
	if err := leaf.VerifyHostname(strings.Replace(r.spec.Host, "*", "any", 1)); err != nil {
		return err
	}
	r.spec.Content = meta.Secret{Plain: v1.Values{v1.TLSCert: chain, v1.TLSKey: key}.Encode()}
	st.Issued = v1.IssuedCertificate{Serial: leaf.SerialNumber.Text(16), Signer: leaf.Issuer.CommonName, Authority: r.issuer.Spec.Fingerprint(),
		NotBefore: leaf.NotBefore, NotAfter: leaf.NotAfter, Received: r.now}
	st.Failure, st.Requested = v1.IssueFailure{}, false
	r.dropOrder()
	r.setValid()
	r.tx.Event(r.of, "Issued", "a certificate for %s, valid until %s", r.spec.Host, leaf.NotAfter.Format(time.DateOnly))
	return nil
}

func (r *renewal) dropOrder() { r.spec.NextKey, r.status.Order = meta.Secret{}, "" }

// fail records a failure. It leaves the backoff as it is.
func (r *renewal) fail(reason, message string) {
	if f := &r.status.Failure; f.Reason != reason || f.Message != message {
		f.Reason, f.Message, f.Time = reason, message, r.now
		r.tx.Warn(r.of, reason, "no certificate for %s: %s", r.spec.Host, message)
	}
	r.setIssuing(meta.True, reason, message)
}

func (r *renewal) setValid() { r.setIssuing(meta.False, valid, "") }

func (r *renewal) setIssuing(is meta.ConditionStatus, reason, message string) {
	r.status.Conditions = r.status.Conditions.With(meta.Condition{Type: v1.ConditionIssuing, Status: is, Reason: reason, Message: message}, r.now)
}

func (r *renewal) setReady() {
	is := meta.Condition{Type: v1.ConditionReady, Status: meta.False}
	switch issued := r.status.Issued; {
	case issued.Serial == "":
		is.Reason, is.Message = "NotIssued", "there is no certificate yet"
	case !r.now.Before(issued.NotAfter):
		is.Reason, is.Message = "Expired", fmt.Sprintf("it expired at %s", issued.NotAfter.Format(time.RFC3339))
	default:
		is.Status, is.Reason, is.Message = meta.True, "Issued", fmt.Sprintf("it is valid until %s", issued.NotAfter.Format(time.RFC3339))
	}
	r.status.Conditions = r.status.Conditions.With(is, r.now)
}
