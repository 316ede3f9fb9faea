package git

import (
	"context"
	"fmt"
	"net/http"
	"net/url"
	"slices"
	"strings"

	v1 "warren.io/warren/apis/v1"
	"warren.io/warren/runtime/internal/dial"
)

// Probe returns nil if the HTTP server of a repository answers with some proxies. It logs in only if it is unclear who answers.
func Probe(ctx context.Context, s Source, proxies dial.ProxyConfig) error {
	at, _ := v1.ParseGitURL(s.URL) // for the name of the user
	t, err := newHTTP(ctx, s, at, &memory{})
	if err != nil {
		return err
	}
	defer t.close()
	t.client.Transport.(*http.Transport).Proxy = func(r *http.Request) (*url.URL, error) { return proxies.ProxyFunc()(r.URL) }
	r, err := http.NewRequestWithContext(ctx, http.MethodGet, t.base.JoinPath(refsPath).String()+"?service=git-upload-pack", nil)
	if err != nil {
		return err
	}
	r.Header.Set("User-Agent", agent)
	r.Header.Set("Git-Protocol", "version=2") // whose greeting lists no refs
	answer, err := t.client.Do(r)
	if err != nil {
		return err
	}
	defer answer.Body.Close()
	isGit := strings.HasPrefix(answer.Header.Get("Content-Type"), "application/x-git-")
	isPrivate := slices.Contains([]int{http.StatusUnauthorized, http.StatusNotFound, http.StatusNonAuthoritativeInfo}, answer.StatusCode)
	// Without TLS, the same answers may be those of a proxy: tinyproxy answers a wrong password with 401.
	if isGit || isPrivate && t.base.Scheme == "https" {
		return nil
	}
	if len(t.users) > 0 && t.greet(func(*packets) error { return nil }) == nil {
		return nil
	}
	return fmt.Errorf("the answer, with status %d, is not that of a git server", answer.StatusCode)
}
