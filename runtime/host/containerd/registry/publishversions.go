package registry

import (
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"net/http"
	"net/url"
	"regexp"
	"slices"
	"strings"

	"github.com/containerd/containerd/v2/core/remotes/docker"
	remoteerrors "github.com/containerd/containerd/v2/core/remotes/errors"
	"github.com/containerd/errdefs"
	"github.com/distribution/reference"
	"github.com/opencontainers/go-digest"
)

// MaxDeltaVersions is the most earlier versions that a repository remembers, and that a Publication can ask for.
const MaxDeltaVersions = 10

// maxTagsRead limits the search for earlier versions, since some registries count each manifest as a pull.
const maxTagsRead = 12

// recordVersion adds an image to the versions that the repository remembers, and returns its earlier versions.
func (p *publisher) recordVersion(ctx context.Context, image version) ([]version, error) {
	last, err := p.readIndex(ctx, lastDeltaTag)
	if err != nil {
		return nil, err
	}
	history := strings.Fields(last.Annotations[annotationVersions])
	earlier, err := p.earlierVersions(ctx, image, history)
	if err != nil {
		return nil, err
	}
	next := strings.Join(nextHistory(image, earlier, history), " ")
	err = p.pushIndex(ctx, lastDeltaTag, nil, map[string]string{annotationVersions: next})
	if len(history) > 0 && isImmutable(err) { // the history is stale, but every version still has its tag
		return p.earlierVersions(ctx, image, nil)
	}
	return earlier, err
}

// isImmutable reports whether a registry may have refused to move a tag. Registries do not agree on a status for that.
// If there is another cause, the push of the deltas fails, too.
func isImmutable(err error) bool {
	answer, ok := errors.AsType[remoteerrors.ErrUnexpectedStatus](err)
	refusals := []int{http.StatusBadRequest, http.StatusForbidden, http.StatusMethodNotAllowed, http.StatusConflict, http.StatusPreconditionFailed}
	return ok && strings.Contains(answer.RequestURL, "/manifests/") && slices.Contains(refusals, answer.StatusCode)
}

// earlierVersions returns the versions from which nodes are to get deltas, the newest first.
func (p *publisher) earlierVersions(ctx context.Context, image version, history []string) (found []version, _ error) {
	add := func(ref string) error {
		v, err := p.readVersion(ctx, ref)
		isKnown := v.digest == image.digest || slices.ContainsFunc(found, func(f version) bool { return f.digest == v.digest })
		if err == nil && !isKnown {
			found = append(found, v)
		}
		return err
	}
	for _, word := range p.From {
		ref, err := p.refOf(word)
		if err == nil {
			err = add(ref)
		}
		if err != nil {
			return nil, fmt.Errorf("earlier version %s: %w", word, err)
		}
	}
	if len(p.From) > 0 {
		return found, nil
	}
	for _, sum := range history {
		if len(found) == p.Versions {
			return found, nil
		}
		if err := add(p.repository + "@" + sum); err != nil && !isGone(err) {
			return nil, err
		}
	}
	if len(found) == p.Versions {
		return found, nil
	}
	// Tags stand in for the versions that were pushed before deltas were published.
	tags, err := p.tagsBefore(ctx, image.name)
	if err != nil {
		p.OnSkipped(fmt.Errorf("cannot list the tags of %s: %w", p.repository, err))
	}
	recorded := len(found)
	for _, tag := range tags {
		if err := add(p.repository + ":" + tag); err != nil && !isGone(err) {
			return nil, err
		}
	}
	slices.SortStableFunc(found[recorded:], func(a, b version) int { return cmp.Compare(b.created, a.created) })
	return found[:min(len(found), p.Versions)], nil
}

func isGone(err error) bool { return errdefs.IsNotFound(err) || errors.Is(err, errNoImage) }

// refOf returns the full name of a version that a user has named.
func (p *publisher) refOf(word string) (string, error) {
	if digest.Digest(word).Validate() == nil {
		word = p.repository + "@" + word
	} else if !strings.ContainsAny(word, "/:@") {
		word = p.repository + ":" + word
	}
	named, err := reference.ParseDockerRef(word)
	if err != nil {
		return "", err
	}
	if named.Name() != p.repository {
		return "", fmt.Errorf("it must be a tag or a digest in %s", p.repository)
	}
	return named.String(), nil
}

// nextHistory returns what the repository remembers after a publication.
func nextHistory(image version, earlier []version, history []string) []string {
	next := append([]string{image.digest.String()}, history...)
	for _, v := range earlier {
		next = append(next, v.digest.String())
	}
	seen := map[string]bool{}
	next = slices.DeleteFunc(next, func(sum string) bool {
		wasSeen := seen[sum]
		seen[sum] = true
		return wasSeen
	})
	return next[:min(len(next), MaxDeltaVersions+1)]
}

// tagsBefore returns a few tags, in descending order of their numbers: those before a tag, and then the last ones.
func (p *publisher) tagsBefore(ctx context.Context, tag string) ([]string, error) {
	tags, err := p.listTags(ctx)
	tags = slices.DeleteFunc(tags, func(t string) bool {
		return strings.HasPrefix(t, "sha256-") || strings.HasSuffix(t, deltaSuffix) || !reference.TagRegexp.MatchString(t)
	})
	keys := map[string]string{}
	for _, t := range tags {
		keys[t] = numberPattern.ReplaceAllStringFunc(t, func(digits string) string { return fmt.Sprintf("%020s", digits) })
	}
	slices.SortFunc(tags, func(a, b string) int { return cmp.Compare(keys[b], keys[a]) })
	if i := slices.Index(tags, tag); i >= 0 {
		tags = slices.Concat(tags[i+1:], tags[:i])
	}
	return tags[:min(len(tags), maxTagsRead)], err
}

var (
	numberPattern = regexp.MustCompile(`\d+`)
	nextPage      = regexp.MustCompile(`<([^>]+)>;\s*rel="?next`)
)

// listTags asks for all tags of the repository, which containerd's client cannot do.
func (p *publisher) listTags(ctx context.Context) (tags []string, _ error) {
	const maxPages = 100
	domain, path, _ := strings.Cut(p.repository, "/")
	hosts, err := p.hosts(domain)
	if err != nil {
		return nil, err
	}
	h := hosts[len(hosts)-1]
	ctx = docker.WithScope(ctx, "repository:"+path+":pull")
	page := &url.URL{Scheme: h.Scheme, Host: h.Host, Path: h.Path + "/" + path + "/tags/list"}
	for range maxPages {
		more, link, err := readTags(ctx, h, page)
		tags = append(tags, more...)
		next := nextPage.FindStringSubmatch(link)
		if err != nil || next == nil {
			return tags, err
		}
		following, err := url.Parse(next[1])
		if err != nil {
			return tags, err
		}
		page.RawQuery = following.RawQuery // the login stays at this server
	}
	return tags, nil
}

// readTags reads a page of tags. The authorizer already knows the registry's challenge from the requests for manifests.
func readTags(ctx context.Context, h docker.RegistryHost, page *url.URL) (tags []string, link string, _ error) {
	request, err := http.NewRequestWithContext(ctx, http.MethodGet, page.String(), http.NoBody)
	if err == nil {
		err = h.Authorizer.Authorize(ctx, request)
	}
	if err != nil {
		return nil, "", err
	}
	client := *h.Client
	client.CheckRedirect = checkTokenRedirect
	answer, err := client.Do(request)
	if err != nil {
		return nil, "", err
	}
	defer answer.Body.Close()
	if answer.StatusCode != http.StatusOK {
		return nil, "", errors.New(answer.Status)
	}
	var list struct{ Tags []string }
	err = json.NewDecoder(io.LimitReader(answer.Body, maxManifest)).Decode(&list)
	return list.Tags, answer.Header.Get("Link"), err
}
