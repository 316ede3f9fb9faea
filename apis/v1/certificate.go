package v1

import (
	"cmp"
	"fmt"
	"strings"
	"time"

	"warren.io/warren/apis/meta"
)

// Certificate is the certificate of one host from one issuer. The leader creates it for the Ingresses that request it, renews it as long as
// one does, and deletes it when it is no longer of use.
type Certificate = meta.Resource[CertificateSpec, CertificateStatus]

// CertificateSpec is written by the leader.
type CertificateSpec struct {
	// Host is a name, a wildcard or an IP address.
	Host string `json:"host"`
	// Issuer is "ACME" or "Internal".
	Issuer IssuerType `json:"issuer"`
	// ACME has the settings of the first Ingress that asks for the certificate.
	ACME ACME `json:"acme,omitzero"`
	// Content holds the certificate chain and its key. It is stored encrypted, and not shown.
	Content meta.Secret `json:"content,omitzero"`
	// NextKey is the key of the order that is under way, so that another leader can complete it. It is stored encrypted, and not shown.
	NextKey meta.Secret `json:"nextKey,omitzero"`
}

// CertificateStatus is written by the leader.
type CertificateStatus struct {
	// Ingresses are those that ask for the certificate. It is not renewed if there are none.
	Ingresses []string `json:"ingresses,omitempty"`
	// Issued describes the present certificate, if there is one.
	Issued IssuedCertificate `json:"issued,omitzero"`
	// Order is the URL of the ACME order that is under way.
	Order string `json:"order,omitempty"`
	// Failure is why the last attempt has failed. It is removed when one succeeds.
	Failure IssueFailure `json:"failure,omitzero"`
	// Request is the last request of warrenctl certificate renew that the leader has seen, and Requested is true until it is fulfilled.
	Request   string `json:"request,omitempty"`
	Requested bool   `json:"requested,omitempty"`
	// Conditions: Ready is True while there is a certificate that has not expired. Issuing is True while a new one is due.
	Conditions meta.Conditions `json:"conditions,omitempty"`
}

// IssuedCertificate describes a certificate.
type IssuedCertificate struct {
	// Serial is its serial number, in hexadecimal.
	Serial string `json:"serial"`
	// Signer is the name of the authority that has signed it.
	Signer string `json:"signer,omitempty"`
	// Authority is the fingerprint of the internal authority, if that has signed it.
	Authority string `json:"authority,omitempty"`
	// NotBefore and NotAfter limit its validity.
	NotBefore time.Time `json:"notBefore"`
	NotAfter  time.Time `json:"notAfter"`
	// Received is when the cluster got it, by the clock of the leader.
	Received time.Time `json:"received"`
}

// IssueFailure is a failure to get a certificate.
type IssueFailure struct {
	// Reason is a word for programs, Message a sentence for people.
	Reason  string `json:"reason"`
	Message string `json:"message"`
	// Time is when it was recorded.
	Time time.Time `json:"time"`
	// Refusals counts the attempts in a row that the ACME server has refused, and RetryAt is the earliest time of the next one.
	Refusals int       `json:"refusals,omitempty"`
	RetryAt  time.Time `json:"retryAt,omitzero"`
}

// ConditionIssuing of a Certificate is True while a new certificate is due.
const ConditionIssuing = "Issuing"

// AnnotationRenewAt of a Certificate is when somebody last asked for a renewal.
const AnnotationRenewAt = "warren.io/renew-at"

// Kind implements meta.Spec.
func (*CertificateSpec) Kind() string { return "Certificate" }

// Default implements meta.Spec.
func (*CertificateSpec) Default() {}

// Validate implements meta.Spec.
func (*CertificateSpec) Validate(*meta.Problems, string) {}

// Secrets implements meta.SecretHolder.
func (s *CertificateSpec) Secrets() map[string]*meta.Secret {
	return map[string]*meta.Secret{"spec.content": &s.Content, "spec.nextKey": &s.NextKey}
}

// Prepare implements meta.Preparer. Users write a Certificate only to annotate it, and without the keys, which they cannot read.
func (s *CertificateSpec) Prepare(old any, p *meta.Problems) {
	was, ok := old.(*CertificateSpec)
	if !ok || s.Host != was.Host || s.Issuer != was.Issuer || s.ACME != was.ACME {
		p.Add("spec", "is written by the cluster; ask for a certificate in spec.tls of an Ingress")
		return
	}
	*s = *meta.CloneOf(was)
}

// IssuerName returns the name of the Issuer of the certificate.
func (s *CertificateSpec) IssuerName() string { return IssuerName(s.Issuer, s.ACME.Directory) }

// Name returns the name of the Certificate. It follows from host and issuer alone, so an Ingress that comes back finds it again.
func (s *CertificateSpec) Name() string {
	suffix := "-" + nameSuffix(s.IssuerName()+" "+s.Host)
	name := strings.ReplaceAll(strings.ReplaceAll(s.Host, "*", "wildcard"), ":", "-")
	return strings.TrimLeft(name[:min(len(name), meta.MaxName-len(suffix))]+suffix, "-")
}

func (s *CertificateSpec) values() (Values, error) {
	switch c := s.Content; {
	case c.DecryptError != "":
		return nil, fmt.Errorf("its content cannot be read: %s", c.DecryptError)
	case c.Plain == nil:
		return Values{}, nil
	default:
		return DecodeValues(c.Plain)
	}
}

// RenewAt returns when a certificate is due: one from ACME after two thirds of its lifetime, an internal one, which costs nothing, after a
// third. It is zero if there is no certificate.
func (x IssuedCertificate) RenewAt(now time.Time) time.Time {
	third := x.NotAfter.Sub(x.NotBefore) / 3
	if x.Authority != "" {
		return x.NotBefore.Add(third)
	}
	at := x.NotAfter.Add(-third)
	// To a leader whose clock is far ahead each new certificate looks old, and it would order without end.
	if earliest := x.Received.Add(max(third, time.Minute)); !x.Received.IsZero() && !x.Received.After(now) && earliest.After(at) {
		return earliest
	}
	return at
}

// Until formats the time until t with one unit, like "in 3d" or "5m ago".
func Until(t, now time.Time) string {
	switch {
	case t.IsZero():
		return "-"
	case t.After(now):
		return "in " + Age(now, t)
	}
	return Age(t, now) + " ago"
}

// State returns a word for the state of a certificate.
func (s *CertificateStatus) State() string {
	if issuing := s.Conditions.Find(ConditionIssuing); issuing.Reason != "" {
		return issuing.Reason
	}
	return "New"
}

var certificateColumns = []meta.Column{
	column("HOST", func(c *Certificate, _ time.Time) string { return c.Spec.Host }),
	column("ISSUER", func(c *Certificate, _ time.Time) string { return string(c.Spec.Issuer) }),
	column("STATUS", func(c *Certificate, _ time.Time) string { return c.Status.State() }),
	column("EXPIRES", func(c *Certificate, now time.Time) string { return Until(c.Status.Issued.NotAfter, now) }),
	column("RENEWAL", func(c *Certificate, now time.Time) string {
		switch st := &c.Status; {
		case len(st.Ingresses) == 0:
			return "-"
		case st.Conditions.Find(ConditionIssuing).Status != meta.True:
			return Until(st.Issued.RenewAt(now), now)
		case st.Failure.RetryAt.After(now):
			return Until(st.Failure.RetryAt, now)
		}
		return "now"
	}),
	column("AGE", func(c *Certificate, now time.Time) string { return Age(c.Metadata.Created, now) }),
	wideColumn("INGRESSES", func(c *Certificate, _ time.Time) string { return cmp.Or(strings.Join(c.Status.Ingresses, ","), "-") }),
	wideColumn("MESSAGE", func(c *Certificate, _ time.Time) string {
		return cmp.Or(c.Status.Conditions.Find(ConditionIssuing).Message, "-")
	}),
}

// CertificateKind describes the kind Certificate.
var CertificateKind = meta.Define[CertificateSpec, CertificateStatus](meta.Kind{Short: []string{"cert", "certs"}, Columns: certificateColumns,
	UserRequests: true, UserDeletes: true})
