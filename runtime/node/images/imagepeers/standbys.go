package imagepeers

import (
	"context"
	"crypto/tls"
	"errors"
	"fmt"
	"net"
	"net/http"
	"net/netip"
	"syscall"
	"time"

	"golang.org/x/sys/unix"
)

// standbyProtocol is negotiated by TLS. Standbys share the port of images, so that firewalls need no further rule.
const standbyProtocol = "warren-standby/1"

const (
	standbyDialTimeout = 5 * time.Second
	// unacknowledged is how long the kernel repeats data or probes before it gives a connection up. The other node may
	// be silent for longer, while it reads a large file.
	unacknowledged = 30 * time.Second
)

// acceptStandbys makes a server hand connections of that protocol to OnStandby.
func (p *Peers) acceptStandbys(s *http.Server) {
	if p.OnStandby == nil {
		return
	}
	s.TLSConfig.NextProtos = []string{standbyProtocol, "http/1.1"}
	s.TLSNextProto = map[string]func(*http.Server, *tls.Conn, http.Handler){
		standbyProtocol: func(_ *http.Server, conn *tls.Conn, _ http.Handler) { p.OnStandby(peerName(conn), conn) },
	}
}

func peerName(conn *tls.Conn) string {
	return conn.ConnectionState().PeerCertificates[0].Subject.CommonName
}

// DialStandby connects to OnStandby of a node, at its address in the mesh.
func (p *Peers) DialStandby(ctx context.Context, node string, at netip.Addr) (net.Conn, error) {
	keys, _, err := p.keys()
	if err != nil {
		return nil, err
	}
	dialer := tls.Dialer{NetDialer: &net.Dialer{Timeout: standbyDialTimeout, Control: setUserTimeout}, Config: p.peerTLS(keys)}
	dialer.Config.NextProtos = []string{standbyProtocol}
	conn, err := dialer.DialContext(ctx, "tcp", addressIn(at))
	if err != nil {
		return nil, err
	}
	if name := peerName(conn.(*tls.Conn)); name != node {
		return nil, errors.Join(fmt.Errorf("node %s answers at the address of node %s", name, node), conn.Close())
	}
	return conn, nil
}

func setUserTimeout(_, _ string, c syscall.RawConn) error {
	var failed error
	err := c.Control(func(fd uintptr) {
		failed = unix.SetsockoptInt(int(fd), unix.IPPROTO_TCP, unix.TCP_USER_TIMEOUT, int(unacknowledged.Milliseconds()))
	})
	return errors.Join(err, failed)
}
