package v1

import (
	"cmp"
	"crypto/sha256"
	"encoding/hex"
	"time"

	"warren.io/warren/apis/meta"
)

// Issuer holds the key with which the cluster obtains certificates for Ingresses: the key of its own certificate authority, or of its account
// at an ACME server. The leader creates it on first use, and it remains until an administrator deletes it.
type Issuer = meta.Resource[IssuerSpec, IssuerStatus]

// IssuerSpec is immutable.
type IssuerSpec struct {
	// Type is ACME or Internal.
	Type IssuerType `json:"type"`
	// Directory is the URL of the ACME server's directory.
	Directory string `json:"directory,omitempty"`
	// Thumbprint identifies the key of the ACME account. Nodes answer challenges with it.
	Thumbprint string `json:"thumbprint,omitempty"`
	// Certificate, in PEM, is that of the internal authority, which clients have to trust.
	Certificate string `json:"certificate,omitempty"`
	// Key is the private key. It is stored encrypted, and not shown.
	Key meta.Secret `json:"key,omitzero"`
}

// IssuerStatus is empty in this release.
type IssuerStatus struct{}

// IssuerType says who signs a certificate.
type IssuerType string

// The values of IssuerType.
const (
	IssuerACME     IssuerType = "ACME"
	IssuerInternal IssuerType = "Internal"
)

// InternalIssuerName is the name of the Issuer of the type Internal.
const InternalIssuerName = "internal"

// IssuerName returns the name of the Issuer of a type and, for ACME, a directory.
func IssuerName(t IssuerType, directory string) string {
	if t == IssuerInternal {
		return InternalIssuerName
	}
	return "acme-" + nameSuffix(directory)
}

// nameSuffix tells objects apart whose names cannot hold all of a text.
func nameSuffix(text string) string {
	sum := sha256.Sum256([]byte(text))
	return hex.EncodeToString(sum[:4])
}

// Kind implements meta.Spec.
func (*IssuerSpec) Kind() string { return "Issuer" }

// Default implements meta.Spec.
func (*IssuerSpec) Default() {}

// Validate implements meta.Spec.
func (*IssuerSpec) Validate(*meta.Problems, string) {}

// Secrets implements meta.SecretHolder.
func (s *IssuerSpec) Secrets() map[string]*meta.Secret {
	return map[string]*meta.Secret{"spec.key": &s.Key}
}

// Fingerprint names the internal authority by its certificate. It is "" for an ACME account.
func (s *IssuerSpec) Fingerprint() string {
	return cmp.Or(Fingerprints(s.Certificate)...)
}

var issuerColumns = []meta.Column{
	column("TYPE", func(i *Issuer, _ time.Time) string { return string(i.Spec.Type) }),
	column("DIRECTORY", func(i *Issuer, _ time.Time) string { return cmp.Or(i.Spec.Directory, "-") }),
	column("AGE", func(i *Issuer, now time.Time) string { return Age(i.Metadata.Created, now) }),
}

// IssuerKind describes the kind Issuer.
var IssuerKind = meta.Define[IssuerSpec, IssuerStatus](meta.Kind{Columns: issuerColumns, UserDeletes: true})
