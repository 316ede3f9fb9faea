package policy

import (
	"cmp"
	"time"

	v1 "warren.io/warren/apis/v1"
)

// jobTimeout is how long one run of a job holds off a reboot. Security updates must not wait for ever.
const jobTimeout = 7 * 24 * time.Hour

// RebootDueSince returns when the window of a node was first open while its operating system wanted a reboot, which may
// lie ahead. It is zero if the node needs no reboot, or has no window.
func RebootDueSince(n *v1.Node) time.Time {
	required := n.Status.Reboot.RequiredSince
	if required.IsZero() {
		return time.Time{}
	}
	isOpen, opens := v1.InRebootWindow(n, required)
	if isOpen {
		return required
	}
	return opens
}

// hasHeldOffReboot reports whether a job has used up the time for which the reboot of a node waits for it. A migration
// never has, since its data would be left half changed.
func (g Gate) hasHeldOffReboot(job *v1.Task, n *v1.Node) bool {
	isLongAgo := func(t time.Time) bool { return !t.IsZero() && g.Now.Sub(t) >= jobTimeout }
	return !IsMigration(job) && isLongAgo(WorkBegan(job)) && isLongAgo(RebootDueSince(n))
}

// WorkBegan returns since when a job has been at work, also if its main process has yet to start.
func WorkBegan(job *v1.Task) time.Time { return cmp.Or(job.Status.StartedAt, job.Metadata.Created) }
