// Package relaytest makes the keys and links of simulated sites, for tests and benchmarks.
package relaytest

import (
	"crypto/ecdsa"
	"crypto/elliptic"
	"crypto/rand"
	"crypto/tls"
	"crypto/x509"
	"crypto/x509/pkix"

	v1 "warren.io/warren/apis/v1"
	"warren.io/warren/runtime/addons/sites/relay"
)

func must[T any](v T, err error) T {
	if err != nil {
		panic(err)
	}
	return v
}

// NewKey returns a new key.
func NewKey() *ecdsa.PrivateKey { return must(ecdsa.GenerateKey(elliptic.P256(), rand.Reader)) }

// Authority is the certificate authority of a site. All its certificates have expired, as if by a wrong clock.
type Authority struct {
	Cert *x509.Certificate
	key  *ecdsa.PrivateKey
}

// NewAuthority returns a new Authority.
func NewAuthority() Authority {
	template := &x509.Certificate{Subject: pkix.Name{CommonName: "warren"}, IsCA: true, BasicConstraintsValid: true}
	a := Authority{Cert: template, key: NewKey()}
	a.Cert = must(x509.ParseCertificate(a.Endorse(a)))
	return a
}

// Endorse signs the key of another authority.
func (a Authority) Endorse(next Authority) []byte {
	return must(x509.CreateCertificate(rand.Reader, next.Cert, a.Cert, next.key.Public(), a.key))
}

// Issue returns a certificate, followed by that of the authority and by more.
func (a Authority) Issue(name string, role v1.Role, more ...[]byte) tls.Certificate {
	key := NewKey()
	template := &x509.Certificate{
		Subject:  pkix.Name{CommonName: name, Organization: []string{v1.RolePrefix + string(role)}},
		DNSNames: []string{"localhost", v1.ManagerName},
	}
	der := must(x509.CreateCertificate(rand.Reader, template, a.Cert, key.Public(), a.key))
	return tls.Certificate{Certificate: append([][]byte{der, a.Cert.Raw}, more...), PrivateKey: key}
}

// NewLink returns the link of a manager that has a quorum.
func NewLink(t relay.Token, cert tls.Certificate) *relay.Link {
	l := &relay.Link{
		Addresses: func() []string { return []string{t.Address} }, Fingerprint: t.Fingerprint,
		Reporter: new(relay.Reporter), Streams: relay.NewListener(), OnAttempt: func(string, error) {},
		Identify: func() (relay.Hello, tls.Certificate) {
			return relay.Hello{Site: t.Name, Secret: t.Secret, Store: "1", Revision: 1}, cert
		},
	}
	l.Reporter.SetQuorum(true)
	return l
}
