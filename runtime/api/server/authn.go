package server

import (
	"context"
	"crypto/tls"
	"crypto/x509"
	"errors"
	"fmt"
	"net"
	"net/http"
	"os/user"
	"strconv"

	"golang.org/x/sys/unix"
	"google.golang.org/grpc/credentials"
	"google.golang.org/grpc/metadata"
	"google.golang.org/grpc/peer"

	v1 "warren.io/warren/apis/v1"
	"warren.io/warren/runtime/api/access"
	"warren.io/warren/runtime/store"
)

// callers finds out who makes a call.
type callers struct{ access *access.Authorizer }

// ofCall returns who makes a gRPC call.
func (s callers) ofCall(ctx context.Context) access.Caller {
	p, ok := peer.FromContext(ctx)
	if !ok {
		return access.Caller{}
	}
	c := access.Caller{}
	switch info := p.AuthInfo.(type) {
	case localPeer:
		c = access.Caller{Role: v1.RoleAdmin, Name: info.user}
	case taskPeer:
		c = s.access.TaskCaller(ctx, info.node, info.task)
	case tlsPeer:
		c = s.ofTLS(ctx, info.conn, metadata.ValueFromIncomingContext(ctx, "authorization"))
	case credentials.TLSInfo: // through net/http
		conn, _ := ctx.Value(connKey{}).(net.Conn)
		c = s.ofTLS(ctx, conn, metadata.ValueFromIncomingContext(ctx, "authorization"))
	}
	c.Address, c.Machine, c.Release = p.Addr.String(), machineID(ctx), callerRelease(ctx)
	c.Relayed = isRelayed(p.Addr) || isRelayedConn(ctx)
	return c
}

// ofRequest returns who makes an HTTP request.
func (s callers) ofRequest(r *http.Request) access.Caller {
	c := access.Caller{}
	if conn := connOf(r); tlsConn(conn) != nil {
		c = s.ofTLS(r.Context(), conn, r.Header.Values("Authorization"))
	} else if conn != nil {
		c = access.Caller{Role: v1.RoleAdmin, Name: localUser(conn)}
	}
	c.Address, c.Relayed = r.RemoteAddr, isRelayedConn(r.Context())
	return c
}

// ofTLS returns the holder of the connection's certificate, or else of the credential in the header Authorization.
func (s callers) ofTLS(ctx context.Context, conn net.Conn, authorization []string) access.Caller {
	if sniffed, ok := conn.(*sniffedConn); ok && sniffed.certificate() != nil {
		return s.access.Caller(ctx, sniffed.certificate())
	}
	return s.ofCredential(ctx, conn, bearerToken(authorization...))
}

// authorizeHTTP lets only people and programs through: nodes use gRPC.
func (s callers) authorizeHTTP(h http.Handler) http.Handler {
	return http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		c := s.ofRequest(r)
		if err := s.access.AuthorizeHTTP(c, r.URL.Path); err != nil {
			w.Header().Set("Connection", "close")
			if c.Cert == nil && c.Role == "" {
				w = challengeWriter{w}
			}
			if c.Cert == nil && c.Role == "" && c.Err() == nil {
				err = fmt.Errorf("%w, or a credential in the header Authorization: Bearer CREDENTIAL", err)
			}
			writeError(w, err)
			return
		}
		ctx, done := c.WhileValid(c.Context(r.Context()))
		defer done()
		ctx = store.WithStaleHandler(ctx, func(s store.Stale) { w.Header().Set("Warren-Stale", s.String()) })
		h.ServeHTTP(w, r.WithContext(ctx))
	})
}

// peerRoute serves what managers send each other to keep the store.
type peerRoute struct {
	Peers
	nodes    *access.Nodes
	refusals *refusalLog
}

type connKey struct{}

// connContext keeps an HTTP connection for its requests.
func (p peerRoute) connContext(ctx context.Context, c net.Conn) context.Context {
	if t := tlsConn(c); t != nil && p.ConnContext != nil {
		if certs := t.ConnectionState().PeerCertificates; len(certs) > 0 && access.IsManagerCert(certs[0]) {
			ctx = p.ConnContext(ctx, t)
		}
	}
	return context.WithValue(ctx, connKey{}, c)
}

func connOf(r *http.Request) net.Conn {
	c, _ := r.Context().Value(connKey{}).(net.Conn)
	return c
}

// tlsConn returns the TLS connection below one from connMux, nil if there is none.
func tlsConn(c net.Conn) *tls.Conn {
	if m, ok := c.(*sniffedConn); ok {
		t, _ := m.Conn.(*tls.Conn)
		return t
	}
	return nil
}

// serve passes on requests between managers; etcd authorizes them.
func (p peerRoute) serve(h http.Handler) http.Handler {
	return http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		t := tlsConn(connOf(r))
		if t == nil || p.Match == nil || !p.Match(r) {
			h.ServeHTTP(w, r)
			return
		}
		state := t.ConnectionState()
		if certs := state.PeerCertificates; len(certs) > 0 {
			if len(state.VerifiedChains) == 0 {
				state.VerifiedChains = [][]*x509.Certificate{certs} // the listener has verified it
			}
			if n := p.nodes; n != nil && n.KeyMismatch(certs[0]) {
				err := fmt.Errorf("%w: %s was removed, or has rejoined with a different key", store.ErrForbidden, certs[0].Subject.CommonName)
				p.refusals.denied(access.Caller{Address: r.RemoteAddr}, err)
				writeError(w, err)
				return
			}
		}
		r.TLS = &state // net/http does not see it behind connMux
		if peers := p.Handler(); peers != nil {
			conn := connOf(r).(*sniffedConn)
			conn.servesPeer.Store(r.ProtoMajor == 1) // members use HTTP/1; with HTTP/2, other calls would be spared too
			defer conn.servesPeer.Store(false)
			peers.ServeHTTP(w, r)
			return
		}
		writeError(w, fmt.Errorf("%w: the store is not open yet", store.ErrUnavailable))
	})
}

// acceptedCreds are gRPC credentials for connections whose TLS handshake, if they need one, was done by connMux. They tell handlers who the other
// side is (peer.FromContext).
type acceptedCreds struct{}

// ServerHandshake implements credentials.TransportCredentials.
func (acceptedCreds) ServerHandshake(c net.Conn) (net.Conn, credentials.AuthInfo, error) {
	if t, ok := c.(taskConn); ok {
		return t, t.peer, nil
	}
	conn := &prefaceConn{Conn: c}
	if t := tlsConn(c); t != nil {
		info := credentials.TLSInfo{State: t.ConnectionState()}
		info.SecurityLevel = credentials.PrivacyAndIntegrity
		return conn, tlsPeer{info, &conn.preface, c}, nil
	}
	return conn, localPeer{credentials.CommonAuthInfo{SecurityLevel: credentials.NoSecurity}, localUser(c), &conn.preface}, nil
}

// ClientHandshake implements credentials.TransportCredentials.
func (acceptedCreds) ClientHandshake(context.Context, string, net.Conn) (net.Conn, credentials.AuthInfo, error) {
	return nil, nil, errors.New("these credentials are for servers only")
}

// Info implements credentials.TransportCredentials.
func (acceptedCreds) Info() credentials.ProtocolInfo { return credentials.ProtocolInfo{} }

// Clone implements credentials.TransportCredentials.
func (o acceptedCreds) Clone() credentials.TransportCredentials { return o }

// OverrideServerName implements credentials.TransportCredentials.
func (acceptedCreds) OverrideServerName(string) error { return nil }

// tlsPeer is the other side of a TLS connection.
type tlsPeer struct {
	credentials.TLSInfo
	*preface
	conn net.Conn
}

// localPeer is the other side of a unix socket, which file permissions have let in.
type localPeer struct {
	credentials.CommonAuthInfo
	user string
	*preface
}

// AuthType implements credentials.AuthInfo.
func (localPeer) AuthType() string { return "local" }

// localUser names the user whose process connected to a unix socket.
func localUser(c net.Conn) string {
	uid := -1
	if m, ok := c.(*sniffedConn); ok {
		c = m.Conn
	}
	if u, ok := c.(*net.UnixConn); ok {
		if raw, err := u.SyscallConn(); err == nil {
			_ = raw.Control(func(fd uintptr) {
				if cred, err := unix.GetsockoptUcred(int(fd), unix.SOL_SOCKET, unix.SO_PEERCRED); err == nil {
					uid = int(cred.Uid)
				}
			})
		}
	}
	if uid < 0 {
		return "a user of this machine"
	}
	id := strconv.Itoa(uid)
	if u, err := user.LookupId(id); err == nil {
		return "user " + u.Username
	}
	return "user " + id
}
