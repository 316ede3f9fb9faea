package server

import (
	"bytes"
	"context"
	"crypto/tls"
	"errors"
	"io"
	"net"
	"net/http"
	"os"
	"strings"
	"time"

	"golang.org/x/net/http2"
	"golang.org/x/net/http2/hpack"

	"warren.io/warren/apis/rpc"
	"warren.io/warren/runtime/api/access"
)

// bearerToken returns the token in the values of a header Authorization, or "".
func bearerToken(values ...string) string {
	if len(values) != 1 {
		return ""
	}
	if scheme, token, _ := strings.Cut(values[0], " "); strings.EqualFold(scheme, "Bearer") {
		return token
	}
	return ""
}

// ofCredential returns the caller with the credential of a program, on a TLS connection without a certificate.
// If it is accepted, the connection no longer counts as a stranger's, and is cut when the credential ends.
func (s callers) ofCredential(ctx context.Context, conn net.Conn, text string) access.Caller {
	sniffed, ok := conn.(*sniffedConn)
	if !ok || text == "" {
		return access.Caller{}
	}
	c, validity := s.access.Credentials.Caller(ctx, text)
	if validity != nil {
		sniffed.bindTo(validity)
	}
	return c
}

// bindTo cuts a connection without a certificate when a context ends, and frees its place among those of strangers.
func (g *sniffedConn) bindTo(validity context.Context) {
	g.mu.Lock()
	defer g.mu.Unlock()
	if g.closed || g.bindings[validity] != nil {
		return
	}
	if g.bindings == nil {
		g.bindings = map[context.Context]func() bool{}
	}
	g.bindings[validity] = context.AfterFunc(validity, g.dismiss)
	if g.onClose != nil {
		g.onClose()
	}
}

func (g *sniffedConn) unbind() {
	g.mu.Lock()
	defer g.mu.Unlock()
	g.closed = true
	for _, stop := range g.bindings {
		stop()
	}
}

// dismiss cuts a connection whose credential has ended. An HTTP stream has ended with it, and may first say why.
func (g *sniffedConn) dismiss() {
	if g.hasStreamed.Load() {
		time.AfterFunc(flushTimeout, g.cut)
		return
	}
	g.cut()
}

// cut closes a TLS connection without a farewell, for which it might have to wait.
func (g *sniffedConn) cut() {
	if t, ok := g.Conn.(*tls.Conn); ok {
		_ = t.NetConn().Close()
	}
}

// routeByFirstCall passes a gRPC connection without a certificate on: to the whole API if its first call has a valid
// credential, and otherwise to the server whose limits are made for strangers.
func (s *connMux) routeByFirstCall(g *sniffedConn) {
	defer context.AfterFunc(s.stopping, g.cut)()
	_ = g.SetDeadline(time.Now().Add(handshakeTimeout))
	token, err := peekBearerToken(g)
	_ = g.SetDeadline(time.Time{})
	to := s.anonymous
	if err == nil && s.callers.ofCredential(s.stopping, g, token).Role != "" {
		to = s.grpc
	}
	if err != nil || !to.Deliver(context.Background(), g) {
		_ = g.Close()
	}
}

// peekBearerToken returns the token of the first call, or "". What it has read can be read again.
func peekBearerToken(g *sniffedConn) (string, error) {
	var seen bytes.Buffer
	defer func() { g.peeked = append(seen.Bytes(), g.peeked...) }()
	in := io.TeeReader(io.LimitReader(g, 2*anonymousHeaders), &seen)
	if _, err := io.CopyN(io.Discard, in, int64(len(http2.ClientPreface))); err != nil {
		return "", err
	}
	const tableSize = 4096 // HTTP/2's default
	frames := http2.NewFramer(g, in)
	frames.SetMaxReadFrameSize(anonymousHeaders)
	frames.ReadMetaHeaders, frames.MaxHeaderListSize = hpack.NewDecoder(tableSize, nil), anonymousHeaders
	if err := frames.WriteSettings(); err != nil { // clients wait for these; the server's own may follow at any time
		return "", err
	}
	for {
		frame, err := frames.ReadFrame()
		if errors.Is(err, os.ErrDeadlineExceeded) { // lets an idle client repeat a call that is just on its way
			_ = g.SetWriteDeadline(time.Now().Add(time.Second))
			_ = frames.WriteGoAway(0, http2.ErrCodeNo, nil)
		}
		if err != nil {
			return "", err
		}
		if call, ok := frame.(*http2.MetaHeadersFrame); ok {
			var values []string
			for _, field := range call.RegularFields() {
				if field.Name == "authorization" {
					values = append(values, field.Value)
				}
			}
			return bearerToken(values...), nil
		}
	}
}

// challengeWriter answers a missing or refused credential with 401, which tells clients that another one might help.
type challengeWriter struct{ http.ResponseWriter }

// WriteHeader implements http.ResponseWriter.
func (w challengeWriter) WriteHeader(status int) {
	if status == http.StatusForbidden {
		status = http.StatusUnauthorized
		w.Header().Set("WWW-Authenticate", `Bearer realm="warren"`)
	}
	w.ResponseWriter.WriteHeader(status)
}

// Unwrap is for http.ResponseController.
func (w challengeWriter) Unwrap() http.ResponseWriter { return w.ResponseWriter }

// Process implements the API. The answer about this node also says when it last accepted each credential.
func (s nodeOperationsServer) Process(ctx context.Context, r *rpc.NodeProcessRequest) (*rpc.NodeProcess, error) {
	p, err := s.NodeOperations.Process(ctx, r)
	router, routes := s.NodeOperations.(interface{ IsLocal(node string) bool })
	if err != nil || routes && !router.IsLocal(r.GetNode()) {
		return p, err
	}
	uses, uptime := s.credentials.LastUses()
	p.CredentialUses, p.UptimeNanos = map[string]int64{}, int64(uptime)
	for name, ago := range uses {
		p.CredentialUses[name] = int64(ago)
	}
	return p, nil
}
