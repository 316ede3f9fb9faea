package sim

import (
	"context"
	"errors"
	"fmt"

	"warren.io/warren/apis/meta"
	v1 "warren.io/warren/apis/v1"
	"warren.io/warren/controllers/addons/gitops"
	"warren.io/warren/runtime/addons/gitops/sets"
	"warren.io/warren/runtime/host"
	"warren.io/warren/runtime/store"
)

// Commit is the head of the simulated repository, which all GitSources follow.
type Commit struct {
	Hash    string
	Objects []meta.Object
	Err     error // why its manifests cannot be read
}

// findImage is the registry, which has the images that the first machine can pull.
func (w *Cluster) findImage(_ context.Context, image, _ string) error {
	if behaviorOf := w.nodes[0].machine.Behavior; behaviorOf != nil {
		if b := behaviorOf(host.Task{Template: v1.TaskTemplate{Image: image}}); b.NoImage || w.now.Before(b.ImageArrives) {
			return errors.New("no such image")
		}
	}
	return nil
}

func (w *Cluster) sets(s store.Store) sets.Store {
	return sets.Store{Store: s, Now: w.Now, OpenSecrets: func(context.Context, meta.Object) error { return nil },
		Admit: w.admit}
}

// workStore is the store as the slow work of a process sees it. It writes with the rights of a user.
type workStore struct {
	store.Store
	of *process
}

// Commit implements store.Store with network faults.
func (s workStore) Commit(ctx context.Context, ops ...store.Op) (store.Revision, error) {
	w := s.of.w
	switch {
	case s.of.cut || len(ops) > 0 && w.chance(w.LostAnswers):
		return 0, fmt.Errorf("commit: %w", store.ErrUnavailable)
	case s.of.fenced:
		return 0, store.ErrFenced
	}
	w.check.writer = nil
	rev, err := s.Store.Commit(ctx, ops...)
	if err != nil || len(ops) == 0 {
		return rev, err
	}
	for _, op := range ops {
		delete(w.check.authors, op.Key)
	}
	if w.publish(); w.chance(w.LostAnswers) {
		return 0, store.ErrUnknown
	}
	return rev, nil
}

// repositories implements gitops.Repositories.
type repositories struct {
	w    *Cluster
	sets sets.Store
}

// Sync implements gitops.Repositories.
func (r repositories) Sync(ctx context.Context, s *v1.GitSource) (f gitops.Fetched, err error) {
	head := r.w.Head
	if head == nil {
		return f, errors.New("the server does not answer")
	}
	if f.Commit = head.Hash; head.Err != nil {
		return f, head.Err
	}
	f.Number, err = r.sets.Submit(ctx, sets.Request{Source: sets.Source{Set: v1.GitSetPrefix + s.Metadata.Name, Owner: s}, Objects: head.Objects,
		Version: v1.SetVersion{Name: head.Hash, Title: "commit " + head.Hash, Generation: s.Metadata.Generation, Prune: s.Spec.Prune}})
	if sets.IsTemporary(err) {
		err = fmt.Errorf("%w: %w", gitops.ErrRetry, err)
	}
	return f, err
}

// Compare implements gitops.Repositories.
func (repositories) Compare(context.Context, *v1.GitSource) []string { return nil }

// Prune implements gitops.Repositories.
func (repositories) Prune(context.Context, []string) error { return nil }
