package sets

import (
	"context"
	"errors"
	"fmt"

	"warren.io/warren/apis/meta"
	v1 "warren.io/warren/apis/v1"
	"warren.io/warren/controllers/addons/gitops/sets"
	"warren.io/warren/runtime/api/boundary"
	"warren.io/warren/runtime/manifest"
	"warren.io/warren/runtime/policy/projects"
	"warren.io/warren/runtime/store"
)

// within returns the store for the work of a source. For one that is limited to its project, all that is planned and
// admitted passes the boundary, as the requests of a limited operator do.
func (s Store) within(owner meta.Object) Store {
	source, ok := owner.(*v1.GitSource)
	if !ok || !source.Spec.IsLimited() {
		return s
	}
	all, admit, view := s.Store, s.Admit, boundary.OfSource(s.Store, source)
	s.project, s.Store = view.Projects[0], confined{view}
	s.Admit = func(inner store.Store) store.Store {
		own, _ := inner.(withOps)
		own.Store = all // admission has to see the claims of others, too
		people := view
		people.Inner = admit(own)
		return people
	}
	return s
}

// forJob is within for the source of a job's set.
func (s Store) forJob(ctx context.Context, j sets.Job) (Store, error) {
	owner := j.Set.Metadata.Owner
	if owner.Kind != v1.GitSourceKind.Name {
		return s, nil
	}
	source, err := s.Store.Get(ctx, meta.Key{Kind: owner.Kind, Name: owner.Name})
	if errors.Is(err, store.ErrNotFound) || err == nil && source.Meta().UID != owner.UID {
		return s, errVoid
	}
	return s.within(source), err
}

// forRequest is within for the source of a request. It completes the manifests, since a revision is judged and undone
// by comparing them with what is stored.
func (s Store) forRequest(r Request) (Store, Request) {
	if s = s.within(r.Owner); s.isLimited() {
		r.Objects = projects.CompleteIn(s.project, r.Objects)
	}
	return s, r
}

func (s Store) isLimited() bool { return s.project != "" }

// checkOneCommit refuses a plan of a limited source that the boundary could not refuse as a whole.
func (s Store) checkOneCommit(plan manifest.Plan) error {
	if !s.isLimited() {
		return nil
	}
	if _, more := plan.Batch(); more {
		return fmt.Errorf("%w: a source of a project has to fit its changes into one write of at most %d objects; split the commit",
			store.ErrTooLarge, store.MaxUserOps)
	}
	return nil
}

// confined is what the set of a limited source reads, and where it keeps its own records.
type confined struct{ boundary.View }

// Get also finds the manifests of the set, the overrides, and the sources that hold objects of the project.
func (c confined) Get(ctx context.Context, key meta.Key) (meta.Object, error) {
	switch key.Kind {
	case v1.SetKind.Name, v1.SetRevisionKind.Name, v1.ClusterKind.Name, v1.GitSourceKind.Name, v1.BundleKind.Name:
		return c.Inner.Get(ctx, key)
	}
	return c.View.Get(ctx, key)
}

// Commit implements store.Store.
func (c confined) Commit(ctx context.Context, ops ...store.Op) (store.Revision, error) {
	return c.Inner.Commit(ctx, ops...)
}
