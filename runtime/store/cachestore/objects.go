package cachestore

import (
	"maps"
	"slices"
	"sync"
	"time"

	"warren.io/warren/apis/meta"
	v1 "warren.io/warren/apis/v1"
	"warren.io/warren/runtime/internal/chans"
	"warren.io/warren/runtime/store"
	"warren.io/warren/runtime/store/migrations"
)

// objects are the copy in memory. The mutex is held while any of its methods run.
type objects struct {
	*store.History
	kinds  meta.Kinds
	disk   *saver
	unsent chan struct{} // there is something to send

	mu        sync.Mutex
	rev       store.Revision // of this copy, unrelated to the managers' revision
	seen      store.Revision // the managers' latest revision
	entries   map[meta.Key]*entry
	pending   map[meta.Key]*entry         // those with changes that the managers do not have yet
	deletedAt map[meta.Key]store.Revision // objects that this node has deleted, until the watch shows it
}

// put replaces an entry, or removes it if e is nil.
func (o *objects) put(key meta.Key, e *entry) {
	if o.entries[key] = e; e == nil {
		delete(o.entries, key)
	}
	if o.pending[key] = e; e == nil || !e.pending() {
		delete(o.pending, key)
	}
}

// setView sets the object that this node sees, with the present revision.
func (o *objects) setView(e *entry, x meta.Object) {
	if e.view = x; x != nil {
		e.view = meta.WithRevision(x, x.Meta().UID, o.rev)
	}
}

// isOutdated reports whether a change is older than what this node has done to the object.
func (o *objects) isOutdated(c store.Change) bool {
	if c.Object == nil {
		return false
	}
	rev := c.Object.Meta().Revision
	if e := o.entries[c.Key]; e != nil && e.base != nil && rev < e.base.Meta().Revision {
		return true
	}
	return rev < o.deletedAt[c.Key]
}

// applyRemote applies the managers' objects, nil for those that are gone.
func (o *objects) applyRemote(keys []meta.Key, theirs map[meta.Key]meta.Object, rev store.Revision) {
	o.rev++
	o.seen = max(o.seen, rev)
	slices.SortFunc(keys, compareKeys)
	var changes []store.Change
	for _, key := range keys {
		if e := o.entries[key]; e != nil || theirs[key] != nil {
			changes = append(changes, o.rebase(key, e, migrated(theirs[key]))...)
		}
	}
	o.publishIfAny(changes)
	chans.Notify(o.unsent)
}

// migrated returns an object, which may be nil, without the shapes that managers of the last release send. Older ones
// stay: such a manager would take their conversion for a change by this node.
func migrated(theirs meta.Object) meta.Object {
	pending := migrations.All.From(meta.LastRelease)
	if theirs != nil && pending.Concerns(theirs.Key().Kind) {
		theirs = theirs.Clone() // it is the base of the next delta
		pending.Object(theirs)
	}
	return theirs
}

// rebase applies the local changes of an object to the managers' present version.
func (o *objects) rebase(key meta.Key, e *entry, theirs meta.Object) []store.Change {
	next := &entry{base: theirs}
	switch {
	case e == nil || theirs == nil:
	case e.base == nil: // made here, but the managers have one, too
		next.local = maps.Clone(e.local)
		delete(next.local, "metadata")
	case e.base.Meta().UID == theirs.Meta().UID:
		next.local, next.deleted = e.local, e.deleted && !theirs.Meta().Deleted.IsZero()
		if next.loggedError = e.loggedError; e.loggedError != "" {
			next.retryAt = e.retryAt
		}
		if rolesChanged(e.base, theirs) {
			next.local = maps.Clone(e.local)
			delete(next.local, "status")
			next.retryAt = time.Time{}
		}
	}
	view := next.mergedOrBase(o.kinds, key)
	if len(next.local) > 0 && view != nil {
		next.local, _ = localPatch(theirs, view) // without the changes that they have now
	}
	return o.set(key, next, view)
}

// rolesChanged reports whether a volume has another node or standby now. The managers would refuse what this node has
// reported in its former role, and with it all later reports.
func rolesChanged(was, is meta.Object) bool {
	old, ok := was.(*v1.Volume)
	if !ok {
		return false
	}
	now := is.(*v1.Volume)
	return old.Status.Node != now.Status.Node || old.Status.Standby.Node != now.Status.Standby.Node
}
