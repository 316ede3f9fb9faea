// Package dial is how Warren connects to servers: through which proxy, to which addresses, and on whose word.
package dial

import (
	"bufio"
	"cmp"
	"context"
	"crypto/tls"
	"encoding/base64"
	"errors"
	"fmt"
	"io"
	"net"
	"net/http"
	"net/url"
	"strings"
	"time"

	"golang.org/x/net/http/httpproxy"
)

// This file opens TCP connections directly or, where that fails, through the HTTP proxy of the environment.
//
// The direct way comes first because HTTPS_PROXY is usually set for the internet alone, by people who have no reason to list the machines of
// their own network in NO_PROXY.

// headStart is how long a direct connection is waited for before the proxy is asked as well. A firewall may drop it without an answer.
// A way that has led to nothing useful waits for longHeadStart.
const headStart, longHeadStart = 300 * time.Millisecond, 2 * time.Second

// Way is how a connection was made. The zero value is none.
type Way int

// The two ways.
const (
	Direct Way = iota + 1
	Proxied
)

// Dialer opens connections.
type Dialer struct {
	config *ProxyConfig // nil for the current one
	direct func(ctx context.Context, network, address string) (net.Conn, error)
	tls    *tls.Config // for an https:// proxy; nil trusts the authorities of this machine
}

// FromEnvironment returns a Dialer that follows HTTPS_PROXY and NO_PROXY, or what Set has put in their place.
func FromEnvironment() Dialer { return Dialer{direct: new(net.Dialer).DialContext} }

// FromConfig returns a Dialer with fixed proxies.
func FromConfig(c ProxyConfig) Dialer { return Dialer{config: &c, direct: new(net.Dialer).DialContext} }

// pinned returns a Dialer that ignores later calls of Set.
func (d Dialer) pinned() Dialer {
	if d.config == nil {
		d.config = new(CurrentProxy())
	}
	return d
}

// WithoutKeepAlive returns a Dialer whose connections send no TCP keepalives, which cost bytes on an idle link.
func (d Dialer) WithoutKeepAlive() Dialer {
	d.direct = (&net.Dialer{KeepAlive: -1}).DialContext
	return d
}

// Error says why both ways have failed. It never contains the user or the password of the proxy.
type Error struct{ Direct, Proxy error }

func (e *Error) Error() string { return fmt.Sprintf("%v; %v", e.Direct, e.Proxy) }

// Unwrap returns the error of the direct connection.
func (e *Error) Unwrap() error { return e.Direct }

// Applies reports whether a proxy may be asked for HOST:PORT.
func (d Dialer) Applies(address string) bool {
	d = d.pinned()
	c := httpproxy.Config{HTTPSProxy: "proxy", NoProxy: d.config.NoProxy} // httpproxy would ignore an invalid URL
	u, _ := c.ProxyFunc()(&url.URL{Scheme: "https", Host: address})
	return u != nil && d.config.HTTPSProxy != ""
}

// Dial connects to HOST:PORT.
func (d Dialer) Dial(ctx context.Context, address string) (net.Conn, error) {
	c, _, err := d.DialAvoiding(ctx, address, 0)
	return c, err
}

// DialAvoiding is like Dial, but takes one way only if the other fails. Firewalls and proxies may accept a connection and then block what it carries.
func (d Dialer) DialAvoiding(ctx context.Context, address string, avoid Way) (net.Conn, Way, error) {
	d = d.pinned()
	if !d.Applies(address) {
		c, err := d.direct(ctx, "tcp", address)
		return c, Direct, err
	}
	first, second, wait := Direct, Proxied, longHeadStart
	switch avoid {
	case Direct:
		first, second = second, first
	case Proxied:
	default:
		wait = headStart
	}
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	type result struct {
		conn net.Conn
		way  Way
		err  error
	}
	results, returned := make(chan result), make(chan struct{})
	defer close(returned)
	try := func(way Way) {
		r := result{way: way}
		if way == Direct {
			r.conn, r.err = d.direct(ctx, "tcp", address)
		} else {
			r.conn, r.err = d.through(ctx, address)
		}
		select {
		case results <- r:
		case <-returned:
			if r.err == nil {
				_ = r.conn.Close()
			}
		}
	}
	go try(first)
	late := time.NewTimer(wait)
	defer late.Stop()
	failed := map[Way]error{}
	for due := late.C; len(failed) < 2; {
		select {
		case <-due:
			due = nil
			go try(second)
		case r := <-results:
			if r.err == nil {
				return r.conn, r.way, nil
			}
			failed[r.way] = r.err
			late.Reset(0)
		}
	}
	return nil, 0, &Error{failed[Direct], failed[Proxied]}
}

var defaultPorts = map[string]string{"http": "80", "https": "443"}

// parse reads the URL of a proxy. Its error does not repeat the text, which may contain a password.
func parse(text string) (*url.URL, error) {
	if !strings.Contains(text, "://") {
		text = "http://" + text
	}
	u, err := url.Parse(text)
	// An @ behind the host means that the password has ended the host early, and a part of it would be taken for the port.
	if err != nil || defaultPorts[u.Scheme] == "" || u.Hostname() == "" || strings.Contains(u.Path+u.RawQuery+u.Fragment, "@") {
		return nil, errors.New("HTTPS_PROXY is not usable: write http://HOST:PORT or https://HOST:PORT, with USER:PASSWORD@ in percent-encoding before the host if needed")
	}
	return u, nil
}

// through connects through the proxy.
func (d Dialer) through(ctx context.Context, address string) (net.Conn, error) {
	u, err := parse(d.config.HTTPSProxy)
	if err != nil {
		return nil, err
	}
	at := net.JoinHostPort(u.Hostname(), cmp.Or(u.Port(), defaultPorts[u.Scheme]))
	raw, err := d.direct(ctx, "tcp", at)
	if err != nil {
		return nil, fmt.Errorf("proxy %s: %w", at, err)
	}
	conn := raw
	if u.Scheme == "https" {
		config := cmp.Or(d.tls, &tls.Config{MinVersion: tls.VersionTLS12}).Clone()
		config.ServerName = u.Hostname()
		conn = tls.Client(raw, config)
	}
	stop := context.AfterFunc(ctx, func() { _ = raw.Close() })
	if err = connect(conn, u.User, address); !stop() {
		err = fmt.Errorf("no answer to CONNECT %s", address)
	}
	if err != nil {
		_ = raw.Close()
		return nil, fmt.Errorf("proxy %s: %w", at, err)
	}
	return conn, nil
}

// connect asks a proxy for a tunnel (RFC 9110, section 9.3.6).
func connect(conn net.Conn, user *url.Userinfo, address string) error {
	r := &http.Request{Method: http.MethodConnect, URL: &url.URL{Opaque: address}, Host: address, Header: http.Header{"User-Agent": {"warren"}}}
	if user != nil {
		password, _ := user.Password()
		r.Header.Set("Proxy-Authorization", "Basic "+base64.StdEncoding.EncodeToString([]byte(user.Username()+":"+password)))
	}
	if err := r.Write(conn); err != nil {
		return err
	}
	answer, err := http.ReadResponse(bufio.NewReader(byteReader{conn}), r) //nolint:bodyclose // it is the tunnel
	if err != nil {
		return fmt.Errorf("read the answer to CONNECT: %w", err)
	}
	hint := ""
	switch code := answer.StatusCode; {
	case code/100 == 2:
		return nil
	case code == http.StatusProxyAuthRequired, code == http.StatusUnauthorized:
		hint = "; check USER:PASSWORD@ in HTTPS_PROXY"
	case code == http.StatusForbidden:
		hint = "; it has to allow this host and port, and many allow only port 443"
	}
	return fmt.Errorf("CONNECT %s was answered with %d %s%s", address, answer.StatusCode, http.StatusText(answer.StatusCode), hint)
}

// byteReader keeps a buffer from reading beyond the proxy's answer. The greeting of an SSH server may arrive with it.
type byteReader struct{ from io.Reader }

func (r byteReader) Read(p []byte) (int, error) { return r.from.Read(p[:min(len(p), 1)]) }
