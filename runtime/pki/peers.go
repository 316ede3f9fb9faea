package pki

import (
	"crypto/sha256"
	"crypto/tls"
	"crypto/x509"
	"errors"
	"fmt"

	v1 "warren.io/warren/apis/v1"
)

// PeerTLS returns how nodes connect to each other without a manager, for either end. Each proves that it belongs to the cluster.
func (n *Node) PeerTLS() *tls.Config {
	own := n.TLS()
	return &tls.Config{MinVersion: tls.VersionTLS13, Time: n.clock.Now, InsecureSkipVerify: true, ClientAuth: tls.RequireAnyClientCert,
		GetClientCertificate: own.GetClientCertificate,
		GetCertificate:       func(*tls.ClientHelloInfo) (*tls.Certificate, error) { return own.GetClientCertificate(nil) },
		VerifyConnection: func(s tls.ConnectionState) error { // since nobody has a name or address in its certificate
			return n.verifyNode(s.PeerCertificates[0])
		}}
}

// verifyNode fails unless a certificate was made for a node of this cluster.
func (n *Node) verifyNode(cert *x509.Certificate) error {
	if !isNodeCert(cert) {
		return errors.New("peer certificate does not belong to a node")
	}
	n.reload()
	n.mu.Lock()
	roots := certPool(n.cas...)
	n.mu.Unlock()
	return n.clock.verify(cert, x509.VerifyOptions{Roots: roots, KeyUsages: []x509.ExtKeyUsage{x509.ExtKeyUsageClientAuth}}, nil)
}

// errPermit is the error for a permit that does not allow what it is shown for.
var errPermit = errors.New("the permit is not from a manager, or is for another purpose")

// SignPermit returns a manager's permit, as text, for a node to get something from any other node. That one cannot know what the first may have, and
// need not ask. A permit has no end of its own: it is worthless without the node's certificate.
func (n *Node) SignPermit(node, object string) (string, error) {
	n.reload()
	n.mu.Lock()
	p := n.pair
	n.mu.Unlock()
	return signText(p.cert, p.key, permitHash(node, object))
}

// CheckPermit fails unless a manager of this cluster has signed the permit for this node and object.
func (n *Node) CheckPermit(permit, node, object string) error {
	cert := checkText(permit, permitHash(node, object))
	if cert == nil || roleOf(cert) != v1.RoleManager {
		return errPermit
	}
	if err := n.verifyNode(cert); err != nil {
		return fmt.Errorf("%w: %w", errPermit, err)
	}
	return nil
}

// permitHash returns what is signed. Names of nodes contain no line breaks.
func permitHash(node, object string) []byte {
	sum := sha256.Sum256([]byte("warren permit\n" + node + "\n" + object))
	return sum[:]
}
