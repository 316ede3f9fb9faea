// Package gitops fetches git repositories and submits their manifests to sets. It is the slow work of controllers/gitops.
package gitops

import (
	"context"
	"crypto/sha256"
	"encoding/json"
	"errors"
	"fmt"
	"os"
	"path"
	"path/filepath"
	"slices"
	"strings"
	"sync"

	"warren.io/warren/apis/meta"
	v1 "warren.io/warren/apis/v1"
	"warren.io/warren/controllers/gitops"
	"warren.io/warren/runtime/git"
	"warren.io/warren/runtime/manifest"
	"warren.io/warren/runtime/sets"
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
	dir  string
	lock chan struct{} // work that was cancelled may still be at it
	// refused is the last revision whose manifests could not be read. That would not change.
	refused string
	err     error
}

// open returns the copy with an ID for exclusive use until done is called.
func (r *Repositories) open(ctx context.Context, id string) (c *localCopy, done func(), err error) {
	r.mu.Lock()
	if c = r.copies[id]; c == nil {
		c = &localCopy{dir: filepath.Join(r.Dir, id), lock: make(chan struct{}, 1)}
		if r.copies == nil {
			r.copies = map[string]*localCopy{}
		}
		r.copies[id] = c
	}
	r.mu.Unlock()
	select {
	case c.lock <- struct{}{}:
		return c, func() { <-c.lock }, nil
	case <-ctx.Done():
		return nil, nil, ctx.Err()
	}
}

func idOf(s *v1.GitSource) string { return v1.DataID(s.Metadata.Name, s.Metadata.UID) }

func (c *localCopy) checkout(dir string) git.Checkout {
	return git.Checkout{Dir: c.dir, Path: strings.Trim(path.Clean("/"+dir), "/")}
}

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
	source, err := r.source(ctx, s)
	if err != nil {
		return f, fmt.Errorf("%w: %w", gitops.ErrRetry, err)
	}
	set, err := r.Sets.Open(ctx, source)
	if err != nil {
		return f, fmt.Errorf("%w: %w", gitops.ErrRetry, err)
	}
	at := c.checkout(s.Spec.Path)
	commit, err := r.fetch(ctx, at, s)
	if f.Commit = commit.Hash; err == nil {
		f.Number, err = r.submit(ctx, c, s, commit, source, set)
		_ = at.Keep(at.ManifestDir(commit.Hash)) // the store has what is needed of other commits; the next sync tries again
	}
	switch {
	case ctx.Err() != nil || sets.IsTemporary(err) && !errors.Is(err, context.DeadlineExceeded): // which is the server's
		return f, fmt.Errorf("%w: %w", gitops.ErrRetry, err)
	case err != nil && f.Commit == "":
		r.OnSync(v1.SourceUnreachable)
	case err != nil:
		r.OnSync(v1.SourceRefused)
	case f.Number == set.Status.Observed:
		r.OnSync(set.Status.Conditions.Find(v1.ConditionApplied).Reason)
	}
	return f, err
}

// submit submits a commit, unless the set has it.
func (r *Repositories) submit(ctx context.Context, c *localCopy, s *v1.GitSource, commit git.Commit, from sets.Source, set *v1.Set) (int64, error) {
	values, err := r.substitutes(ctx, s)
	if err != nil {
		return 0, err
	}
	at, was := c.checkout(s.Spec.Path), set.Spec.Wanted
	v := versionOf(s, commit, revisionName(commit.Hash, at.Path, values))
	if v.Retry = v.Request != s.Status.Synced && v.Request != was.Request; v.Name == was.Name && v.Request == was.Request {
		if v.Retry = was.Retry && set.Status.FailureOf(was) == nil; v.Generation == was.Generation {
			return was.Number, nil
		}
	}
	v.Force = strings.HasSuffix(v.Request, v1.SyncForce) && v.Request != s.Status.Forced &&
		!(set.Status.Applied.Force && set.Status.Applied.Request == v.Request)
	objects, err := c.read(at, v.Name, commit.Hash, values)
	if err == nil {
		err = r.checkOwnPath(ctx, c, s, commit, objects)
	}
	if err != nil {
		return 0, err
	}
	return r.Sets.Submit(ctx, sets.Request{Source: from, Version: v, Objects: objects})
}

func versionOf(s *v1.GitSource, c git.Commit, name string) v1.SetVersion {
	v := v1.SetVersion{Name: name, Title: "commit " + v1.ShortCommit(c.Hash), Author: c.Author, Subject: c.Subject, Signer: c.Signer, Tag: c.Version,
		Generation: s.Metadata.Generation, Prune: s.Spec.Prune, Request: s.Metadata.Annotations[v1.AnnotationSyncAt]}
	v.By = fmt.Sprintf("gitsource %s, %s", s.Metadata.Name, v.About())
	return v
}

// revisionName returns COMMIT:PATH#VALUES. The last two are optional.
func revisionName(commit, dir string, values map[string]string) string {
	if dir != "" {
		commit += ":" + dir
	}
	if len(values) > 0 {
		text, _ := json.Marshal(values) // cannot fail, and is sorted
		commit += fmt.Sprintf("#%x", sha256.Sum256(text))[:9]
	}
	return commit
}

// substitutes returns the values for variables in the manifests.
func (r *Repositories) substitutes(ctx context.Context, s *v1.GitSource) (values map[string]string, err error) {
	for _, name := range s.Spec.Substitute {
		v, err := valuesOf(ctx, r.Sets.Store, v1.ConfigKind.Name, name)
		if err != nil {
			return nil, fmt.Errorf("substitute: %w", err)
		}
		if values == nil {
			values = map[string]string{}
		}
		for key, value := range v {
			values[key] = string(value)
		}
	}
	return values, nil
}

// read reads the manifests of a revision. Its errors name files as in the repository.
func (c *localCopy) read(at git.Checkout, revision, commit string, values map[string]string) ([]meta.Object, error) {
	if c.refused == revision {
		return nil, c.err
	}
	dir := at.ManifestDir(commit)
	docs, err := manifest.Reader{Recursive: true, Values: values, Most: v1.MaxSetObjects}.Read(dir)
	if err != nil {
		err = errors.New(strings.ReplaceAll(strings.ReplaceAll(err.Error(), dir+"/", strings.TrimLeft(at.Path+"/", "/")), dir, "the directory"))
		c.refused, c.err = revision, err
	}
	return manifest.Objects(docs), err
}

// checkOwnPath rejects a commit that sets the path of its own GitSource to a missing directory: no later commit could repair that.
func (r *Repositories) checkOwnPath(ctx context.Context, c *localCopy, s *v1.GitSource, commit git.Commit, objects []meta.Object) error {
	for _, o := range objects {
		to, ok := o.(*v1.GitSource)
		if !ok || to.Metadata.Name != s.Metadata.Name || to.Spec.URL != s.Spec.URL || to.Spec.Ref != s.Spec.Ref {
			continue
		}
		if _, err := r.ensure(ctx, s, c.checkout(to.Spec.Path), commit.Hash); err != nil {
			return fmt.Errorf("gitsource %s: spec.path: %w", s.Metadata.Name, err)
		}
	}
	return nil
}
