package pki

import (
	"crypto/tls"
	"crypto/x509"
	"encoding/pem"
	"errors"
	"fmt"
	"sync/atomic"
	"time"

	v1 "warren.io/warren/apis/v1"
)

// Credentials are a user's certificate and key with the authorities that he trusts, in PEM. There are several authorities while the cluster
// replaces its own.
type Credentials struct {
	CA          string `json:"ca"`
	Certificate string `json:"certificate"`
	Key         string `json:"key"`
}

// Credentials returns the credentials of a user who has got a certificate.
func (a *JoinRequest) Credentials(certificate []byte) (Credentials, error) {
	a.mu.Lock()
	defer a.mu.Unlock()
	if len(a.cas) == 0 {
		return Credentials{}, ErrWrongCluster
	}
	p, err := Credentials{CA: encodeCerts(a.cas)}.withCertificate(certificate)
	if err != nil {
		return Credentials{}, err
	}
	der, err := x509.MarshalECPrivateKey(a.key)
	if err != nil {
		return Credentials{}, err
	}
	p.Key = encodePEM("EC PRIVATE KEY", der)
	_, err = p.Open() // fails if they do not match
	return p, err
}

func encodePEM(kind string, der []byte) string {
	return string(pem.EncodeToMemory(&pem.Block{Type: kind, Bytes: der}))
}

func (p Credentials) withCertificate(certificate []byte) (Credentials, error) {
	if _, err := x509.ParseCertificate(certificate); err != nil {
		return p, fmt.Errorf("certificate of this user: %w", err)
	}
	p.Certificate = encodePEM("CERTIFICATE", certificate)
	return p, nil
}

// Pin returns the fingerprint of the cluster's authority, as in tokens, or "".
func (p Credentials) Pin() string {
	if block, _ := pem.Decode([]byte(p.CA)); block != nil {
		return pinOf(block.Bytes)
	}
	return ""
}

// User is somebody with valid credentials.
type User struct {
	credentials Credentials
	cas         []*x509.Certificate
	pair        pair
	presented   atomic.Pointer[string] // the authorities that a manager has presented
}

// Outdated reports whether the cluster has another authority now, or is about to, so that the credentials have to be renewed. It is known
// only after a connection to a manager.
func (u *User) Outdated() bool {
	shown := u.presented.Load()
	return shown != nil && *shown != "" && *shown != encodeCerts(u.cas)
}

// Open parses credentials, and fails if they do not match.
func (p Credentials) Open() (*User, error) {
	u := &User{credentials: p}
	var err error
	if u.cas, err = parseCerts(p.CA); err != nil {
		return nil, fmt.Errorf("ca: %w", err)
	}
	cert, _ := pem.Decode([]byte(p.Certificate))
	key, _ := pem.Decode([]byte(p.Key))
	switch {
	case cert == nil:
		return nil, errors.New("certificate: not PEM-encoded")
	case key == nil:
		return nil, errors.New("key: not PEM-encoded")
	}
	if u.pair.cert, err = x509.ParseCertificate(cert.Bytes); err != nil {
		return nil, fmt.Errorf("certificate: %w", err)
	}
	if u.pair.key, err = x509.ParseECPrivateKey(key.Bytes); err != nil {
		return nil, fmt.Errorf("key: %w", err)
	}
	if !u.pair.key.PublicKey.Equal(u.pair.cert.PublicKey) {
		return nil, errors.New("the key does not belong to the certificate")
	}
	return u, nil
}

// TLS returns how a user connects to managers, whatever their address.
func (u *User) TLS() *tls.Config {
	return &tls.Config{MinVersion: tls.VersionTLS13, Time: Now, InsecureSkipVerify: true, // VerifyConnection does it
		VerifyConnection: func(s tls.ConnectionState) (err error) {
			if err = systemClock.verifyManager(u.cas, s.PeerCertificates); err == nil {
				shown := encodeCerts(presentedAuthorities(s.PeerCertificates))
				u.presented.Store(&shown)
			}
			return err
		},
		Certificates: []tls.Certificate{{Certificate: [][]byte{u.pair.cert.Raw}, PrivateKey: u.pair.key}}}
}

// Name returns the name of the user in the cluster.
func (u *User) Name() string { return u.pair.cert.Subject.CommonName }

// Authorities returns the authorities that the user trusts, in PEM.
func (u *User) Authorities() string { return u.credentials.CA }

// Role returns the role in the certificate. The user may have another one by now.
func (u *User) Role() v1.Role {
	for _, o := range u.pair.cert.Subject.Organization {
		return v1.Role(o[min(len(o), len(v1.RolePrefix)):])
	}
	return ""
}

// Expires returns when the certificate expires.
func (u *User) Expires() time.Time { return u.pair.cert.NotAfter }

// RenewIn returns when to renew the certificate: after half of its lifetime, or at once if it is not valid yet.
func (u *User) RenewIn(now time.Time) time.Duration { return untilRenewal(u.pair.cert, now) }

// CSR returns a certificate request for the user's key.
func (u *User) CSR() ([]byte, error) { return newCSR(u.Name(), u.pair.key) }

// Renewed returns the credentials with a new certificate for the same key.
func (u *User) Renewed(certificate []byte) (Credentials, error) {
	p, err := u.credentials.withCertificate(certificate)
	if u.Outdated() {
		p.CA = *u.presented.Load()
	}
	if err != nil {
		return p, err
	}
	next, err := p.Open()
	if err == nil && next.Expires().Before(u.Expires()) && !Now().Before(u.pair.cert.NotBefore) {
		err = errors.New("the new certificate expires before the old one")
	}
	return p, err
}
