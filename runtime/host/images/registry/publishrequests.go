package registry

import (
	"context"
	"encoding/json"
	"errors"
	"io"
	"net/http"
	"net/url"
	"regexp"
	"strings"

	"github.com/containerd/containerd/v2/core/remotes/docker"
	"github.com/opencontainers/go-digest"
)

// answer is what a registry has said to a request.
type answer struct {
	code         int
	status, link string
	body         []byte
}

// ask sends a request about the repository that containerd's client does not offer. The authorizer already knows the
// registry's challenge from the requests for manifests.
func (p *publisher) ask(ctx context.Context, method, path, query, actions string) (answer, error) {
	domain, name, _ := strings.Cut(p.repository, "/")
	hosts, err := p.hosts(domain)
	if err != nil {
		return answer{}, err
	}
	h := hosts[len(hosts)-1]
	ctx = docker.WithScope(ctx, "repository:"+name+":"+actions)
	address := url.URL{Scheme: h.Scheme, Host: h.Host, Path: h.Path + "/" + name + "/" + path, RawQuery: query}
	request, err := http.NewRequestWithContext(ctx, method, address.String(), http.NoBody)
	if err == nil {
		err = h.Authorizer.Authorize(ctx, request)
	}
	if err != nil {
		return answer{}, err
	}
	client := *h.Client
	client.CheckRedirect = checkTokenRedirect
	r, err := client.Do(request)
	if err != nil {
		return answer{}, err
	}
	defer r.Body.Close()
	body, err := io.ReadAll(io.LimitReader(r.Body, maxManifest))
	return answer{r.StatusCode, r.Status, r.Header.Get("Link"), body}, err
}

var nextPage = regexp.MustCompile(`<([^>]+)>;\s*rel="?next`)

// listTags returns all tags of the repository.
func (p *publisher) listTags(ctx context.Context) (tags []string, _ error) {
	const maxPages = 100
	query := ""
	for range maxPages {
		page, err := p.ask(ctx, http.MethodGet, "tags/list", query, "pull")
		if err != nil {
			return tags, err
		}
		if page.code != http.StatusOK {
			return tags, errors.New(page.status)
		}
		var list struct{ Tags []string }
		err = json.Unmarshal(page.body, &list)
		tags = append(tags, list.Tags...)
		next := nextPage.FindStringSubmatch(page.link)
		if err != nil || next == nil {
			return tags, err
		}
		_, query, _ = strings.Cut(next[1], "?") // the login stays at this server
	}
	return tags, nil
}

// deleteManifest deletes a manifest with all its tags.
func (p *publisher) deleteManifest(ctx context.Context, manifest digest.Digest) error {
	// Quay knows no action "delete", and gives no token for it. Most others insist on it.
	a, err := p.ask(ctx, http.MethodDelete, "manifests/"+manifest.String(), "", "pull,push")
	if a.code == http.StatusUnauthorized || a.code == http.StatusForbidden {
		a, err = p.ask(ctx, http.MethodDelete, "manifests/"+manifest.String(), "", "delete")
	}
	if err == nil && a.code >= http.StatusMultipleChoices && a.code != http.StatusNotFound {
		return errors.New(a.status)
	}
	return err
}
