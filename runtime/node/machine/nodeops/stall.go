package nodeops

import (
	"context"
	"time"

	"warren.io/warren/runtime/host"
)

// shutdownTimeout is how long a machine has to begin its shutdown, once it has accepted a reboot.
const shutdownTimeout = time.Minute

// expectShutdown gives the update locks back if a reboot has no effect, since no till can sell without its lock. The
// departure itself stays under way: the machine may still go down, so no other node may count on it.
func (l *Local) expectShutdown(ctx context.Context) {
	d := l.leaving.Load()
	time.AfterFunc(shutdownTimeout, func() {
		l.deferring.Lock()
		defer l.deferring.Unlock()
		isStopping := l.IsStopping != nil && l.IsStopping()
		if isStopping || !l.leaving.CompareAndSwap(d, &departure{verb: d.verb, since: d.since, hasStalled: true}) {
			return
		}
		if l.Locks != nil {
			if locks := l.Locks(); locks != nil {
				locks.ReleaseUpdateLocks()
			}
		}
		l.changed()
		l.Announce(ctx, host.Event{Warning: true, Reason: "RebootFailed", Message: host.RebootStalled})
	})
}

// hasStalled reports whether the last reboot was accepted, but has had no effect.
func (l *Local) hasStalled() bool {
	d := l.leaving.Load()
	return d != nil && d.hasStalled
}

// blocking returns the verb of the departure that a further request has to wait for, or "".
func (l *Local) blocking() string {
	if l.hasStalled() {
		return ""
	}
	return l.underWay()
}
