package tasks

import (
	"time"

	v1 "warren.io/warren/apis/v1"
	"warren.io/warren/runtime/host"
)

// endings are the tasks that have ended for good, until their status says so. If that report is lost or late and the
// container disappears, a task that must not restart would otherwise look new.
type endings map[endingKey]decision

type endingKey struct {
	name string
	uid  int64
}

// decide is like the function decide, but repeats a known ending. It adds to next what is to be remembered now.
func (known endings) decide(next endings, t *v1.Task, s *host.State, now time.Time) decision {
	d, key := decide(t, s, now), endingKey{t.Metadata.Name, t.Metadata.UID}
	mayRunAgain := t.Spec.Earlier != nil // with its other template
	if t.Status.Phase.Terminal() || !t.Metadata.Deleted.IsZero() || mayRunAgain {
		return d
	}
	if end, ok := known[key]; ok && s == nil {
		d = end
		st, stored := &d.status, &t.Status // the leader may have written its own fields since
		st.Pending, st.Released, st.Announced, st.DisplacedBy = stored.Pending, stored.Released, stored.Announced, stored.DisplacedBy
	}
	if d.status.Phase.Terminal() {
		next[key] = decision{status: d.status, event: d.event}
	}
	return d
}
