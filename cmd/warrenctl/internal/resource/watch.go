package resource

import (
	"context"
	"errors"
	"maps"
	"slices"
	"strings"
	"time"

	"warren.io/warren/apis/meta"
	"warren.io/warren/cmd/warrenctl/internal/ctl"
	"warren.io/warren/runtime/client"
	"warren.io/warren/runtime/store"
)

// WatchChanges calls first with all objects, then each with every change. After a lost connection or a compaction it lists the
// objects again and reports the differences. It ends with ctx or with an error of first or each.
func WatchChanges(p *ctl.Program, ctx context.Context, s store.Store, first func([]meta.Object) error,
	each func(store.Change) error) error {
	return WatchCommits(p, ctx, s, first, func(changes []store.Change) error {
		for _, c := range changes {
			if err := each(c); err != nil {
				return err
			}
		}
		return nil
	})
}

// WatchCommits is like WatchChanges, and reports the changes of a commit together.
func WatchCommits(p *ctl.Program, ctx context.Context, s store.Store, first func([]meta.Object) error,
	each func([]store.Change) error) error {
	seen := seenObjects{}
	begun, isWaiting := false, false
	for {
		stale := false
		objects, rev, err := s.List(store.WithStaleHandler(ctx, func(store.Stale) {
			stale = true
			p.LeaveCutOffManager(ctx)
		}))
		isWaiting = isWaiting && stale // a manager without a majority answers each list, and ends each watch
		switch {
		case err != nil && begun && errors.Is(err, store.ErrUnavailable) && ctx.Err() == nil:
			if err := ctl.Sleep(ctx, RetryInterval); err != nil {
				return err
			}
			continue
		case err != nil:
			return err
		case !begun:
			begun = true
			for _, o := range objects {
				seen[o.Key()] = o.Meta().Revision
			}
			err = first(objects)
		default:
			err = each(seen.replace(objects))
		}
		if err != nil {
			return err
		}
		lost, err := followChanges(ctx, s, rev, seen, each)
		if err != nil {
			return err
		}
		if errors.Is(lost, store.ErrUnavailable) {
			if !isWaiting {
				p.Note("%v; waiting for it", lost)
			}
			isWaiting = true
		}
	}
}

// WatchState calls update for all objects, and then for every change: with nil for a deleted object. After the first list and each
// change it calls check, whose first error ends the watch. It ignores a state that is not Current.
func WatchState(p *ctl.Program, ctx context.Context, s store.Store, update func(meta.Key, meta.Object), check func() error) error {
	return WatchChanges(p, ctx, Current(s), func(all []meta.Object) error {
		for _, o := range all {
			update(o.Key(), o)
		}
		return check()
	}, func(c store.Change) error {
		update(c.Key, c.Object)
		return check()
	})
}

// WatchObject watches one object until done accepts it, and returns it with ErrDone. It is nil while it does not exist.
func WatchObject[P meta.Object](p *ctl.Program, ctx context.Context, s *client.Store, key meta.Key,
	done func(P) bool) (last P, err error) {
	err = WatchState(p, ctx, s.Only(key.Kind), func(k meta.Key, o meta.Object) {
		if k == key {
			last, _ = o.(P)
		}
	}, func() error { return DoneIf(done(last)) })
	return last, err
}

// Current returns a store whose List blocks while the node answers from its own, outdated copy. A wait must neither
// succeed nor fail because of such a copy.
func Current(s store.Store) store.Store { return currentStore{s} }

type currentStore struct{ store.Store }

// staleRetryInterval is the time between lists of an outdated copy. No watch reports that it is current again.
const staleRetryInterval = time.Second

// List implements store.Store.
func (s currentStore) List(ctx context.Context) ([]meta.Object, store.Revision, error) {
	ctx = store.WithMajority(ctx, false) // that would fail instead of waiting
	for {
		stale := false
		objects, rev, err := s.Store.List(store.WithStaleHandler(ctx, func(is store.Stale) {
			stale = true
			store.ReportStale(ctx, is)
		}))
		if err != nil || !stale {
			return objects, rev, err
		}
		if err := ctl.Sleep(ctx, staleRetryInterval); err != nil {
			return nil, 0, err
		}
	}
}

// followChanges reports changes until the watch breaks. It returns the reason as lost if a new list may mend that.
func followChanges(ctx context.Context, s store.Store, after store.Revision, seen seenObjects,
	each func([]store.Change) error) (lost, err error) {
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	for b := range s.Watch(ctx, after) {
		switch {
		case errors.Is(b.Err, store.ErrCompacted), errors.Is(b.Err, store.ErrUnavailable):
			return b.Err, nil
		case b.Err != nil:
			return nil, b.Err
		}
		if err := each(seen.apply(b.Changes)); err != nil {
			return nil, err
		}
	}
	return nil, ctx.Err()
}

// seenObjects has the revision of each object that a watch has reported.
type seenObjects map[meta.Key]store.Revision

// apply takes in changes, and returns them without those that it has seen and without deletions of unknown objects.
func (seen seenObjects) apply(changes []store.Change) (news []store.Change) {
	for _, c := range changes {
		revision, known := seen[c.Key]
		switch {
		case c.Object == nil && known:
			delete(seen, c.Key)
		case c.Object != nil && (!known || revision != c.Object.Meta().Revision):
			seen[c.Key] = c.Object.Meta().Revision
		default:
			continue
		}
		news = append(news, c)
	}
	return news
}

// replace takes in a list of all objects, and returns what has changed.
func (seen seenObjects) replace(objects []meta.Object) []store.Change {
	var changes []store.Change
	there := map[meta.Key]bool{}
	for _, o := range objects {
		there[o.Key()] = true
		changes = append(changes, store.Change{Key: o.Key(), Object: o})
	}
	for _, key := range slices.SortedFunc(maps.Keys(seen), byKey) {
		if !there[key] {
			changes = append(changes, store.Change{Key: key})
		}
	}
	return seen.apply(changes)
}

func byKey(a, b meta.Key) int { return strings.Compare(a.String(), b.String()) }

// RetryInterval is the time between attempts to reach a node.
const RetryInterval = 300 * time.Millisecond

// ErrDone ends a watch after the expected change.
var ErrDone = errors.New("settled")

// DoneIf returns ErrDone if a condition holds, and otherwise nil.
func DoneIf(holds bool) error {
	if holds {
		return ErrDone
	}
	return nil
}
