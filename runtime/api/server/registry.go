package server

import (
	"cmp"
	"context"
	"crypto/tls"
	"crypto/x509"
	"errors"
	"fmt"
	"net/http"
	"strings"

	"google.golang.org/protobuf/proto"

	"warren.io/warren/apis/rpc"
	v1 "warren.io/warren/apis/v1"
	"warren.io/warren/runtime/api/access"
	"warren.io/warren/runtime/api/server/distribution"
	"warren.io/warren/runtime/pki"
	"warren.io/warren/runtime/store"
)

// serveImages serves docker and other clients of registries. They may show a password in place of a certificate, but for nothing else.
func (s *Server) serveImages(h http.Handler) http.Handler {
	if s.config.Hosts == nil {
		return h
	}
	images := &distribution.Handler{Images: s.config.Hosts.ImageRegistry, Narrow: s.access.Registry, Delete: s.deleteImage,
		MayPush: func(r *http.Request) bool {
			return access.CallerOf(r.Context()).Role.Unlimited().AtLeast(v1.RoleOperator)
		}}
	images.OnChange = s.calls.auditor.ImageChanged
	return http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		if r.URL.Path != "/v2" && !strings.HasPrefix(r.URL.Path, "/v2/") {
			h.ServeHTTP(w, r)
			return
		}
		w.Header().Set("Docker-Distribution-Api-Version", "registry/2.0")
		c, err := s.calls.callers.ofClient(r)
		if err != nil {
			refuse(w, err, http.StatusUnauthorized, "UNAUTHORIZED")
			return
		}
		defer s.mux.trackPassword(connOf(r), c.Cert)()
		method := rpc.Warren_ListImages_FullMethodName
		switch {
		case distribution.Deletes(r):
			method = rpc.Warren_RemoveImage_FullMethodName
		case distribution.Writes(r):
			method = rpc.Warren_ImportImage_FullMethodName
		}
		if err := cmp.Or(s.access.Authorize(r.Context(), c, method), c.CheckRoute("/v2/"), s.access.CheckImageContent(c)); err != nil {
			refuse(w, err, http.StatusForbidden, "DENIED")
			return
		}
		ctx, done := s.life.with(c.Context(r.Context()))
		defer done()
		images.ServeHTTP(w, r.WithContext(ctx))
	})
}

func (s *Server) deleteImage(ctx context.Context, repository, reference string) error {
	r := &rpc.RemoveImageRequest{Image: repository}
	return s.calls.confine(ctx, rpc.Warren_RemoveImage_FullMethodName, r, func(ctx context.Context) (proto.Message, error) {
		return nil, s.config.Hosts.DeleteImage(ctx, repository, reference)
	})
}

// refuse answers a request that may not be made, or of which that is not known now: clients repeat it then, and do not ask for another password.
func refuse(w http.ResponseWriter, err error, status int, code string) {
	if !errors.Is(err, store.ErrForbidden) && !errors.Is(err, errNoPassword) {
		status, code = http.StatusServiceUnavailable, "UNKNOWN"
	}
	if status == http.StatusUnauthorized {
		w.Header().Set("WWW-Authenticate", `Basic realm="warren"`)
	}
	distribution.WriteError(w, status, code, err.Error())
}

// errNoPassword is what clients get that do not know yet that they need one.
var errNoPassword = errors.New("log in first: warrenctl login --docker")

// ofClient returns who makes a request with a certificate, a password, or a credential in place of either.
func (s callers) ofClient(r *http.Request) (access.Caller, error) {
	name, password, ok := r.BasicAuth()
	t := tlsConn(connOf(r))
	if t == nil || len(t.ConnectionState().PeerCertificates) > 0 {
		return s.ofRequest(r), nil
	}
	if strings.HasPrefix(password, pki.ProgramTokenPrefix) || bearerToken(r.Header.Values("Authorization")...) != "" {
		c := s.ofCredential(r.Context(), connOf(r), cmp.Or(password, bearerToken(r.Header.Values("Authorization")...)))
		c.Address, c.Relayed = r.RemoteAddr, isRelayedConn(r.Context())
		if c.Err() != nil {
			s.access.OnDenied(c, c.Err())
		}
		return c, c.Err()
	}
	if !ok || password == "" { // skopeo sends an empty one if it has none
		return access.Caller{}, errNoPassword
	}
	c, err := s.access.PasswordCaller(r.Context(), name, password, func(cert *x509.Certificate) error { return verifyAs(t, cert) })
	c.Address, c.Relayed = r.RemoteAddr, isRelayedConn(r.Context())
	if err != nil {
		s.access.OnDenied(c, err)
	}
	return c, err
}

// verifyAs checks a certificate as if the client of a connection had shown it there.
func verifyAs(t *tls.Conn, cert *x509.Certificate) error {
	h, ok := t.NetConn().(*helloConn)
	if !ok || h.verify == nil {
		return fmt.Errorf("%w: passwords", rpc.ErrNotServed)
	}
	return h.verify(tls.ConnectionState{PeerCertificates: []*x509.Certificate{cert}})
}
