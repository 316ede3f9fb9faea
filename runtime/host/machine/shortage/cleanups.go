package shortage

import (
	"maps"
	"slices"
	"time"

	v1 "warren.io/warren/apis/v1"
)

// A service that starts its work anew after each stop, as an export does, would never get past the floor. But it only
// borrows the room, so its next run may go on nearly to the end.

// cleanupTime is how soon after a stop the room has to be back. Later it is rather an operator who has made it.
const cleanupTime = 2 * tryTime

// cleanup is what has followed the stop of a service for disk space.
type cleanup struct {
	until     time.Time // when it is forgotten
	free      int64     // at which it counts as done
	isDone    bool
	hasFailed bool // the rest of the disk was not enough either
}

// cleanups are by service.
type cleanups map[string]cleanup

func (all cleanups) observe(now time.Time, free int64) {
	maps.DeleteFunc(all, func(_ string, c cleanup) bool { return now.After(c.until) })
	for service, c := range all {
		isAwaited := !c.isDone && !c.hasFailed
		if isAwaited && free >= c.free {
			all[service] = cleanup{until: now.Add(day), isDone: true}
		}
	}
}

// noteStop takes an eviction, or nil.
func (all cleanups) noteStop(f facts, e *Eviction) {
	if e == nil || f.resource != v1.SharedDisk {
		return
	}
	u := f.users[slices.IndexFunc(f.users, func(u user) bool { return u.Name == e.Task })]
	switch c := all[u.Service]; {
	case c.isDone:
		all[u.Service] = cleanup{until: f.now.Add(recent), hasFailed: true}
	case !c.hasFailed && u.Last == nil:
		all[u.Service] = cleanup{until: f.now.Add(cleanupTime), free: f.free + max(u.gain/2, f.floor)}
	}
}
