package cachestore

import (
	"time"

	"warren.io/warren/apis/meta"
	"warren.io/warren/runtime/store/migrations"
)

// entry is an object.
type entry struct {
	base        meta.Object // as the managers have it; nil if they do not
	local       patch       // changes that they do not have yet
	deleted     bool        // deleted here, which they do not know yet
	view        meta.Object // as this node sees it; nil if it does not
	retryAt     time.Time   // not sent before this, since they refused it
	loggedError string      // the last error that was logged about that
}

func (e *entry) pending() bool { return e.deleted || len(e.local) > 0 }

func (c Config) newEntry(key meta.Key, r record) (e *entry, err error) {
	e = &entry{local: r.Mine, deleted: r.Gone}
	if r.Base != nil {
		if e.base, err = objectOf(c.Kinds, key, r.Base); err != nil {
			return nil, err
		}
		migrations.All.Object(e.base)
	}
	_, err = e.merged(c.Kinds, key)
	return e, err
}

// merged returns the object with the local changes.
func (e *entry) merged(kinds meta.Kinds, key meta.Key) (meta.Object, error) {
	if e.deleted || e.base == nil && len(e.local) == 0 {
		return nil, nil
	}
	if len(e.local) == 0 {
		return e.base, nil
	}
	if e.base == nil {
		return objectOf(kinds, key, merge(nil, e.local))
	}
	base := e.base
	_, changesSpec := e.local["spec"]
	if !changesSpec {
		base = withoutSpec(base)
	}
	doc, err := patchOf(base)
	if err != nil {
		return nil, err
	}
	o, err := objectOf(kinds, key, merge(doc, e.local))
	if err != nil {
		return nil, err
	}
	if !changesSpec {
		specOf(o).Set(specOf(e.base))
	}
	o.Meta().Finalizers = mergeFinalizers(e.base.Meta().Finalizers, o.Meta().Finalizers)
	return o, nil
}

// mergedOrBase drops the local changes if they cannot be applied.
func (e *entry) mergedOrBase(kinds meta.Kinds, key meta.Key) meta.Object {
	o, err := e.merged(kinds, key)
	if err != nil {
		e.local = nil
		return e.base
	}
	return o
}

func compareKeys(a, b meta.Key) int {
	switch {
	case meta.KeyLess(a, b):
		return -1
	case meta.KeyLess(b, a):
		return 1
	}
	return 0
}
