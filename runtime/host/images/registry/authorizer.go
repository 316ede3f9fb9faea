package registry

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"net/http"
	"net/url"
	"path"
	"regexp"
	"strings"
	"sync"

	"github.com/containerd/containerd/v2/core/remotes/docker"
)

// authorizer is containerd's authorizer with two additions: a login is chosen by repository, not only by host, and it
// follows no redirect to another server.
type authorizer struct {
	source *Source
	own    TaskCredentials
	client *http.Client // for token servers

	mu           sync.Mutex
	repositories map[string]docker.Authorizer
	missing      error // why a login of the cluster was not used
}

func (s *Source) newAuthorizer(client *http.Client, own TaskCredentials) *authorizer {
	forTokens := *client
	forTokens.CheckRedirect = checkTokenRedirect
	return &authorizer{source: s, own: own, client: &forTokens, repositories: map[string]docker.Authorizer{}}
}

// Authorize implements docker.Authorizer. containerd also calls it for each redirect, to which net/http has copied the
// header if only the port or a subdomain differs.
func (a *authorizer) Authorize(ctx context.Context, r *http.Request) error {
	first := firstRequest(r)
	if !sameOrigin(first.URL, r.URL) {
		r.Header.Del("Authorization")
	}
	// It goes by host and port, so another server gets only its own login.
	return a.of(requestedRepository(first.URL)).Authorize(onBehalfOf(ctx, r), r)
}

// AddResponses implements docker.Authorizer.
func (a *authorizer) AddResponses(ctx context.Context, responses []*http.Response) error {
	r := responses[len(responses)-1].Request
	return a.of(requestedRepository(firstRequest(r).URL)).AddResponses(onBehalfOf(ctx, r), responses)
}

// of returns containerd's authorizer for a repository.
func (a *authorizer) of(repository string) docker.Authorizer {
	a.mu.Lock()
	defer a.mu.Unlock()
	if a.repositories[repository] == nil {
		login := func(host string) (user, secret string, err error) { return a.login(path.Join(host, repository)) }
		a.repositories[repository] = docker.NewDockerAuthorizer(docker.WithAuthClient(a.client), docker.WithAuthCreds(login))
	}
	return a.repositories[repository]
}

// forgetTokens makes the next request log in again. containerd keeps a token that a registry refuses without saying why.
func (a *authorizer) forgetTokens() {
	a.mu.Lock()
	defer a.mu.Unlock()
	clear(a.repositories)
}

func (a *authorizer) login(name string) (user, secret string, err error) {
	user, secret, err = a.source.loginFrom(a.own, name)
	if errors.As(err, new(missingLoginError)) {
		a.mu.Lock()
		defer a.mu.Unlock()
		a.missing, err = err, nil
	}
	return user, secret, err
}

// explain adds to the error of a request that it has lacked a login of the cluster.
func (a *authorizer) explain(err error) error {
	a.mu.Lock()
	defer a.mu.Unlock()
	if a.missing == nil {
		return err
	}
	return fmt.Errorf("%w; %w", err, a.missing)
}

var repositoryPath = regexp.MustCompile(`/v2/(.+)/(manifests|blobs|referrers|tags)/`)

// requestedRepository returns the repository that a request to a registry is about, or "".
func requestedRepository(u *url.URL) string {
	if found := repositoryPath.FindStringSubmatch(u.Path); found != nil {
		return found[1]
	}
	return ""
}

// firstRequest returns the request with which a chain of redirects has begun.
func firstRequest(r *http.Request) *http.Request {
	for r.Response != nil && r.Response.Request != nil {
		r = r.Response.Request
	}
	return r
}

func sameOrigin(a, b *url.URL) bool {
	port := func(u *url.URL) string {
		if u.Scheme == "https" {
			return cmp.Or(u.Port(), "443")
		}
		return cmp.Or(u.Port(), "80")
	}
	return a.Scheme == b.Scheme && strings.EqualFold(a.Hostname(), b.Hostname()) && port(a) == port(b)
}

// maxRedirects is the limit of net/http.
const maxRedirects = 10

// checkTokenRedirect keeps a login at the token server that the registry has named. A request for a token has the
// password in its header, or in its body.
func checkTokenRedirect(r *http.Request, via []*http.Request) error {
	switch {
	case len(via) >= maxRedirects:
		return fmt.Errorf("stopped after %d redirects", maxRedirects)
	case sameOrigin(via[0].URL, r.URL):
		return nil
	case r.Body != nil && r.Body != http.NoBody:
		return fmt.Errorf("the token server %s redirects to another server, which must not get the login", via[0].URL.Host)
	}
	r.Header.Del("Authorization")
	return nil
}
