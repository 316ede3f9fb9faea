// Package pki manages the keys and certificates of a cluster: its authority, the certificates of managers, nodes and users, and the tokens
// with which these get their first one. All keys are ECDSA P-256, all files have mode 0600, and connections use TLS 1.3 with certificates
// on both sides.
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
	"encoding/pem"
	"errors"
	"fmt"
	"io/fs"
	"math/big"
	"net"
	"os"
	"path/filepath"
	"strings"
	"sync"
	"time"

	v1 "warren.io/warren/apis/v1"
	"warren.io/warren/runtime/manifest/textfile"
	"warren.io/warren/runtime/store"
	"warren.io/warren/runtime/store/durable"
)

// Base names of the files in a directory of keys.
const (
	authorityFile = "ca"     // ca.crt, ca.key
	adminFile     = "admin"  // admin.crt, admin.key
	serverFile    = "server" // server.crt, server.key: of a manager's API
	nodeFile      = "node"   // node.crt, node.key: of a node
)

// Lifetimes of certificates, and how much earlier they are valid, since clocks at the edge are wrong.
const (
	lifetime     = 10 * 365 * 24 * time.Hour
	nodeLifetime = 90 * 24 * time.Hour
	backdate     = 24 * time.Hour
)

// pair is a certificate with its key.
type pair struct {
	cert *x509.Certificate
	key  *ecdsa.PrivateKey
}

// loadServerPair issues a certificate for a manager's API. If the authority's key is not available, it returns the last one.
func loadServerPair(dir, node string, hosts []string) (own pair, ca *x509.Certificate, err error) {
	with, locked := openAuthority(dir)
	if errors.Is(locked, errSealed) {
		all, err := readTrustBundle(dir)
		if err == nil {
			own, err = loadPair(dir, serverFile)
		}
		if err != nil {
			return own, nil, locked
		}
		if ca = findSigner(own.cert, all); ca == nil {
			ca = all[0]
		}
		return own, ca, nil
	}
	if locked != nil {
		return own, nil, locked
	}
	// If managers start locked, nothing on their disks may open the cluster.
	if admin, err := loadPair(dir, adminFile); !Autolock(dir) && (err != nil || needsReissue(admin.cert, []*x509.Certificate{with.cert})) { // copies of a damaged certificate are still valid
		if err := createAdmin(dir, with); err != nil {
			return own, nil, err
		}
	}
	if own, err = issue(with, asOldAs(with.cert, serverTemplate(node, hosts))); err != nil {
		return own, nil, fmt.Errorf("certificate for %s: %w", strings.Join(hosts, ", "), err)
	}
	return own, with.cert, errors.Join(own.save(dir, serverFile), systemClock.save(dir))
}

// CheckAuthority returns why the authority in dir cannot sign, or nil.
func CheckAuthority(dir string) error {
	_, err := openAuthority(dir)
	return err
}

// verifyClient checks the certificate of a client, if it has one. A node with an expired certificate is accepted, since it can renew it;
// the API allows it nothing else.
func (c *Clock) verifyClient(s tls.ConnectionState, roots *x509.CertPool) error {
	if len(s.PeerCertificates) == 0 {
		return nil
	}
	return c.verify(s.PeerCertificates[0], x509.VerifyOptions{Roots: roots, KeyUsages: []x509.ExtKeyUsage{x509.ExtKeyUsageClientAuth}}, isNodeCert)
}

func isNodeCert(c *x509.Certificate) bool {
	role := roleOf(c)
	return role == v1.RoleWorker || role == v1.RoleManager
}

// KeyFingerprint returns the SHA-256 of a certificate's public key, as Node.status.identity and User.status.identity have it.
func KeyFingerprint(c *x509.Certificate) string {
	sum := sha256.Sum256(c.RawSubjectPublicKeyInfo)
	return hex.EncodeToString(sum[:])
}

// Expired reports whether a certificate has expired.
func Expired(c *x509.Certificate) bool { return Now().After(c.NotAfter) }

// RefuseExpired returns the error for the call of a node whose certificate has expired.
func RefuseExpired(c *x509.Certificate) error {
	return fmt.Errorf("%w: the certificate of node %s expired at %s; the node can only renew it, which it does by itself",
		store.ErrCertificateExpired, c.Subject.CommonName, c.NotAfter.UTC().Format(time.RFC3339))
}

// IsRefusedAsExpired reports whether a manager has answered with RefuseExpired.
func IsRefusedAsExpired(err error) bool {
	return errors.Is(err, store.ErrCertificateExpired)
}

// ClientConfig returns how an administrator connects, with ca.crt, admin.crt and admin.key in dir.
func ClientConfig(dir string) (*tls.Config, error) {
	all, err := readTrustBundle(dir)
	if err != nil {
		return nil, fmt.Errorf("keys in %s: %w", dir, err)
	}
	admin, err := loadPair(dir, adminFile)
	if err != nil {
		return nil, fmt.Errorf("keys in %s: %w", dir, err)
	}
	if err := checkAdminCert(admin.cert, all); err != nil {
		return nil, fmt.Errorf("keys in %s: %w", dir, err)
	}
	return adminConfig(admin, all), nil
}

// AdminConfig is ClientConfig for a manager. One that starts locked has no such key on its disk, so it makes one in
// memory once it is unlocked.
func AdminConfig(dir string) (*tls.Config, error) {
	if !Autolock(dir) {
		return ClientConfig(dir)
	}
	all, err := readTrustBundle(dir)
	if err != nil {
		return nil, fmt.Errorf("keys in %s: %w", dir, err)
	}
	ca, err := openAuthority(dir)
	if err != nil {
		return nil, err
	}
	admin, err := issueAdmin(ca)
	if err != nil {
		return nil, err
	}
	return adminConfig(admin, all), nil
}

func adminConfig(admin pair, trusted []*x509.Certificate) *tls.Config {
	return &tls.Config{
		MinVersion: tls.VersionTLS13, RootCAs: certPool(trusted...), Time: Now,
		Certificates: []tls.Certificate{{Certificate: [][]byte{admin.cert.Raw}, PrivateKey: admin.key}},
	}
}

// checkAdminCert fails if a node would refuse the certificate. The node's own error may not arrive.
func checkAdminCert(admin *x509.Certificate, all []*x509.Certificate) error {
	if findSigner(admin, all) == nil {
		return fmt.Errorf("%s.crt was not issued by the authority in %s.crt", adminFile, authorityFile)
	}
	if Expired(admin) {
		return fmt.Errorf("%s.crt expired at %s", adminFile, admin.NotAfter.UTC().Format(time.RFC3339))
	}
	return nil
}

// roleOf returns the role in a certificate, or "" if it has none or several.
func roleOf(c *x509.Certificate) v1.Role {
	if len(c.Subject.Organization) != 1 {
		return ""
	}
	role, _ := strings.CutPrefix(c.Subject.Organization[0], v1.RolePrefix)
	return v1.Role(role)
}

// authorityMu keeps two callers from making an authority at the same time, such as a manager that starts and somebody who wants a token.
// The key of one and the certificate of the other could remain.
var authorityMu sync.Mutex

// openAuthority opens the cluster's authority, or makes one. It writes the key first, since a certificate without a key would only be in
// the way.
func openAuthority(dir string) (pair, error) {
	authorityMu.Lock()
	defer authorityMu.Unlock()
	ca, err := loadPair(dir, authorityFile)
	if !errors.Is(err, fs.ErrNotExist) {
		return ca, err
	}
	if ca, _, err = sealedAuthority(dir); !errors.Is(err, fs.ErrNotExist) {
		return ca, err
	}
	// A power cut does not leave this, since the key is written first. A new authority would lock out everybody who has a key.
	if _, found := os.Stat(filepath.Join(dir, authorityFile+".crt")); found == nil {
		return pair{}, fmt.Errorf("%s.crt has no key; restore it, or remove %s to start over: %w", authorityFile, dir, err)
	}
	if err := os.MkdirAll(dir, 0o700); err != nil {
		return pair{}, err
	}
	if ca, err = issue(pair{}, authorityTemplate()); err != nil {
		return ca, err
	}
	return ca, ca.save(dir, authorityFile)
}

func issueAdmin(ca pair) (pair, error) {
	t := template("admin", v1.RoleAdmin)
	t.KeyUsage, t.ExtKeyUsage = x509.KeyUsageDigitalSignature, []x509.ExtKeyUsage{x509.ExtKeyUsageClientAuth}
	return issue(ca, asOldAs(ca.cert, t))
}

func createAdmin(dir string, ca pair) error {
	admin, err := issueAdmin(ca)
	if err != nil {
		return err
	}
	return admin.save(dir, adminFile)
}

func serverTemplate(node string, hosts []string) *x509.Certificate {
	t := template(node, v1.RoleManager)
	t.KeyUsage, t.ExtKeyUsage = x509.KeyUsageDigitalSignature, []x509.ExtKeyUsage{x509.ExtKeyUsageServerAuth}
	t.DNSNames, t.IPAddresses = []string{"localhost", v1.ManagerName}, []net.IP{net.IPv4(127, 0, 0, 1), net.IPv6loopback}
	for _, host := range hosts {
		if ip := net.ParseIP(host); ip != nil {
			t.IPAddresses = append(t.IPAddresses, ip)
		} else if host != "" {
			t.DNSNames = append(t.DNSNames, host)
		}
	}
	return t
}

// asOldAs dates a template back to the start of its authority. Such a certificate says nothing about the clock of its signer: etcd accepts
// it if that is ahead.
func asOldAs(ca, t *x509.Certificate) *x509.Certificate {
	if ca.NotBefore.Before(t.NotBefore) {
		t.NotBefore = ca.NotBefore
	}
	return t
}

// template returns a template that is valid now, also for etcd, which uses only the machine's clock.
func template(name string, role v1.Role) *x509.Certificate {
	now, since := Now(), systemClock.wallTime()
	if now.Before(since) {
		since = now
	}
	t := &x509.Certificate{Subject: pkix.Name{CommonName: name}, NotBefore: since.Add(-backdate), NotAfter: now.Add(lifetime)}
	if role != "" {
		t.Subject.Organization = []string{v1.RolePrefix + string(role)}
	}
	return t
}

// issue signs a certificate for a new key. Without an authority the certificate is self-signed.
func issue(ca pair, t *x509.Certificate) (pair, error) {
	key, err := ecdsa.GenerateKey(elliptic.P256(), rand.Reader)
	if err != nil {
		return pair{}, err
	}
	if ca.key == nil {
		ca = pair{t, key}
	}
	cert, err := sign(ca, t, &key.PublicKey)
	return pair{cert, key}, err
}

// sign signs a certificate for a public key.
func sign(ca pair, t *x509.Certificate, key any) (*x509.Certificate, error) {
	var err error
	if t.SerialNumber, err = rand.Int(rand.Reader, new(big.Int).Lsh(big.NewInt(1), 120)); err != nil {
		return nil, err
	}
	der, err := x509.CreateCertificate(rand.Reader, t, ca.cert, key, ca.key)
	if err != nil {
		return nil, err
	}
	return x509.ParseCertificate(der)
}

func loadPair(dir, name string) (pair, error) {
	cert, err := readCert(filepath.Join(dir, name+".crt"))
	if err != nil {
		return pair{}, err
	}
	path := filepath.Join(dir, name+".key")
	block, err := readPEM(path)
	if err != nil {
		return pair{}, err
	}
	key, err := x509.ParseECPrivateKey(block)
	if err != nil {
		return pair{}, fmt.Errorf("%s: %w", path, err)
	}
	if !key.PublicKey.Equal(cert.PublicKey) {
		return pair{}, fmt.Errorf("%s does not belong to %s.crt", path, name)
	}
	return pair{cert, key}, nil
}

func readCert(path string) (*x509.Certificate, error) {
	der, err := readPEM(path)
	if err != nil {
		return nil, err
	}
	c, err := x509.ParseCertificate(der)
	if err != nil {
		return nil, fmt.Errorf("%s: %w", path, err)
	}
	return c, nil
}

// readText reads a file that people may have copied with an editor. There may be other data beside the PEM blocks.
func readText(path string) ([]byte, error) {
	data, err := os.ReadFile(path)
	if err != nil {
		return nil, err
	}
	text, _ := textfile.Decode(data)
	return text, nil
}

func readPEM(path string) ([]byte, error) {
	data, err := readText(path)
	if err != nil {
		return nil, err
	}
	block, _ := pem.Decode(data)
	if block == nil {
		return nil, fmt.Errorf("%s is not a PEM file", path)
	}
	return block.Bytes, nil
}

// save writes the key, then the certificate. A pair counts only with its certificate, so after a power cut in between both are made again.
func (p pair) save(dir, name string) error {
	der, err := x509.MarshalECPrivateKey(p.key)
	if err != nil {
		return err
	}
	if err := writePEM(dir, name+".key", "EC PRIVATE KEY", der); err != nil {
		return err
	}
	return writePEM(dir, name+".crt", "CERTIFICATE", p.cert.Raw)
}

func writePEM(dir, name, kind string, der []byte) error {
	return durable.Write(filepath.Join(dir, name), pem.EncodeToMemory(&pem.Block{Type: kind, Bytes: der}))
}
