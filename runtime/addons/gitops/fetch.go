package gitops

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"
	"strings"
	"time"

	"warren.io/warren/apis/meta"
	v1 "warren.io/warren/apis/v1"
	"warren.io/warren/runtime/addons/gitops/git"
	"warren.io/warren/runtime/internal/delay"
	"warren.io/warren/runtime/store"
)

// fetchLimit limits a fetch: a slow network takes long, and a dead one should not block for ever.
const fetchLimit = 30 * time.Minute

// withCommit fetches the current commit of a source, and calls use, which may read its files. It returns the hash unless the error is
// about the server or the cache. A failure of commit.Files takes the place of whatever use has made of it.
func (r *Repositories) withCommit(ctx context.Context, c *localCopy, s *v1.GitSource, use func(git.Commit) error) (string, error) {
	ctx, err := r.checkLimit(ctx, s, s.Spec)
	if err != nil {
		return "", err
	}
	from, err := r.origin(ctx, s, nil)
	if err != nil {
		return "", err
	}
	ctx, cancel := context.WithTimeout(ctx, fetchLimit)
	defer cancel()
	commit, err := c.cache.Fetch(ctx, from)
	if err != nil {
		return commit.Hash, err
	}
	defer commit.Files.Close()
	if err = use(commit); commit.Files.Err() != nil {
		c.refused = ""
		return "", commit.Files.Err()
	}
	return commit.Hash, err
}

// maxBackoff limits the wait after failures, unless the interval is longer or the server asks for more.
const maxBackoff = 10 * time.Minute

// backoff counts the fetches in a row that have failed for a generation of a source.
type backoff struct {
	generation int64
	failures   int
}

// failed counts a failure, and returns how long to leave the server alone.
func (b *backoff) failed(s *v1.GitSource, err error) time.Duration {
	if b.generation != s.Metadata.Generation {
		*b = backoff{generation: s.Metadata.Generation}
	}
	b.failures++
	wait := delay.JitteredBackoff(b.failures, time.Duration(s.Spec.Interval), maxBackoff)
	if busy, ok := errors.AsType[*git.BusyError](err); ok {
		wait = max(wait, time.Until(busy.Until))
	}
	return wait
}

// origin returns the repository with the login, as it will be after some objects are applied.
func (r *Repositories) origin(ctx context.Context, s *v1.GitSource, objects []meta.Object) (from git.Source, err error) {
	from = git.Source{URL: s.Spec.Address(), Ref: s.Spec.Ref, Signers: append([]string(nil), s.Spec.Verify...)}
	if dir := git.Local(from.URL); dir != "" {
		if err := r.Allowed(dir); err != nil {
			return from, err
		}
	}
	for _, key := range s.Spec.Verify {
		if err := git.CheckSigner(key); err != nil {
			return from, fmt.Errorf("verify: %.30s...: %w", strings.TrimSpace(key), err)
		}
	}
	name := s.Spec.Credentials
	if name == "" {
		return from, nil
	}
	v, err := r.secretAfter(ctx, name, objects)
	if err != nil {
		return from, fmt.Errorf("credentials: %w", err)
	}
	if !slices.ContainsFunc(credentials, func(key string) bool { return len(v[key]) > 0 }) {
		return from, fmt.Errorf("credentials: secret %s has the keys %s, but none of %s", name, strings.Join(slices.Sorted(maps.Keys(v)), ", "), strings.Join(credentials, ", "))
	}
	from.SetLogin(v)
	from.Identity, from.KnownHosts = first(v, "ssh-privatekey", "identity"), first(v, "known_hosts", "known-hosts")
	return from, nil
}

// credentials are the keys in a Secret with credentials, the common ones first.
var credentials = []string{"username", "password", "token", "ca", "ssh-privatekey", "identity", "known_hosts", "known-hosts", "webhook"}

func first(v v1.Values, keys ...string) []byte {
	for _, key := range keys {
		if len(v[key]) > 0 {
			return v[key]
		}
	}
	return nil
}

func valuesOf(ctx context.Context, in store.Store, kind, name string) (v1.Values, error) {
	o, err := in.Get(ctx, meta.Key{Kind: kind, Name: name})
	if err != nil {
		return nil, fmt.Errorf("%s %s: %w", strings.ToLower(kind), name, err)
	}
	v, err := v1.ValuesOf(o)
	if err != nil {
		return nil, fmt.Errorf("%s %s: %w", strings.ToLower(kind), name, err)
	}
	return v, nil
}
