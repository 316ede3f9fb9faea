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
	"strings"

	"warren.io/warren/apis/meta"
	v1 "warren.io/warren/apis/v1"
	"warren.io/warren/runtime/git"
	"warren.io/warren/runtime/manifest"
	"warren.io/warren/runtime/sets"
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
		if v.Retry = was.Retry && set.Status.FailureOf(was) == nil; v.Generation == was.Generation {
			return was.Number, nil
		}
	}
	v.Force = strings.HasSuffix(v.Request, v1.SyncForce) && v.Request != s.Status.Forced &&
		!(set.Status.Applied.Force && set.Status.Applied.Request == v.Request)
	objects, err := c.read(commit, dirOf(s), v.Name, values)
	if err == nil {
		err = r.checkOwnSource(ctx, c, s, commit, objects)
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

// dirOf returns the directory with the manifests of a source. "" is the top directory.
func dirOf(s *v1.GitSource) string { return strings.Trim(path.Clean("/"+s.Spec.Path), "/") }

// read reads the manifests of a revision. Its errors name files as in the repository.
func (c *localCopy) read(commit git.Commit, top, revision string, values map[string]string) ([]meta.Object, error) {
	if c.refused == revision {
		return nil, c.err
	}
	dir, err := git.WriteManifests(commit, top, filepath.Join(c.dir, "manifests"))
	if err != nil {
		return nil, err
	}
	defer os.RemoveAll(dir)
	docs, err := manifest.Reader{Recursive: true, Values: values, Most: v1.MaxSetObjects}.Read(dir)
	if err != nil {
		err = errors.New(strings.ReplaceAll(strings.ReplaceAll(err.Error(), dir+"/", strings.TrimLeft(top+"/", "/")), dir, "the directory"))
		c.refused, c.err = revision, err
	}
	return manifest.Objects(docs), err
}
