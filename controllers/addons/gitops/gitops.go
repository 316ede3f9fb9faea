// Package gitops fetches the repositories of GitSources, submits their commits as revisions of sets, and reports the
// results, also those of Bundles. Package sets applies a revision, and rolls it back.
package gitops

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"
	"time"

	"warren.io/warren/apis/meta"
	v1 "warren.io/warren/apis/v1"
	"warren.io/warren/controllers/internal/trigger"
	"warren.io/warren/runtime/control"
)

// Repositories does the slow work.
type Repositories interface {
	// Sync fetches the present commit of a source, and submits it unless its set has it. An error with a commit is about that commit,
	// one without about the server. Errors of the store are wrapped in ErrRetry.
	Sync(context.Context, *v1.GitSource) (Fetched, error)
	// Compare returns what the present commit would change, as in status.changes.
	Compare(context.Context, *v1.GitSource) []string
	// Prune removes what was fetched for other sources than these, which are given by v1.DataID.
	Prune(ctx context.Context, sources []string) error
}

// ErrRetry marks an error that says nothing about a repository.
var ErrRetry = errors.New("the store did not accept it")

// Fetched is the present commit of a repository.
type Fetched struct {
	Commit string
	// Number is that of its revision in the set.
	Number int64
	// Wait is how long a server that has failed is left alone, if that is longer than the interval.
	Wait time.Duration

	request string // of warrenctl gitops sync, when the sync began
}

// Controller works on one GitSource at a time.
type Controller struct{ Repositories Repositories }

// Contract implements control.Controller.
func (Controller) Contract() control.Contract {
	return control.Contract{
		Name: "gitops", Kind: "GitSource", Runs: control.OnLeader,
		Reads: []control.Input{
			{Kind: "GitSource"}, {Kind: "Set", Items: sourceOf}, {Kind: "Config", Dependents: users}, {Kind: "Secret", Dependents: users},
		},
		Writes:  []string{"GitSource.status"},
		Commits: []string{"Set.spec", "SetRevision"},
	}
}

func sourceOf(old, new meta.Object) []string {
	if name, ok := strings.CutPrefix(cmp.Or(new, old).Key().Name, v1.GitSetPrefix); ok {
		return []string{name}
	}
	return nil
}

// users returns the sources that log in or decrypt with a Secret, or take values from a Config.
func users(s *control.Snapshot, key meta.Key) []string {
	return trigger.Names(s, v1.GitSourceKind, func(g *v1.GitSource) bool {
		return g.Spec.Credentials == key.Name || g.Spec.Decryption.Secret == key.Name || slices.Contains(g.Spec.Substitute, key.Name)
	})
}

// Reconcile implements control.Controller.
func (c Controller) Reconcile(_ context.Context, tx *control.Tx, name string) (control.Result, error) {
	s, ok := control.Get[v1.GitSource](tx, name)
	if !ok {
		return control.Result{}, nil
	}
	st := meta.CloneOf(&s.Status)
	c.compare(tx, s, st)
	set, hasSet := control.Get[v1.Set](tx, v1.GitSetPrefix+name)
	switch {
	case hasSet && set.Metadata.Owner.UID != s.Metadata.UID: // it is about to be collected
	case !v1.IsSuspended(s):
		report(tx, s, st, set, c.sync(tx, s, set))
	case hasSet && set.Status.Applied.Number != 0: // its services may fail while it is suspended
		mirror(tx, st, set)
	}
	control.Modify(tx, s, func(s *v1.GitSource) { s.Status = *st })
	return control.Result{}, nil
}

// compare answers warrenctl gitops diff.
func (c Controller) compare(tx *control.Tx, s *v1.GitSource, st *v1.GitSourceStatus) {
	at := s.Metadata.Annotations[v1.AnnotationCompareAt]
	if at == st.Compared {
		return
	}
	p := control.Work[[]string]{Key: "compare " + at, Run: func(ctx context.Context) ([]string, error) { return c.Repositories.Compare(ctx, s), nil }}.Want(tx)
	if p.Done() {
		st.Compared, st.Changes = at, p.Value
	}
}

// sync asks the server at each interval, and at once after a request or a change of what it needs.
func (c Controller) sync(tx *control.Tx, s *v1.GitSource, set *v1.Set) control.Progress[Fetched] {
	a := s.Metadata.Annotations
	cause := fmt.Sprint(a[v1.AnnotationSyncAt], a[v1.AnnotationPushedAt], set == nil && s.Status.Applied != "")
	for _, name := range []string{s.Spec.Credentials, s.Spec.Decryption.Secret} {
		if o, ok := control.Get[v1.Secret](tx, name); ok {
			cause += fmt.Sprint(" ", v1.ContentVersion(o))
		}
	}
	for _, name := range s.Spec.Substitute {
		if o, ok := control.Get[v1.Config](tx, name); ok {
			cause += fmt.Sprint(" ", v1.ContentVersion(o))
		}
	}
	return control.Work[Fetched]{Key: fmt.Sprint("sync ", s.Metadata.UID, s.Metadata.Generation), Trigger: cause, Every: time.Duration(s.Spec.Interval),
		Run: func(ctx context.Context) (Fetched, error) {
			f, err := c.Repositories.Sync(ctx, s)
			f.request = a[v1.AnnotationSyncAt]
			if !errors.Is(err, ErrRetry) {
				err = control.RetryAfter(control.Permanent(err), f.Wait) // a server is asked at most once in an interval
			}
			return f, err
		}}.Want(tx)
}
