package sim

import (
	"context"
	"crypto/ed25519"
	"crypto/x509"
	"crypto/x509/pkix"
	"encoding/binary"
	"encoding/pem"
	"errors"
	"fmt"
	"math/big"
	"net"
	"strconv"
	"time"

	v1 "warren.io/warren/apis/v1"
	"warren.io/warren/controllers/addons/ingress/certificates"
)

// ACME is the simulated ACME server of all directories.
type ACME struct {
	// Err is the answer to each request, or nil if the server works.
	Err error
	// Validate returns why the server cannot validate a host for the account with a thumbprint. If it is nil, all hosts are valid.
	Validate func(host, thumbprint string) error
	// Requests has the time of each request.
	Requests []time.Time
	// Orders are all that were created.
	Orders []ACMEOrder
}

// ACMEOrder is an order at the simulated server.
type ACMEOrder struct {
	Host    string
	Created time.Time
	// Chain is its certificate, once it has one, and Err why it is invalid.
	Chain []byte
	Err   error
}

// acmeLifetime is that of the certificates of the simulated server.
const acmeLifetime = 90 * 24 * time.Hour

// issuers implements certificates.Keys and certificates.ACME for a leader. Its keys follow from the seed, and so do its signatures.
type issuers struct{ of *process }

func (x issuers) newKey() []byte {
	seed := binary.LittleEndian.AppendUint64(make([]byte, ed25519.SeedSize-8), x.of.w.rng.Uint64())
	der, _ := x509.MarshalPKCS8PrivateKey(ed25519.NewKeyFromSeed(seed)) // cannot fail
	return pem.EncodeToMemory(&pem.Block{Type: "PRIVATE KEY", Bytes: der})
}

// selfSigned returns a certificate for a key of newKey. Nothing in the simulation checks who has signed it.
func (x issuers) selfSigned(keyText []byte, host string, notBefore, notAfter time.Time) ([]byte, error) {
	block, _ := pem.Decode(keyText)
	if block == nil {
		return nil, errors.New("the key is lost")
	}
	key, err := x509.ParsePKCS8PrivateKey(block.Bytes)
	if err != nil {
		return nil, err
	}
	leaf := &x509.Certificate{SerialNumber: big.NewInt(x.of.w.rng.Int64()), Subject: pkix.Name{CommonName: "simulation"},
		NotBefore: notBefore, NotAfter: notAfter, DNSNames: []string{host}}
	if ip := net.ParseIP(host); ip != nil {
		leaf.DNSNames, leaf.IPAddresses = nil, []net.IP{ip}
	}
	der, err := x509.CreateCertificate(nil, leaf, leaf, key.(ed25519.PrivateKey).Public(), key)
	return pem.EncodeToMemory(&pem.Block{Type: "CERTIFICATE", Bytes: der}), err
}

func thumbprintOf(key []byte) string { return v1.Fingerprint(key) }

// NewIssuer implements certificates.Keys.
func (x issuers) NewIssuer(_ context.Context, t v1.IssuerType, directory string) (v1.IssuerSpec, error) {
	spec := v1.IssuerSpec{Type: t, Directory: directory}
	if spec.Key.Plain = x.newKey(); t == v1.IssuerACME {
		spec.Thumbprint = thumbprintOf(spec.Key.Plain)
		return spec, nil
	}
	chain, err := x.selfSigned(spec.Key.Plain, "authority", start, start)
	spec.Certificate = string(chain)
	return spec, err
}

// Sign implements certificates.Keys.
func (x issuers) Sign(_ *v1.IssuerSpec, host string, notBefore, notAfter time.Time) (chain, key []byte, err error) {
	key = x.newKey()
	chain, err = x.selfSigned(key, host, notBefore, notAfter)
	return chain, key, err
}

// Estimate implements certificates.Keys: no clock is believed that is before the program was built.
func (issuers) Estimate() time.Time { return start }

func (x issuers) request() (*ACME, error) {
	w := x.of.w
	w.ACME.Requests = append(w.ACME.Requests, w.now)
	return &w.ACME, w.ACME.Err
}

// Order implements certificates.ACME.
func (x issuers) Order(_ context.Context, _ certificates.Account, host string) (certificates.Order, error) {
	s, err := x.request()
	if err != nil {
		return certificates.Order{}, err
	}
	s.Orders = append(s.Orders, ACMEOrder{Host: host, Created: x.of.w.now})
	return certificates.Order{URL: strconv.Itoa(len(s.Orders) - 1), Key: x.newKey()}, nil
}

// Complete implements certificates.ACME.
func (x issuers) Complete(_ context.Context, a certificates.Account, host string, order certificates.Order) ([]byte, error) {
	s, err := x.request()
	if err != nil {
		return nil, err
	}
	w := x.of.w
	i, err := strconv.Atoi(order.URL)
	if err != nil {
		return nil, err
	}
	o := &s.Orders[i]
	if o.Chain == nil && o.Err == nil && s.Validate != nil {
		o.Err = s.Validate(host, thumbprintOf(a.Key))
	}
	if o.Chain == nil && o.Err == nil {
		o.Chain, o.Err = x.selfSigned(order.Key, host, w.now, w.now.Add(acmeLifetime))
	}
	switch {
	case w.chance(w.LostAnswers):
		return nil, errors.New("the answer is lost")
	case o.Err != nil:
		return nil, &certificates.Refusal{Message: fmt.Sprint("not validated: ", o.Err)}
	}
	return o.Chain, nil
}
