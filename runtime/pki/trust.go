package pki

import (
	"bytes"
	"crypto/x509"
	"encoding/pem"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"time"

	v1 "warren.io/warren/apis/v1"
	"warren.io/warren/runtime/encryption"
	"warren.io/warren/runtime/store"
	"warren.io/warren/runtime/store/durable"
)

// parseCerts parses certificates in PEM, at least one.
func parseCerts(text string) (out []*x509.Certificate, err error) {
	for rest := []byte(text); ; {
		var block *pem.Block
		if block, rest = pem.Decode(rest); block == nil {
			break
		}
		c, err := x509.ParseCertificate(block.Bytes)
		if err != nil {
			return nil, err
		}
		out = append(out, c)
	}
	if len(out) == 0 {
		return nil, errors.New("not a PEM-encoded certificate")
	}
	return out, nil
}

func encodeCerts(all []*x509.Certificate) (out string) {
	for _, c := range all {
		out += encodePEM("CERTIFICATE", c.Raw)
	}
	return out
}

// readTrustBundle returns the authorities that dir trusts, first the one that signs. There are several while the cluster replaces its
// authority.
func readTrustBundle(dir string) ([]*x509.Certificate, error) {
	path := filepath.Join(dir, authorityFile+".crt")
	data, err := readText(path)
	if err != nil {
		return nil, err
	}
	all, err := parseCerts(string(data))
	if err != nil {
		return nil, fmt.Errorf("%s: %w", path, err)
	}
	return all, nil
}

// SetTrustBundle makes dir trust these authorities, in PEM, and no others.
func SetTrustBundle(dir, authorities string) error {
	if _, err := parseCerts(authorities); err != nil {
		return fmt.Errorf("authorities of the cluster: %w", err)
	}
	if was, err := os.ReadFile(filepath.Join(dir, authorityFile+".crt")); err == nil && bytes.Equal(was, []byte(authorities)) {
		return nil
	}
	return durable.Write(filepath.Join(dir, authorityFile+".crt"), []byte(authorities))
}

// TrustBundleID returns the fingerprints of the authorities that dir trusts, sorted and joined with commas, or "".
func TrustBundleID(dir string) string {
	all, err := readTrustBundle(dir)
	if err != nil {
		return ""
	}
	pins := v1.Fingerprints(encodeCerts(all))
	slices.Sort(pins)
	return strings.Join(pins, ",")
}

// syncTrustBundle makes a manager trust the authorities in its copy of the Authority, if a kill has prevented that. It returns the
// endorsement of the newer of two authorities by the older one, or nil.
func syncTrustBundle(dir string) (endorsement *x509.Certificate, err error) {
	a, err := readSealedAuthority(dir)
	if err != nil || a.Spec.Certificate == "" {
		return nil, nil // its plain key is there, or nothing; damage is reported by those who open it
	}
	if err := SetTrustBundle(dir, a.Spec.TrustBundle()); err != nil || a.Spec.Endorsement == "" {
		return nil, err
	}
	all, err := parseCerts(a.Spec.Endorsement)
	if err != nil {
		return nil, err
	}
	return all[0], nil
}

// findSigner returns the authority that has signed a certificate, or nil.
func findSigner(cert *x509.Certificate, all []*x509.Certificate) *x509.Certificate {
	for _, ca := range all {
		if cert.CheckSignatureFrom(ca) == nil {
			return ca
		}
	}
	return nil
}

// certPool returns authorities as roots. They count from the beginning of time, since one may be dated by a clock that was ahead.
func certPool(all ...*x509.Certificate) *x509.CertPool {
	p := x509.NewCertPool()
	for _, c := range all {
		root := *c
		root.NotBefore = time.Time{}
		p.AddCert(&root)
	}
	return p
}

// endorsedBy returns the authorities, among those that a manager presents, that a trusted one endorses. The authorities sign nothing else
// that can sign. (They allow no intermediates, so only those who check here accept them.)
func endorsedBy(believed, shown []*x509.Certificate) (out []*x509.Certificate) {
	for _, c := range shown {
		if c.IsCA && c.BasicConstraintsValid && findSigner(c, believed) != nil {
			out = append(out, c)
		}
	}
	return out
}

// presentedAuthorities returns the authorities in a manager's certificate chain. Whoever has verified the manager may trust them.
func presentedAuthorities(chain []*x509.Certificate) (out []*x509.Certificate) {
	for _, c := range chain[1:] {
		if c.IsCA && c.CheckSignatureFrom(c) == nil {
			out = append(out, c)
		}
	}
	return out
}

func authorityTemplate() *x509.Certificate {
	t := template("warren", "")
	t.IsCA, t.BasicConstraintsValid, t.KeyUsage = true, true, x509.KeyUsageCertSign
	t.MaxPathLenZero = true
	t.NotBefore = time.Unix(0, 0) // etcd asks the machine's clock, and all managers may have booted in 1970
	return t
}

// Rotation creates and opens authorities for the controller that replaces them.
type Rotation struct{ Ring *encryption.Keyring }

// Open returns an Authority with its keys decrypted.
func (r Rotation) Open(a *v1.Authority) (*v1.Authority, error) {
	o := store.Decrypt(a.Clone(), r.Ring).(*v1.Authority)
	if o.Spec.Key.Plain == nil || o.Spec.Next != "" && o.Spec.NextKey.Plain == nil {
		return nil, fmt.Errorf("%w here: %w", errSealed, encryption.ErrLocked)
	}
	return o, nil
}

// Make makes a new authority, endorsed by the present one.
func (Rotation) Make(opened *v1.Authority) (certificate, endorsement string, key []byte, err error) {
	old, err := parsePair(opened.Spec.Certificate, opened.Spec.Key.Plain)
	if err != nil {
		return "", "", nil, err
	}
	ca, err := issue(pair{}, authorityTemplate())
	if err != nil {
		return "", "", nil, err
	}
	vouches, err := sign(old, authorityTemplate(), &ca.key.PublicKey)
	if err != nil {
		return "", "", nil, err
	}
	key, err = x509.MarshalECPrivateKey(ca.key)
	return encodePEM("CERTIFICATE", ca.cert.Raw), encodePEM("CERTIFICATE", vouches.Raw), key, err
}

// needsReissue reports whether a certificate has to be renewed because another authority signs now.
func needsReissue(cert *x509.Certificate, all []*x509.Certificate) bool {
	return len(all) > 0 && cert.CheckSignatureFrom(all[0]) != nil
}
