// Package sets keeps the revisions of sets in the store, and makes the commits of controllers/addons/gitops/sets. Sources submit their manifests here,
// and nowhere else.
package sets

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"time"

	"warren.io/warren/apis/meta"
	v1 "warren.io/warren/apis/v1"
	"warren.io/warren/runtime/api/admission"
	"warren.io/warren/runtime/encryption"
	"warren.io/warren/runtime/manifest"
	"warren.io/warren/runtime/store"
)

// Store is the cluster's store, as far as sets need it.
type Store struct {
	// Store decrypts secrets, and admits everything.
	Store store.Store
	// Admit returns a store that checks what people write before it reaches the inner one.
	Admit func(store.Store) store.Store
	// OpenSecrets makes sure that an object with secrets can be encrypted.
	OpenSecrets func(context.Context, meta.Object) error
	Node        string
	Now         func() time.Time
	// OnResult, if set, is told when a new revision was applied or refused.
	OnResult func(set *v1.Set, reason string)

	project string // of a limited source, see within
}

func keyOf(set string) meta.Key { return meta.Key{Kind: v1.SetKind.Name, Name: set} }

// Get returns a set.
func (s Store) Get(ctx context.Context, name string) (*v1.Set, error) {
	o, err := s.Store.Get(ctx, keyOf(name))
	if err != nil {
		return nil, err
	}
	return o.(*v1.Set), nil
}

// Revision returns the present revision of the store, which is the result of an empty commit.
func (s Store) Revision(ctx context.Context) (store.Revision, error) { return s.Store.Commit(ctx) }

// IsTemporary reports whether an error says nothing about manifests, and passes by itself.
func IsTemporary(err error) bool {
	return slices.ContainsFunc([]error{store.ErrUnavailable, store.ErrUnknown, store.ErrConflict, store.ErrFenced, store.ErrNoSpace,
		manifest.ErrDeleting, encryption.ErrLocked, admission.ErrJobRuns, context.Canceled, context.DeadlineExceeded},
		func(e error) bool { return errors.Is(err, e) })
}

// attempts is how often a commit is planned while others write the same objects, or answers are lost.
const attempts = 8

func retryConflicts(do func() error) error {
	return store.RetryOnConflict(attempts, do, store.ErrUnknown)
}

// list returns the objects of a kind.
func list[R any, P meta.Ptr[R]](ctx context.Context, s store.Store) ([]P, store.Revision, error) {
	raw, rev, err := store.ListRaw(ctx, s, meta.KindOf[R, P]())
	all := make([]P, 0, len(raw))
	for _, r := range raw {
		if o, err := v1.Kinds.Decode(r.JSON); err == nil { // damage is reported elsewhere
			all = append(all, o.(P))
		}
	}
	return all, rev, err
}

// ErrDownloading says that a revision is accepted, and will be applied when the nodes have its images and the update
// locks of the tasks that it replaces.
var ErrDownloading = errors.New("its images are being downloaded, or it waits for an update lock")

// AwaitImages waits until the nodes have the images of a revision, one of them cannot be had, or it is superseded.
func (s Store) AwaitImages(ctx context.Context, name string, number int64) error {
	return Until(ctx, s.Store, keyOf(name), func(o meta.Object) bool {
		st := &o.(*v1.Set).Status
		return st.Observed != number || !st.Downloading || st.Conditions.Find(v1.ConditionApplied).Reason != v1.SourcePending
	})
}

// Await waits until the controller has decided about a revision, and returns its condition Applied. It waits on while that is Pending,
// but returns ErrDownloading if the revision waits for its images.
func (s Store) Await(ctx context.Context, name string, number int64) (is meta.Condition, err error) {
	isDownloading := false
	err = Until(ctx, s.Store, keyOf(name), func(o meta.Object) bool {
		set := o.(*v1.Set)
		if set.Status.Observed < number {
			return false
		}
		if is = set.Status.Conditions.Find(v1.ConditionApplied); set.Status.Observed > number {
			is = meta.Condition{Status: meta.False, Reason: v1.SourceRefused, Message: "it was superseded by " + set.Spec.Wanted.About()}
		}
		isDownloading = set.Status.Downloading && set.Status.Observed == number
		return isDownloading || is.Reason != v1.SourcePending && is.Reason != v1.SourceNoImage
	})
	if err == nil && isDownloading {
		return is, ErrDownloading
	}
	if err != nil && is.Message != "" {
		err = fmt.Errorf("%s: %w", is.Message, err)
	}
	return is, err
}

// Until waits until something holds for an object. It fails if the object is deleted.
func Until(ctx context.Context, s store.Store, key meta.Key, holds func(meta.Object) bool) error {
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	rev, err := s.Commit(ctx) // an empty commit returns the present revision
	if err != nil {
		return err
	}
	if o, err := s.Get(ctx, key); err != nil || holds(o) {
		return err
	}
	for b := range s.Watch(ctx, rev) {
		if b.Err != nil {
			return fmt.Errorf("%w: %w", store.ErrUnavailable, b.Err)
		}
		for _, c := range b.Changes {
			if c.Key == key && c.Object == nil {
				return fmt.Errorf("%s: %w", key, store.ErrNotFound)
			} else if c.Key == key && holds(c.Object) {
				return nil
			}
		}
	}
	return ctx.Err()
}

// WantedObjects returns the objects that were last submitted to a set.
func (s Store) WantedObjects(ctx context.Context, set *v1.Set) ([]meta.Object, error) {
	return s.objects(ctx, set.Spec.Wanted)
}
