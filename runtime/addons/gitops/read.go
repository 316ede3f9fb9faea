package gitops

import (
	"cmp"
	"context"
	"crypto/sha256"
	"encoding/json"
	"fmt"
	"path"
	"strings"

	v1 "warren.io/warren/apis/v1"
	"warren.io/warren/runtime/addons/gitops/git"
	"warren.io/warren/runtime/addons/gitops/sets"
	"warren.io/warren/runtime/api/boundary"
	"warren.io/warren/runtime/manifest/loader"
	"warren.io/warren/runtime/manifest/sops"
)

// submit submits a commit, unless the set has it.
func (r *Repositories) submit(ctx context.Context, c *localCopy, s *v1.GitSource, commit git.Commit, from sets.Source, set *v1.Set) (int64, error) {
	values, err := r.substitutes(ctx, s)
	if err != nil {
		return 0, err
	}
	was := set.Spec.Wanted
	v := versionOf(s, commit, revisionName(commit.Hash, dirOf(s), values))
	if v.Retry = v.Request != s.Status.Synced && v.Request != was.Request; v.Name == was.Name && v.Request == was.Request {
		v.Retry = was.Retry && set.Status.FailureOf(was) == nil
		if v.Generation == was.Generation && !sets.CatchesUp(set, was) {
			return was.Number, nil
		}
	}
	v.Whole = v.Retry && v.Request != "" && v.Request == s.Metadata.Annotations[v1.AnnotationRetryAt]
	v.Force = strings.HasSuffix(v.Request, v1.SyncForce) && v.Request != s.Status.Forced &&
		!(set.Status.Applied.Force && set.Status.Applied.Request == v.Request)
	read, err := r.read(ctx, c, s, commit, values)
	if err == nil {
		err = r.checkOwnSource(ctx, c, s, commit, read.Objects())
	}
	if err != nil {
		return 0, err
	}
	return r.Sets.Submit(ctx, sets.Request{Source: from, Version: v, Objects: read.Objects(), Files: read.Listing})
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

// dirOf returns the directory with the manifests of a source. "" is the top directory.
func dirOf(s *v1.GitSource) string { return strings.Trim(path.Clean("/"+s.Spec.Path), "/") }

// cloneName returns the name of the directory that git clone makes. A Compose project at the top is called so on a laptop, too.
func cloneName(address string) string {
	address = strings.TrimRight(strings.TrimSuffix(strings.TrimRight(address, "/"), ".git"), "/")
	return address[strings.LastIndexAny(address, "/:")+1:]
}

// read reads the manifests of a commit. Its errors name files as in the repository.
func (r *Repositories) read(ctx context.Context, c *localCopy, s *v1.GitSource, commit git.Commit,
	values map[string]string) (*loader.Result, error) {
	revision := s.Spec.URL + " " + revisionName(commit.Hash, dirOf(s), values)
	if c.refused == revision {
		return nil, c.err
	}
	if err := commit.CheckDir(dirOf(s)); err != nil {
		return nil, err
	}
	o := loader.Options{FS: commit.Files, Name: cloneName(s.Spec.URL), Recursive: true, Values: values, PublicValues: true,
		Most: v1.MaxSetObjects}
	d := sops.WithSecret(ctx, r.Sets.Store, s.Spec.Decryption.Secret, "spec.decryption.secret")
	o.Decrypter, o.Site = d, loader.SiteIn(r.Sets.Store)
	if s.Spec.IsLimited() {
		view := boundary.OfSource(r.Sets.Store, s)
		o.Name = view.Projects[0] // it could deploy no other
		o.Site = loader.SiteIn(view)
	}
	read, err := loader.Load(ctx, o, cmp.Or(dirOf(s), "."))
	if failed := cmp.Or(commit.Files.Err(), ctx.Err()); failed != nil { // says nothing about the commit
		return nil, failed
	}
	if err == nil {
		if err := r.checkOwnLimit(ctx, s, read.Objects()); err != nil { // not remembered, since grants change
			return nil, err
		}
		err = sops.CheckOwnKey(ctx, r.Sets.Store, s.Key(), s.Spec.Decryption.Secret, read)
	}
	if err != nil {
		if !d.UsedKeys() && !read.UsedSite { // which may change
			c.refused, c.err = revision, err
		}
		return nil, err
	}
	return read, nil
}
