package cluster

import (
	"context"
	"crypto/x509"
	"fmt"
	"time"

	"warren.io/warren/runtime/cluster/removal"
	"warren.io/warren/runtime/pki"
	"warren.io/warren/runtime/store"
)

// peerTimeout keeps a stalled disk from holding up a handshake.
const peerTimeout = 2 * time.Second

// CheckPeer fails unless a certificate belongs to a present node. It goes by what this node knows, so it needs no majority.
func (l *Link) CheckPeer(cert *x509.Certificate) error {
	known := l.CacheOr(nil)
	if s := l.Member.Etcd.Load(); s != nil {
		known = s.Local()
	}
	if known == nil {
		return fmt.Errorf("%w: the other nodes are not known yet", store.ErrUnavailable)
	}
	ctx, cancel := context.WithTimeout(context.Background(), peerTimeout)
	defer cancel()
	return removal.CheckPeer(ctx, known, cert.Subject.CommonName, pki.KeyFingerprint(cert))
}
