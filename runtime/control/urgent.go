package control

import (
	"maps"
	"slices"
	"time"

	"warren.io/warren/apis/meta"
	"warren.io/warren/runtime/store"
)

// A commit that changes the specs of at most maxUrgent objects that users write is urgent for urgentFor. What it triggers, and what the objects
// that they own trigger meanwhile, runs before other items. So the repair of one service does not wait for the deployment of a thousand.
const (
	maxUrgent = 10
	urgentFor = 30 * time.Second
)

// urgency knows until when each object is urgent.
type urgency map[meta.Key]time.Time

// note takes a commit, and the snapshot before it.
func (u urgency) note(before *Snapshot, b store.Batch, now time.Time) {
	var changed []meta.Key
	for _, c := range b.Changes {
		if kind, ok := before.kinds.ByName(c.Key.Kind); !ok || !kind.UserWrites {
			continue
		}
		if old, ok := before.Get(c.Key); !ok || c.Object == nil || old.Meta().Generation != c.Object.Meta().Generation {
			changed = append(changed, c.Key)
		}
	}
	if len(changed) == 0 {
		return
	}
	maps.DeleteFunc(u, func(k meta.Key, _ time.Time) bool { return !u.has(k, now) })
	if len(changed) <= maxUrgent && len(u) < maxUrgentObjects {
		for _, k := range changed {
			u[k] = now.Add(urgentFor)
		}
	}
}

// maxUrgentObjects bounds the table, which a script that applies objects one by one would fill.
const maxUrgentObjects = 1000

func (u urgency) has(k meta.Key, now time.Time) bool {
	until, ok := u[k]
	return ok && until.After(now)
}

// covers reports whether an object or its owner is urgent.
func (u urgency) covers(o meta.Object, now time.Time) bool {
	owner := o.Meta().Owner
	return u.has(o.Key(), now) || u.has(meta.Key{Kind: owner.Kind, Name: owner.Name}, now)
}

// Urgent returns the sorted names of the objects of a kind that a user has just changed, alone or with few others. A controller that has more
// to do than fits in a commit does their part first.
func Urgent[R any, P meta.Ptr[R]](tx *Tx) (names []string) {
	kind := meta.KindOf[R, P]()
	for k := range tx.urgent {
		if k.Kind == kind && tx.urgent.has(k, tx.now) {
			names = append(names, k.Name)
		}
	}
	slices.Sort(names)
	return names
}
