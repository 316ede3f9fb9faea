package proxy

import (
	"cmp"
	"context"
	"errors"
	"io"
	"maps"
	"net/http"
	"net/url"
	"strconv"
	"strings"
	"time"
)

const (
	authTimeout      = 10 * time.Second // for ForwardAuth, and for the turn to check a password
	maxAuthBodyBytes = 1 << 20
)

// verdict is the answer of the service of ForwardAuth.
type verdict struct {
	status int
	header http.Header
	body   []byte
}

func (x *exchange) passForwardAuth() bool {
	a := x.passage.ForwardAuth
	if a == nil {
		return true
	}
	switch v, err := x.askAuthService(); {
	case err != nil:
		x.abortIfGone()
		x.port.warn("forward authentication failed", "ingress", x.route.ingress, "service", a.Service, "error", err)
		x.fail(http.StatusServiceUnavailable, "the authentication service has not answered")
	case v.status/100 == 2:
		x.passage.granted = v.header
		return true
	case v.status == http.StatusUnauthorized && a.SignIn != "":
		fill := strings.NewReplacer("{host}", x.in.Host,
			"{url}", url.QueryEscape(x.url()), "{uri}", url.QueryEscape(x.in.URL.RequestURI()))
		copyHeaders(x.Header(), v.header, []string{"Set-Cookie"})
		x.Header().Set("Location", fill.Replace(a.SignIn))
		x.fail(http.StatusFound, "sign in first")
	default:
		removeHopHeaders(v.header)
		maps.Copy(x.Header(), v.header)
		x.WriteHeader(v.status)
		_, _ = x.Write(v.body)
	}
	return false
}

func (x *exchange) askAuthService() (v verdict, err error) {
	ctx, cancel := context.WithTimeout(x.in.Context(), authTimeout)
	defer cancel()
	err = errNoBackend
	var tried []*backend
	for sends := 0; err != nil && ctx.Err() == nil && len(tried) < maxAttempts && sends < maxSends; {
		b := x.passage.auth.nextBackend(tried)
		if b == nil {
			break
		}
		if tried = append(tried, b); !b.acquire() {
			continue
		}
		v, err = x.askAuthTask(ctx, b)
		b.release()
		if _, unsent := errors.AsType[dialError](err); !unsent {
			sends++
		}
	}
	return v, err
}

func (x *exchange) askAuthTask(ctx context.Context, b *backend) (verdict, error) {
	a := x.passage.ForwardAuth
	out, err := http.NewRequestWithContext(ctx, http.MethodGet, "http://"+b.address+cmp.Or(a.Path, "/"), nil)
	if err != nil {
		return verdict{}, err
	}
	out.Host, out.Header = a.Service, x.authHeaders()
	if a.Port != 0 {
		out.Host += ":" + strconv.Itoa(a.Port)
	}
	res, err := b.roundTrip(out, false)
	if err != nil {
		return verdict{}, err
	}
	defer res.Body.Close()
	b.answered()
	if res.StatusCode < http.StatusOK {
		return verdict{}, errors.New("it has switched the protocol")
	}
	body, err := io.ReadAll(http.MaxBytesReader(nil, res.Body, maxAuthBodyBytes))
	return verdict{res.StatusCode, res.Header, body}, err
}

// authHeaders describes the request both as Traefik and as ingress-nginx do, so that a client can forge neither.
func (x *exchange) authHeaders() http.Header {
	p, all := x.passage, x.in.Header.Clone()
	removeHopHeaders(all)
	h := all
	if names := p.ForwardAuth.SendHeaders; len(names) > 0 {
		h = http.Header{}
		copyHeaders(h, all, names)
	}
	maps.DeleteFunc(h, func(name string, _ []string) bool { return isReserved(name) })
	for _, name := range p.replaced {
		if isCredential := spells(name, "authorization") || spells(name, "cookie"); !isCredential {
			removeHeaders(h, name)
		}
	}
	uri := x.in.URL.RequestURI()
	for name, value := range map[string]string{
		"X-Forwarded-Method": x.in.Method, "X-Forwarded-Uri": uri,
		"X-Original-Method": x.in.Method, "X-Original-Uri": uri, "X-Original-Url": x.url(),
	} {
		removeHeaders(h, name)
		h.Set(name, value)
	}
	x.setForwarded(h)
	return h
}

func removeHopHeaders(h http.Header) {
	for _, name := range headerItems(h, "Connection") {
		h.Del(name)
	}
	removeHeaders(h, "Connection", "Content-Length", "Expect", "Keep-Alive", "Proxy-Connection", "Te", "Trailer",
		"Transfer-Encoding", "Upgrade")
}
