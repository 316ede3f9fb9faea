package cachestore

import (
	"context"
	"errors"
	"slices"
	"time"

	"warren.io/warren/apis/meta"
	"warren.io/warren/runtime/store"
)

const (
	// maxBatch is how many objects are sent in one commit.
	maxBatch = 20
	// rejectedRetry is the wait after a change was refused.
	rejectedRetry = 30 * time.Second
)

// reporter sends local changes to the managers.
type reporter struct {
	config  Config
	objects *objects
	limiter reportLimiter
}

// run sends local changes to the managers, until they cannot be reached.
func (r *reporter) run(ctx context.Context) error {
	for {
		keys, wait := r.due(time.Now())
		for len(keys) > 0 {
			n := min(len(keys), maxBatch)
			if err := r.writeBack(ctx, keys[:n]); err != nil {
				return err
			}
			keys = keys[n:]
		}
		var again <-chan time.Time
		if wait > 0 {
			again = time.After(wait)
		}
		select {
		case <-r.objects.unsent:
		case <-again:
		case <-ctx.Done():
			return ctx.Err()
		}
	}
}

// due returns the objects to send now, and how long to wait for others, 0 if there are none.
func (r *reporter) due(now time.Time) (keys []meta.Key, wait time.Duration) {
	r.objects.mu.Lock()
	defer r.objects.mu.Unlock()
	for key, e := range r.objects.pending {
		switch left := r.retryAfter(key, e).Sub(now); {
		case left <= 0:
			keys = append(keys, key)
		case wait == 0 || left < wait:
			wait = left
		}
	}
	slices.SortFunc(keys, compareKeys)
	return keys, wait
}

// sentObject is an object as it was sent.
type sentObject struct {
	key    meta.Key
	object meta.Object // nil if it was deleted
	change patch
}

// writeBack sends some objects in one commit, and if that is refused each in its own.
func (r *reporter) writeBack(ctx context.Context, keys []meta.Key) error {
	ops, what := r.pendingOps(keys)
	if len(ops) == 0 {
		return nil
	}
	rev, err := r.config.Remote.Commit(ctx, ops...)
	switch {
	case err == nil:
		r.acknowledged(what, rev)
		return nil
	case ctx.Err() != nil || errors.Is(err, store.ErrUnavailable) || errors.Is(err, store.ErrUnknown):
		return err // the next list will show whether it was applied
	case len(ops) == 1:
		r.markRejected(ops[0], err)
		return nil
	}
	for _, x := range what {
		if err := r.writeBack(ctx, []meta.Key{x.key}); err != nil {
			return err
		}
	}
	return nil
}

func (r *reporter) pendingOps(keys []meta.Key) (ops []store.Op, what []sentObject) {
	r.objects.mu.Lock()
	defer r.objects.mu.Unlock()
	for _, key := range keys {
		e := r.objects.entries[key]
		if e == nil || !e.pending() {
			continue
		}
		guard := store.Absent
		if e.base != nil {
			guard = e.base.Meta().Revision
		}
		if e.deleted {
			ops, what = append(ops, store.Op{Verb: store.Delete, Key: key, Guard: guard}), append(what, sentObject{key: key})
			continue
		}
		o := e.view.Clone()
		if o.Meta().Revision, o.Meta().UID = guard, 0; e.base != nil {
			o.Meta().UID = e.base.Meta().UID
		}
		ops, what = append(ops, store.Op{Verb: store.Put, Key: key, Object: o, Guard: guard}), append(what, sentObject{key, o, e.local})
	}
	return ops, what
}

// acknowledged records what the managers have now, unless the watch has already shown something newer.
func (r *reporter) acknowledged(what []sentObject, rev store.Revision) {
	r.objects.mu.Lock()
	defer r.objects.mu.Unlock()
	r.objects.rev++
	var changes []store.Change
	for _, x := range what {
		if r.isOwnNode(x.key) && r.limiter.add(time.Now(), x.change) {
			r.config.Log.Error(errDuplicateNode, "reporting to the managers less often", "wait", ownReportPause.String())
		}
		e := r.objects.entries[x.key]
		switch {
		case e == nil || e.base != nil && e.base.Meta().Revision >= rev:
		case x.object == nil:
			r.objects.deletedAt[x.key] = rev
			changes = append(changes, r.objects.rebase(x.key, e, nil)...)
		default:
			o := x.object.Clone()
			if o.Meta().Revision = rev; e.base == nil {
				o.Meta().UID = rev
			}
			next := *e
			next.base = o
			next.local, _ = localPatch(o, e.viewWithUID(o))
			changes = append(changes, r.objects.set(x.key, &next, next.mergedOrBase(r.config.Kinds, x.key))...)
		}
	}
	r.objects.publishIfAny(changes)
}

// viewWithUID returns the object that this node sees, with the UID that it was given, or o if it sees none.
func (e *entry) viewWithUID(o meta.Object) meta.Object {
	if e.view == nil {
		return o
	}
	v := e.view.Clone()
	v.Meta().UID = o.Meta().UID
	return v
}

// markRejected postpones what the managers refuse, and logs that once. After a conflict the watch will show their version; if it has
// already, there is nothing to wait for.
func (r *reporter) markRejected(op store.Op, err error) {
	r.objects.mu.Lock()
	defer r.objects.mu.Unlock()
	e := r.objects.entries[op.Key]
	if e == nil {
		return
	}
	if errors.Is(err, store.ErrConflict) {
		if e.base == nil || e.base.Meta().Revision == op.Guard {
			e.retryAt = time.Now().Add(maxRetry)
		}
		return
	}
	e.retryAt = time.Now().Add(rejectedRetry)
	if e.loggedError != err.Error() {
		e.loggedError = err.Error()
		r.config.Log.Error(err, "the managers reject the reports of this node; trying again", "object", op.Key.String(), "wait", rejectedRetry.String())
	}
}
