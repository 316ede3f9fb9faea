package git

import (
	"bytes"
	"cmp"
	"context"
	"crypto/tls"
	"errors"
	"fmt"
	"io"
	"net"
	"net/http"
	"net/url"
	"slices"
	"strings"
	"time"

	v1 "warren.io/warren/apis/v1"
	"warren.io/warren/runtime/internal/delay"
	"warren.io/warren/runtime/internal/dial"
)

// httpTransport speaks gitprotocol-http(5). Its connection lasts for one fetch only: an idle one may be dead without an error.
type httpTransport struct {
	ctx    context.Context
	source Source
	memory *memory
	client *http.Client
	base   *url.URL
	users  []string // the names to try with the password; after the greeting the one that has worked, or none
}

const (
	refsPath     = "/info/refs"
	maxRedirects = 10
)

func newHTTP(ctx context.Context, s Source, at v1.GitURL, m *memory) (*httpTransport, error) {
	base, err := url.Parse(s.URL)
	if err != nil {
		return nil, err
	}
	base.User = nil
	checked := dial.Checked(ctx)
	t := &http.Transport{Proxy: dial.ProxyForRequest, ForceAttemptHTTP2: true, TLSHandshakeTimeout: dialTimeout,
		DialContext: func(ctx context.Context, network, address string) (net.Conn, error) {
			d := *checked
			d.Timeout = dialTimeout
			if dial.IsProxyAt(address) {
				d.Control = nil
			}
			c, err := d.DialContext(ctx, network, address)
			if err != nil {
				return nil, err
			}
			return timeoutConn{c}, nil
		}}
	if len(s.CA) > 0 {
		pool, _ := dial.Roots(s.CA) // without one, the error about the server's certificate says enough
		t.TLSClientConfig = &tls.Config{RootCAs: pool}
	}
	client := &http.Client{Transport: t, CheckRedirect: checkRedirect}
	return &httpTransport{ctx: ctx, source: s, memory: m, client: client, base: base, users: usersOf(s, at, m.user)}, nil
}

// usersOf returns the names to log in with. Most servers take any name with a token; Bitbucket takes only its own.
func usersOf(s Source, at v1.GitURL, last string) []string {
	switch {
	case s.Username != "":
		return []string{s.Username}
	case s.Password == "":
		return nil
	}
	users := slices.Compact([]string{cmp.Or(at.User, "git"), "x-token-auth"})
	if last == users[len(users)-1] {
		slices.Reverse(users)
	}
	return users
}

// checkRedirect follows a repository that has moved, as git does: in the first request only. The login stays with its server.
func checkRedirect(r *http.Request, via []*http.Request) error {
	r.URL.User = nil // net/http would make a login of it
	switch first, last := via[0], via[len(via)-1]; {
	case first.Method != http.MethodGet || len(via) >= maxRedirects:
		return http.ErrUseLastResponse
	case last.URL.Scheme == "https" && r.URL.Scheme != "https":
		return errors.New("the server redirects to an address without TLS")
	case !isSameServer(first.URL, r.URL) || last.Header.Get("Authorization") == "":
		r.Header.Del("Authorization")
	}
	return nil
}

// isSameServer reports whether two addresses have the same host and port. The step from http to https on their usual ports counts.
func isSameServer(from, to *url.URL) bool {
	port := func(u *url.URL) string {
		return cmp.Or(u.Port(), map[string]string{"http": "80", "https": "443"}[u.Scheme])
	}
	return strings.EqualFold(from.Hostname(), to.Hostname()) &&
		(port(from) == port(to) || port(from) == "80" && port(to) == "443" && to.Scheme == "https")
}

func (t *httpTransport) close() { t.client.CloseIdleConnections() }

func (t *httpTransport) greet(read func(*packets) error) error {
	at := t.base.JoinPath(refsPath)
	at.RawQuery = "service=git-upload-pack"
	answer, err := t.do(http.MethodGet, at, nil)
	for ; errors.Is(err, errLogin) && len(t.users) > 1; answer, err = t.do(http.MethodGet, at, nil) {
		t.users = t.users[1:]
	}
	if err != nil {
		return err
	}
	defer answer.Body.Close()
	moved := *answer.Request.URL
	dir, ok := strings.CutSuffix(moved.Path, refsPath)
	if !ok || !strings.HasPrefix(answer.Header.Get("Content-Type"), "application/x-git-upload-pack-advertisement") {
		return fmt.Errorf("%w; it may be a login page, or serve plain files without git http-backend", errNotGit)
	}
	moved.Path, moved.RawPath, moved.RawQuery = dir, strings.TrimSuffix(moved.RawPath, refsPath), ""
	if t.base = &moved; answer.Request.Header.Get("Authorization") == "" {
		t.users = nil
	} else {
		t.memory.user = t.users[0]
	}
	return readBody(answer, read)
}

func (t *httpTransport) exchange(m *message, _ bool, read func(*packets) error) error {
	answer, err := t.do(http.MethodPost, t.base.JoinPath("git-upload-pack"), m.Bytes())
	if err != nil {
		return err
	}
	defer answer.Body.Close()
	return readBody(answer, read)
}

// maxRest limits what is read of an answer only so that its connection can be used again, or for a message.
const maxRest = 4096

func readBody(answer *http.Response, read func(*packets) error) error {
	err := read(newPackets(answer.Body))
	if err == nil {
		_, _ = io.CopyN(io.Discard, answer.Body, maxRest)
	}
	return err
}

// do sends a request. Any status but 200 is an error.
func (t *httpTransport) do(method string, at *url.URL, body []byte) (*http.Response, error) {
	r, err := http.NewRequestWithContext(t.ctx, method, at.String(), bytes.NewReader(body))
	if err != nil {
		return nil, err
	}
	r.Header.Set("User-Agent", agent)
	if method == http.MethodGet || bytes.HasPrefix(body[4:], []byte("command=")) {
		r.Header.Set("Git-Protocol", "version=2")
	}
	if method == http.MethodPost {
		r.Header.Set("Content-Type", "application/x-git-upload-pack-request")
		r.Header.Set("Accept", "application/x-git-upload-pack-result")
		r.Header["Idempotency-Key"] = nil // is not sent; net/http then tries again if the server has just closed the connection
	}
	if len(t.users) > 0 {
		r.SetBasicAuth(t.users[0], t.source.Password)
	}
	answer, err := t.client.Do(r)
	if err != nil || answer.StatusCode == http.StatusOK {
		return answer, err
	}
	defer answer.Body.Close()
	text, _ := io.ReadAll(io.LimitReader(answer.Body, maxRest))
	status := fmt.Sprint(answer.StatusCode, " ", http.StatusText(answer.StatusCode))
	if wait := delay.RetryAfter(answer.Header); wait > 0 { // GitHub sends it with 403, too
		t.memory.busy, t.memory.busyURL = &BusyError{Status: status, Wait: wait, Until: time.Now().Add(wait)}, t.source.URL
		return nil, t.memory.busy
	}
	to := answer.Request.URL
	dir, isGit := strings.CutSuffix(to.EscapedPath(), refsPath) // and not a page to log in
	if isGit && answer.StatusCode == http.StatusUnauthorized && !isSameServer(at, to) {
		return nil, fmt.Errorf("it has moved to %s, which requires a login; credentials are only sent to the server in url",
			cleanText(to.Scheme+"://"+to.Host+dir))
	}
	switch answer.StatusCode {
	case http.StatusUnauthorized, http.StatusForbidden, http.StatusNonAuthoritativeInfo: // the last is Azure DevOps's page to log in
		if via, _ := t.client.Transport.(*http.Transport).Proxy(answer.Request); via != nil && to.Scheme == "http" {
			return nil, errLoginOrProxy
		}
		return nil, errLogin
	case http.StatusNotFound:
		return nil, errNoRepository
	case http.StatusBadRequest:
		if t.source.Password != "" {
			text = bytes.ReplaceAll(text, []byte(t.source.Password), []byte("..."))
		}
		return nil, refusal(status + " " + string(text))
	}
	return nil, fmt.Errorf("the server responded with %s", status)
}
