package upgrades

import (
	"time"

	v1 "warren.io/warren/apis/v1"
)

// minWitnessed is how much of spec.confirmAfter the leader has to see for itself. The rest may have passed while the
// site was off, or only on a clock that has jumped.
const minWitnessed = time.Hour

// Memory has since when this leader has seen the upgrade wait for its confirmation.
type Memory struct {
	phaseBegan time.Time // as stored
	firstSeen  time.Time
}

// confirm ends the time in which nodes can go back, or returns what that waits for.
func (r *run) confirm() (v1.UpgradeWait, bool) {
	needsTrial := func(n *v1.Node) bool { return r.hasPassed(n) || !r.isUpgraded(n) && !r.mustGoBack(n) }
	if r.first(needsTrial) != nil && !r.isRequested(v1.AnnotationUpgradeConfirm) {
		r.setPhase(v1.UpgradeUnconfirmed)
		for _, holds := range []func() (v1.UpgradeWait, bool){r.pauseHolds, r.timeHolds, r.healthHolds} {
			if wait, held := holds(); held {
				return wait, true
			}
		}
	}
	r.setPhase(v1.UpgradeConfirmed)
	// In the same commit, which therefore fails if one of the nodes has just reported a failure.
	r.updateOrders()
	return v1.UpgradeWait{}, false
}

func (r *run) timeHolds() (v1.UpgradeWait, bool) {
	now, period := r.tx.Now(), time.Duration(r.upgrade.Spec.ConfirmAfter)
	if r.status.Since.Sub(now) > clockInterval { // a wrong clock has written it
		r.status.Since = now
	}
	if !r.Memory.phaseBegan.Equal(r.status.Since) {
		*r.Memory = Memory{phaseBegan: r.status.Since, firstSeen: now}
	}
	if due := r.status.Since.Add(period); due.After(now) {
		return r.waitUntil(v1.UpgradeWaitConfirmation, "nodes can go back until it is confirmed", due.UTC()), true
	}
	if left := min(period, minWitnessed) - now.Sub(r.Memory.firstSeen); left > 0 {
		r.tx.RequeueAfter(left)
		return waitFor(v1.UpgradeWaitConfirmation, nil, "it is confirmed when the leader has watched it for a while"), true
	}
	return v1.UpgradeWait{}, false
}
