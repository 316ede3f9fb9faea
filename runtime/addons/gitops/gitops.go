// Package gitops submits manifests to sets: those of git repositories, and those of the kiosk directory. It is the slow
// work of controllers/addons/gitops.
package gitops

import (
	"context"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"sync"

	"warren.io/warren/apis/meta"
	v1 "warren.io/warren/apis/v1"
	"warren.io/warren/controllers/addons/gitops"
	"warren.io/warren/runtime/addons/gitops/git"
	"warren.io/warren/runtime/addons/gitops/sets"
	"warren.io/warren/runtime/internal/chans"
)

// Repositories are the repositories that a leader has fetched. It implements gitops.Repositories.
type Repositories struct {
	Dir  string
	Sets sets.Store
	// Allowed returns an error if a local directory must not be read.
	Allowed func(dir string) error
	// OnSync is called with the result of each sync that submits nothing, such as Applied, Refused or Unreachable.
	OnSync func(result string)

	mu     sync.Mutex
	copies map[string]*localCopy // by directory
}

// localCopy is the fetched repository of a source.
type localCopy struct {
	dir     string
	lock    chan struct{} // work that was cancelled may still be at it
	cache   git.Cache
	backoff backoff
	// refused is the last revision whose manifests could not be read. That would not change.
	refused string
	err     error
}

// open returns the copy with an ID for exclusive use until done is called.
func (r *Repositories) open(ctx context.Context, id string) (c *localCopy, done func(), err error) {
	r.mu.Lock()
	if c = r.copies[id]; c == nil {
		c = &localCopy{dir: filepath.Join(r.Dir, id), lock: make(chan struct{}, 1)}
		c.cache.Dir = c.dir
		meta.SetEntry(&r.copies, id, c)
	}
	r.mu.Unlock()
	if !chans.Send(ctx, c.lock, struct{}{}) {
		return nil, nil, ctx.Err()
	}
	return c, func() { <-c.lock }, nil
}

func idOf(s *v1.GitSource) string { return v1.DataID(s.Metadata.Name, s.Metadata.UID) }

// Prune implements gitops.Repositories.
func (r *Repositories) Prune(ctx context.Context, sources []string) error {
	entries, _ := os.ReadDir(r.Dir) // it may not exist
	for _, e := range entries {
		if slices.Contains(sources, e.Name()) {
			continue
		}
		c, done, err := r.open(ctx, e.Name())
		if err != nil {
			return err
		}
		err = os.RemoveAll(c.dir)
		if done(); err != nil {
			return err
		}
	}
	return nil
}

// Sync implements gitops.Repositories.
func (r *Repositories) Sync(ctx context.Context, s *v1.GitSource) (f gitops.Fetched, err error) {
	c, done, err := r.open(ctx, idOf(s))
	if err != nil {
		return f, err
	}
	defer done()
	source := setSource(s)
	set, err := r.Sets.Open(ctx, source)
	if err != nil {
		return f, fmt.Errorf("%w: %w", gitops.ErrRetry, err)
	}
	f.Commit, err = r.withCommit(ctx, c, s, func(commit git.Commit) (err error) {
		f.Number, err = r.submit(ctx, c, s, commit, source, set)
		return err
	})
	if f.Commit != "" {
		c.backoff = backoff{}
	}
	switch {
	case ctx.Err() != nil || sets.IsTemporary(err) && !errors.Is(err, context.DeadlineExceeded): // which is the server's
		return f, fmt.Errorf("%w: %w", gitops.ErrRetry, err)
	case err != nil && f.Commit == "":
		f.Wait = c.backoff.failed(s, err)
		r.OnSync(v1.SourceUnreachable)
	case err != nil:
		r.OnSync(v1.SourceRefused)
	case f.Number == set.Status.Observed:
		r.OnSync(set.Status.Conditions.Find(v1.ConditionApplied).Reason)
	}
	return f, err
}
