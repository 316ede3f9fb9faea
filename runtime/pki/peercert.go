package pki

import (
	"crypto/ecdsa"
	"crypto/elliptic"
	"crypto/rand"
	"crypto/x509"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"time"

	v1 "warren.io/warren/apis/v1"
)

// PeerCert are the PEM files with which a manager connects to the others.
type PeerCert struct{ Cert, Key, CA string }

// OpenPeerCert returns the files in dir and the fingerprint of the key. It issues a certificate if there is none, as on the first manager,
// or if the present one expires soon, is not valid yet, is not a manager's, or is signed by a former authority.
func OpenPeerCert(dir, name string) (m PeerCert, id string, err error) {
	m = PeerCert{Cert: filepath.Join(dir, nodeFile+".crt"), Key: filepath.Join(dir, nodeFile+".key"), CA: filepath.Join(dir, authorityFile+".crt")}
	systemClock.load(dir)
	p, err := loadPair(dir, nodeFile)
	if err != nil { // a new manager, or a disk has lost the key: the others learn the next one
		p.key, err = ecdsa.GenerateKey(elliptic.P256(), rand.Reader)
	}
	if err != nil {
		return m, "", fmt.Errorf("keys in %s: %w", dir, err)
	}
	if _, err := syncTrustBundle(dir); err != nil {
		return m, "", fmt.Errorf("keys in %s: %w", dir, err)
	}
	if p.cert == nil || authorityReplaced(dir, p.cert) || !slices.Contains(p.cert.DNSNames, v1.ManagerName) || untilRenewal(p.cert, Now()) <= 0 {
		err := signPeerCert(dir, name, p)
		if p.cert != nil && errors.Is(err, errSealed) {
			err = nil // the old certificate is used until somebody unlocks the authority
		}
		if err != nil {
			return m, "", fmt.Errorf("keys in %s: %w", dir, err)
		}
	}
	id, err = keyFingerprint(&p.key.PublicKey)
	return m, id, err
}

// authorityReplaced reports whether another authority signs now. It needs the authority's key for that.
func authorityReplaced(dir string, cert *x509.Certificate) bool {
	if _, err := os.Stat(filepath.Join(dir, sealedFile)); err != nil {
		return false
	}
	ca, err := openAuthority(dir)
	return err == nil && needsReissue(cert, []*x509.Certificate{ca.cert})
}

func signPeerCert(dir, name string, p pair) error {
	ca, err := openAuthority(dir)
	if err != nil {
		return err
	}
	t := nodeTemplate(name, v1.RoleManager, Now())
	if p.cert, err = sign(ca, t, &p.key.PublicKey); err != nil {
		return err
	}
	return errors.Join(p.save(dir, nodeFile), systemClock.save(dir))
}

// nodeTemplate returns the template for the certificate of a node. That of a manager is valid as a server's, too.
func nodeTemplate(name string, role v1.Role, now time.Time) *x509.Certificate {
	t := template(name, role)
	t.NotBefore, t.NotAfter = now.Add(-backdate), now.Add(nodeLifetime)
	t.KeyUsage, t.ExtKeyUsage = x509.KeyUsageDigitalSignature, []x509.ExtKeyUsage{x509.ExtKeyUsageClientAuth}
	if role == v1.RoleManager {
		t.ExtKeyUsage, t.DNSNames = append(t.ExtKeyUsage, x509.ExtKeyUsageServerAuth), []string{v1.ManagerName}
	}
	return t
}
