package alerts

import (
	"crypto/sha256"
	"fmt"
	"slices"

	v1 "warren.io/warren/apis/v1"
)

// Limits of the queue, in alerts.
const (
	maxQueued     = 200
	maxPerMessage = 50
)

// enqueue adds alerts to the queue. Its first message may have arrived without an answer, so that stays as it is. The others were never
// sent, and are packed anew: a site that was offline for a week sends a few messages, not hundreds.
func (r *run) enqueue(alerts []v1.Alert, failing int) {
	st := r.status
	sending := min(len(st.Queue), 1)
	var waiting []v1.Alert
	dropped := 0
	for _, m := range st.Queue[sending:] {
		waiting, dropped = append(waiting, m.Alerts...), dropped+m.Dropped
	}
	st.Queue, waiting = st.Queue[:sending], append(waiting, alerts...)
	if lost := st.Queued() + len(waiting) - maxQueued; lost > 0 {
		if dropped == 0 {
			r.tx.Warn(r.of, "QueueFull", "more than %d alerts are queued for the webhook; the oldest are dropped", maxQueued)
		}
		waiting, dropped, st.Dropped = without(waiting, lost), dropped+lost, st.Dropped+int64(lost)
	}
	for part := range slices.Chunk(waiting, maxPerMessage) {
		id := r.messageID(fmt.Sprint(r.tx.Now().UnixNano(), r.tx.Revision(), len(st.Queue)))
		st.Queue = append(st.Queue, v1.QueuedMessage{ID: id, Time: r.tx.Now().UTC(), Failing: failing, Dropped: dropped, Alerts: part})
		dropped = 0
	}
}

// without removes n alerts, the oldest first. It begins with those that are outdated by a later one, so that the receiver still learns
// how each subject is now.
func without(all []v1.Alert, n int) (kept []v1.Alert) {
	last := map[subject]int{}
	for i, a := range all {
		last[subjectOf(a)] = i
	}
	for i, a := range all {
		if n > 0 && last[subjectOf(a)] != i {
			n--
			continue
		}
		kept = append(kept, a)
	}
	return kept[min(n, len(kept)):]
}

// messageID returns an ID that no other site has, nor this one after it was restored from a backup.
func (r *run) messageID(unique string) string {
	sum := sha256.Sum256(fmt.Appendf(nil, "%s %s %d %s", r.cluster, r.of.Spec.Site, r.of.Metadata.UID, unique))
	return fmt.Sprintf("msg_%x", sum[:12])
}
