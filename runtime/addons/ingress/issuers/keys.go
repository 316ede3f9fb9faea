// Package issuers talks to ACME servers, and is the cluster's own authority for Ingresses. It does the work of controllers/addons/ingress/certificates.
package issuers

import (
	"context"
	"crypto"
	"crypto/ecdsa"
	"crypto/elliptic"
	"crypto/rand"
	"crypto/tls"
	"crypto/x509"
	"crypto/x509/pkix"
	"encoding/pem"
	"errors"
	"net"
	"time"

	"golang.org/x/crypto/acme"

	v1 "warren.io/warren/apis/v1"
)

// Keys implements certificates.Keys.
type Keys struct {
	// Open returns when the store can encrypt.
	Open func(context.Context) error
	// Now is the clock of the node, or an estimate if that is certainly slow.
	Now func() time.Time
}

// Estimate implements certificates.Keys.
func (k Keys) Estimate() time.Time { return k.Now() }

// NewIssuer implements certificates.Keys.
func (k Keys) NewIssuer(ctx context.Context, t v1.IssuerType, directory string) (v1.IssuerSpec, error) {
	spec := v1.IssuerSpec{Type: t, Directory: directory}
	if err := k.Open(ctx); err != nil {
		return spec, err
	}
	key, text, err := newKey()
	if err != nil {
		return spec, err
	}
	if spec.Key.Plain = text; t == v1.IssuerACME {
		spec.Thumbprint, err = acme.JWKThumbprint(key.Public())
		return spec, err
	}
	// Its dates come from no clock, since it is installed on clients and cannot be corrected. Its name differs from that of any other
	// cluster's, since clients look authorities up by name.
	const unique = 8
	self := &x509.Certificate{
		Subject:   pkix.Name{CommonName: "Warren ingress authority " + rand.Text()[:unique]},
		NotBefore: time.Unix(0, 0), NotAfter: time.Date(2100, 1, 1, 0, 0, 0, 0, time.UTC),
		IsCA: true, BasicConstraintsValid: true, MaxPathLenZero: true,
		KeyUsage: x509.KeyUsageCertSign | x509.KeyUsageCRLSign, ExtKeyUsage: []x509.ExtKeyUsage{x509.ExtKeyUsageServerAuth},
	}
	der, err := x509.CreateCertificate(rand.Reader, self, self, key.Public(), key)
	spec.Certificate = string(encodeChain(der))
	return spec, err
}

// Sign implements certificates.Keys.
func (Keys) Sign(authority *v1.IssuerSpec, host string, notBefore, notAfter time.Time) (chain, keyText []byte, err error) {
	ca, err := tls.X509KeyPair([]byte(authority.Certificate), authority.Key.Plain)
	if err != nil {
		return nil, nil, err
	}
	key, keyText, err := newKey()
	if err != nil {
		return nil, nil, err
	}
	leaf := &x509.Certificate{
		Subject: pkix.Name{Organization: []string{"Warren ingress"}}, NotBefore: notBefore, NotAfter: notAfter, BasicConstraintsValid: true,
		KeyUsage: x509.KeyUsageDigitalSignature, ExtKeyUsage: []x509.ExtKeyUsage{x509.ExtKeyUsageServerAuth},
	}
	if ip := net.ParseIP(host); ip != nil {
		leaf.IPAddresses = []net.IP{ip}
	} else {
		leaf.DNSNames = []string{host}
	}
	der, err := x509.CreateCertificate(rand.Reader, leaf, ca.Leaf, key.Public(), ca.PrivateKey)
	return encodeChain(der), keyText, err
}

// newKey returns a new key, also in PEM. P-256 is what every client and ACME server accepts.
func newKey() (crypto.Signer, []byte, error) {
	key, err := ecdsa.GenerateKey(elliptic.P256(), rand.Reader)
	if err != nil {
		return nil, nil, err
	}
	der, err := x509.MarshalPKCS8PrivateKey(key)
	return key, pem.EncodeToMemory(&pem.Block{Type: "PRIVATE KEY", Bytes: der}), err
}

// parseKey reads the result of newKey.
func parseKey(text []byte) (crypto.Signer, error) {
	if block, _ := pem.Decode(text); block != nil {
		key, _ := x509.ParsePKCS8PrivateKey(block.Bytes)
		if signer, ok := key.(crypto.Signer); ok {
			return signer, nil
		}
	}
	return nil, errors.New("a stored key is damaged")
}

func encodeChain(chain ...[]byte) (text []byte) {
	for _, der := range chain {
		text = append(text, pem.EncodeToMemory(&pem.Block{Type: "CERTIFICATE", Bytes: der})...)
	}
	return text
}
