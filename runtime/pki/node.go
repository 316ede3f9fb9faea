package pki

import (
	"crypto/ecdsa"
	"crypto/elliptic"
	"crypto/rand"
	"crypto/sha256"
	"crypto/tls"
	"crypto/x509"
	"crypto/x509/pkix"
	"encoding/hex"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"sync"
	"time"

	v1 "warren.io/warren/apis/v1"
	"warren.io/warren/runtime/internal/dial"
)

// ErrWrongCluster means that the other side belongs to another cluster.
var ErrWrongCluster = dial.ErrWrongCluster

// JoinRequest is the request of a machine or a user for a certificate, with a new key that never leaves the machine.
type JoinRequest struct {
	name string
	pin  string
	key  *ecdsa.PrivateKey

	clock *Clock

	mu  sync.Mutex
	cas []*x509.Certificate // presented by the manager
}

// NewJoinRequest makes a key for a request with a token.
func NewJoinRequest(name, pin string) (*JoinRequest, error) {
	key, err := ecdsa.GenerateKey(elliptic.P256(), rand.Reader)
	return &JoinRequest{name: name, pin: pin, key: key, clock: systemClock}, err
}

// SaveKey saves the key before the request is sent, or takes the one that an earlier attempt has left in dir: if a manager has admitted the
// machine and its answer was lost, it knows the machine by that key.
func (a *JoinRequest) SaveKey(dir string) error {
	if der, err := readPEM(filepath.Join(dir, nodeFile+".key")); err == nil {
		if key, err := x509.ParseECPrivateKey(der); err == nil {
			a.key = key
			return nil
		}
	}
	der, err := x509.MarshalECPrivateKey(a.key)
	if err != nil {
		return err
	}
	return errors.Join(os.MkdirAll(dir, 0o700), writePEM(dir, nodeFile+".key", "EC PRIVATE KEY", der))
}

// ReachedManager reports whether a manager of the right cluster was reached. It may have admitted the machine, even if the call has failed.
func (a *JoinRequest) ReachedManager() bool {
	a.mu.Lock()
	defer a.mu.Unlock()
	return a.cas != nil
}

// CSR returns the certificate request, PKCS #10 in DER.
func (a *JoinRequest) CSR() ([]byte, error) { return newCSR(a.name, a.key) }

func newCSR(name string, key *ecdsa.PrivateKey) ([]byte, error) {
	return x509.CreateCertificateRequest(rand.Reader, &x509.CertificateRequest{Subject: pkix.Name{CommonName: name}}, key)
}

// TLS returns how to connect to a manager: without a certificate, and only if the token names its authority.
func (a *JoinRequest) TLS() *tls.Config {
	return &tls.Config{MinVersion: tls.VersionTLS13, Time: a.clock.Now, InsecureSkipVerify: true, // VerifyConnection does it
		VerifyConnection: func(s tls.ConnectionState) error {
			at := slices.IndexFunc(s.PeerCertificates, func(c *x509.Certificate) bool { return pinOf(c.Raw) == a.pin })
			if at < 0 {
				return ErrWrongCluster
			}
			a.mu.Lock()
			defer a.mu.Unlock()
			if err := a.clock.verifyManager(s.PeerCertificates[at:at+1], s.PeerCertificates); err != nil {
				return err
			}
			a.cas = presentedAuthorities(s.PeerCertificates)
			return nil
		}}
}

// Save saves key and certificates in dir for OpenNode, and the authority if the node is to be a manager.
func (a *JoinRequest) Save(dir string, certificate, authority []byte) error {
	cert, err := x509.ParseCertificate(certificate)
	if err != nil {
		return fmt.Errorf("certificate of this node: %w", err)
	}
	if !a.key.PublicKey.Equal(cert.PublicKey) {
		return errors.New("certificate of this node: it does not match the key")
	}
	if err := os.MkdirAll(dir, 0o700); err != nil {
		return err
	}
	a.mu.Lock()
	defer a.mu.Unlock()
	if err := ImportAuthority(dir, authority); err != nil {
		return err
	}
	if err := SetTrustBundle(dir, encodeCerts(a.cas)); err != nil {
		return err
	}
	if err := (pair{cert, a.key}).save(dir, nodeFile); err != nil {
		return err
	}
	a.clock.setEstimate(cert)
	return a.clock.save(dir)
}

// verifyManager fails if a certificate chain is not that of a manager of a cluster with these authorities. The address does not matter,
// since machines at the edge change theirs.
func (c *Clock) verifyManager(believed, chain []*x509.Certificate) error {
	cert, roots := chain[0], append(endorsedBy(believed, chain[1:]), believed...)
	err := c.verify(cert, x509.VerifyOptions{Roots: certPool(roots...), KeyUsages: []x509.ExtKeyUsage{x509.ExtKeyUsageServerAuth}}, nil)
	if unknown := (x509.UnknownAuthorityError{}); errors.As(err, &unknown) {
		return ErrWrongCluster
	}
	if err == nil && !slices.Contains(cert.Subject.Organization, v1.RolePrefix+string(v1.RoleManager)) {
		err = dial.ErrNotManager
	}
	return err
}

// Node has the key and the certificate of a node.
type Node struct {
	dir   string
	clock *Clock
	mu    sync.Mutex
	cas   []*x509.Certificate
	pair  pair
	// pausedUntil is the uptime before which the certificate is not due. It is zero unless this process has renewed it.
	pausedUntil time.Duration
}

// OpenNode reads what JoinRequest.Save has written.
func OpenNode(dir string) (*Node, error) {
	all, err := readTrustBundle(dir)
	if err != nil {
		return nil, fmt.Errorf("keys in %s: %w", dir, err)
	}
	p, err := loadPair(dir, nodeFile)
	if err != nil {
		return nil, fmt.Errorf("keys in %s: %w", dir, err)
	}
	systemClock.load(dir)
	systemClock.raiseEstimate(p.cert.NotBefore)
	return &Node{dir: dir, cas: all, clock: systemClock, pair: p}, nil
}

// NewUntrustedNode returns the keys of a node that has lost its own. It trusts no manager, and cannot connect to any.
func NewUntrustedNode(name string) (*Node, error) {
	p, err := issue(pair{}, nodeTemplate(name, v1.RoleWorker, Now()))
	return &Node{clock: systemClock, pair: p}, err
}

// reload reads the files again, which others in this process may have changed. What cannot be read stays as it is.
func (n *Node) reload() {
	all, err := readTrustBundle(n.dir)
	p, wrong := loadPair(n.dir, nodeFile)
	n.mu.Lock()
	defer n.mu.Unlock()
	if err == nil {
		n.cas = all
	}
	if wrong == nil && p.key.Equal(n.pair.key) {
		n.pair.cert = p.cert
	}
}

// Outdated reports whether another authority signs now than the one that signed the node's certificate.
func (n *Node) Outdated() bool {
	n.reload()
	n.mu.Lock()
	defer n.mu.Unlock()
	return needsReissue(n.pair.cert, n.cas)
}

// Signer returns the fingerprint of the authority that signed the node's certificate, or "" if that is not trusted.
func (n *Node) Signer() string {
	n.reload()
	n.mu.Lock()
	defer n.mu.Unlock()
	if ca := findSigner(n.pair.cert, n.cas); ca != nil {
		return pinOf(ca.Raw)
	}
	return ""
}

// TLS returns how the node connects to managers. Each connection uses the present certificate and authorities.
func (n *Node) TLS() *tls.Config {
	return &tls.Config{MinVersion: tls.VersionTLS13, Time: n.clock.Now, InsecureSkipVerify: true, // VerifyConnection does it
		VerifyConnection: func(s tls.ConnectionState) error {
			n.reload()
			n.mu.Lock()
			all := n.cas
			n.mu.Unlock()
			return n.clock.verifyManager(all, s.PeerCertificates)
		},
		GetClientCertificate: func(*tls.CertificateRequestInfo) (*tls.Certificate, error) {
			n.reload()
			n.mu.Lock()
			defer n.mu.Unlock()
			return &tls.Certificate{Certificate: [][]byte{n.pair.cert.Raw}, PrivateKey: n.pair.key}, nil
		}}
}

// Role returns the role in the certificate.
func (n *Node) Role() v1.Role {
	n.mu.Lock()
	defer n.mu.Unlock()
	return roleOf(n.pair.cert)
}

// disputedInterval is how often a certificate is renewed while this machine and the manager disagree about the date. Either may be wrong.
const disputedInterval = 24 * time.Hour

// RenewIn returns when to renew the certificate: after half of its lifetime, or at once if the machine's clock cannot tell its age. A
// certificate that this process has got is not due again at once, whatever the clocks say.
func (n *Node) RenewIn() time.Duration {
	n.mu.Lock()
	defer n.mu.Unlock()
	left := untilRenewal(n.pair.cert, n.clock.Now())
	switch {
	case n.pausedUntil > 0:
		return max(left, n.pausedUntil-n.clock.elapsed())
	case n.clock.Behind():
		return 0
	}
	return left
}

// untilRenewal returns the time until half of a certificate's lifetime is over. One that is not valid yet is due, since the clock of its
// signer may have been ahead.
func untilRenewal(c *x509.Certificate, now time.Time) time.Duration {
	if now.Before(c.NotBefore) {
		return 0
	}
	return c.NotBefore.Add(c.NotAfter.Sub(c.NotBefore) / 2).Sub(now)
}

// Expired reports whether the certificate has expired.
func (n *Node) Expired() bool { return n.clock.Now().After(n.Expires()) }

// Expires returns when the certificate expires.
func (n *Node) Expires() time.Time {
	n.mu.Lock()
	defer n.mu.Unlock()
	return n.pair.cert.NotAfter
}

// CSR returns a certificate request for the node's key.
func (n *Node) CSR() ([]byte, error) {
	n.mu.Lock()
	name := n.pair.cert.Subject.CommonName
	n.mu.Unlock()
	return newCSR(name, n.pair.key)
}

// SetCertificate saves a new certificate for the same key.
func (n *Node) SetCertificate(certificate []byte) error {
	cert, err := x509.ParseCertificate(certificate)
	if err == nil && !n.pair.key.PublicKey.Equal(cert.PublicKey) {
		err = errors.New("it does not match the key")
	}
	if err == nil {
		err = writePEM(n.dir, nodeFile+".crt", "CERTIFICATE", cert.Raw)
	}
	if err != nil {
		return fmt.Errorf("renew certificate of this node: %w", err)
	}
	n.mu.Lock()
	n.pair.cert, n.pausedUntil = cert, n.clock.elapsed()+disputedInterval
	n.mu.Unlock()
	n.clock.setEstimate(cert)
	return n.clock.save(n.dir)
}

// keyFingerprint returns the SHA-256 of a public key, in hexadecimal.
func keyFingerprint(key any) (string, error) {
	der, err := x509.MarshalPKIXPublicKey(key)
	sum := sha256.Sum256(der)
	return hex.EncodeToString(sum[:]), err
}
