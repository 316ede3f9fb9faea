package v1

import (
	"crypto/sha256"
	"encoding/base32"
	"encoding/pem"
	"strconv"
	"strings"
	"time"

	"warren.io/warren/apis/meta"
)

// Authority is the certificate authority of the cluster. There is one, created with the first manager that other nodes can reach. Only
// managers write it.
type Authority = meta.Resource[AuthoritySpec, AuthorityStatus]

// AuthorityName is the name of the one Authority.
const AuthorityName = "cluster"

// AuthoritySpec is written by the managers.
type AuthoritySpec struct {
	// Certificate is the CA certificate, in PEM, that signs the certificates of nodes and users.
	Certificate string `json:"certificate"`
	// Key is the private key of Certificate. It is stored encrypted, and not shown.
	Key meta.Secret `json:"key,omitzero"`
	// Number counts the rotations. The first authority of a cluster has number 0.
	Number int `json:"number,omitempty"`
	// Next, in PEM, is the certificate that will replace Certificate. It is trusted already.
	Next string `json:"next,omitempty"`
	// NextKey is the private key of Next. It is stored encrypted, and not shown.
	NextKey meta.Secret `json:"nextKey,omitzero"`
	// Former, in PEM, is the certificate that Certificate replaced. It is still trusted.
	Former string `json:"former,omitempty"`
	// Endorsement, in PEM, is the newer of two authorities, signed by the older one.
	Endorsement string `json:"endorsement,omitempty"`
	// DataKey encrypts all secrets of the cluster. It is itself encrypted with the unlock key, and not shown.
	DataKey string `json:"dataKey,omitempty"`
	// DataKeyNumber counts the rotations of DataKey.
	DataKeyNumber int `json:"dataKeyNumber,omitempty"`
	// FormerKeys decrypt secrets that were encrypted with earlier data keys. They are stored encrypted, and not shown.
	FormerKeys meta.Secret `json:"formerKeys,omitzero"`
	// Autolock makes managers start locked: the unlock key is not on their disks, and an administrator must enter it.
	Autolock bool `json:"autolock,omitempty"`
}

// AuthorityStatus is written by the managers.
type AuthorityStatus struct {
	// FormerNodes says what the machines knew that have left the cluster, oldest first.
	FormerNodes *[]FormerNode `json:"formerNodes,omitempty"`
	// UnlockKeyNumber counts the changes of the unlock key since the first of them left.
	UnlockKeyNumber int `json:"unlockKeyNumber,omitempty"`
}

// Former returns FormerNodes, which is a pointer so that the status stays comparable, as it was released.
func (s *AuthorityStatus) Former() []FormerNode {
	if s.FormerNodes == nil {
		return nil
	}
	return *s.FormerNodes
}

// FormerNode is a machine whose node was removed, or whose place a recovery has taken.
type FormerNode struct {
	// Name is that of the node. Another machine may have it now.
	Name string `json:"name"`
	// Left is when it left. It is empty after the forced drain that comes before a removal.
	Left time.Time `json:"left,omitzero"`
	// Backup is when the backup of the recovery was made. What the machine learned later is unknown.
	Backup time.Time `json:"backup,omitzero"`
	// Secrets are those that it knew.
	Secrets []KnownSecret `json:"secrets,omitempty"`
}

// KnownSecret identifies a secret value without revealing it.
type KnownSecret struct {
	// Object holds the value.
	Object meta.Owner `json:"object"`
	// Key tells the values of an object apart.
	Key string `json:"key"`
	// Version changes with the value, but not when that is encrypted anew.
	Version string `json:"version"`
}

// Kind implements meta.Spec.
func (*AuthoritySpec) Kind() string { return "Authority" }

// Default implements meta.Spec.
func (*AuthoritySpec) Default() {}

// Validate implements meta.Spec.
func (*AuthoritySpec) Validate(*meta.Problems, string) {}

// Secrets implements meta.SecretHolder.
func (s *AuthoritySpec) Secrets() map[string]*meta.Secret {
	return map[string]*meta.Secret{"spec.key": &s.Key, "spec.nextKey": &s.NextKey, "spec.formerKeys": &s.FormerKeys}
}

// TrustBundle returns all trusted certificates in PEM, the signing one first.
func (s *AuthoritySpec) TrustBundle() string { return s.Certificate + s.Next + s.Former }

// Fingerprints returns the fingerprints of the certificates in a PEM text, in order.
func Fingerprints(text string) (out []string) {
	for rest := []byte(text); ; {
		var block *pem.Block
		if block, rest = pem.Decode(rest); block == nil {
			return out
		}
		out = append(out, Fingerprint(block.Bytes))
	}
}

// fingerprintSize is the length of a fingerprint in characters of base32: 130 bits.
const fingerprintSize = 26

// Fingerprint returns the fingerprint of a certificate in DER. It names an authority by its content.
func Fingerprint(cert []byte) string {
	sum := sha256.Sum256(cert)
	return strings.ToLower(base32.StdEncoding.EncodeToString(sum[:]))[:fingerprintSize]
}

// Redact implements meta.Redacter.
func (s *AuthoritySpec) Redact() { s.DataKey = "" }

var authorityColumns = []meta.Column{
	column("NUMBER", func(a *Authority, _ time.Time) string { return strconv.Itoa(a.Spec.Number) }),
	column("GENERATION", func(a *Authority, _ time.Time) string { return strconv.FormatInt(a.Metadata.Generation, 10) }),
	column("AGE", func(a *Authority, now time.Time) string { return Age(a.Metadata.Created, now) }),
}
