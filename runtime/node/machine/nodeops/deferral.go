package nodeops

import (
	"context"
	"fmt"
	"strings"
	"time"

	"warren.io/warren/apis/rpc"
	"warren.io/warren/runtime/host"
	"warren.io/warren/runtime/internal/delay"
)

// recheckInterval is how soon a deferred reboot notices a timeout, or that a holder is no longer ready.
const recheckInterval = time.Second

// adoptionTimeout is how long a reboot waits for a node that starts. One that is stuck may need a forced one.
const adoptionTimeout = 30 * time.Second

// UpdateLocks are the locks with which the tasks of this node defer a reboot.
type UpdateLocks interface {
	// TakeUpdateLocks takes all locks that still count after some time, or none and returns who holds them.
	TakeUpdateLocks(waited time.Duration) (holders []string)
	ReleaseUpdateLocks()
	UpdateLocksChanged() <-chan struct{}
}

// awaitAdoption gives a new process time to find the locks of its tasks. It reports whether the caller is still there.
func (l *Local) awaitAdoption(ctx context.Context) bool {
	for began := time.Now(); l.AdoptedLocks() == nil && time.Since(began) < adoptionTimeout; {
		if !delay.Sleep(ctx, recheckInterval) {
			return false
		}
	}
	return true
}

// rebootUnlocked reboots now if no task holds its lock, and otherwise as soon as that is so. The wait does not depend on
// the caller, whose link may be poor, nor on this process. l.deferring is held.
func (l *Local) rebootUnlocked(ctx context.Context, r *rpc.NodeRestartRequest, op operation,
	locks UpdateLocks) (*rpc.NodeRestartResponse, error) {
	answer, err := l.leave(ctx, &rpc.NodeRestartRequest{Id: r.GetId(), Force: r.GetForce(), DryRun: true}, op)
	isRepeated := r.GetId() != op.ends || l.blocking() != "" || l.holders.Load() != nil
	if err != nil || isRepeated {
		return answer, err
	}
	if l.release != nil {
		l.release.Stop()
	}
	holders := locks.TakeUpdateLocks(0)
	if len(holders) == 0 {
		return l.leaveWithLocks(ctx, r, op, locks)
	}
	d := deferredReboot{BootID: l.BootID, Author: r.GetAuthor(), Force: r.GetForce(), Since: uptime(), Holders: holders}
	if err := d.save(l.RunDir); err != nil {
		locks.ReleaseUpdateLocks()
		return nil, l.refuse(op, fmt.Sprintf("%v\ntry: warrenctl node reboot %s --ignore-locks", err, l.Name()))
	}
	message := fmt.Sprintf("%s asked to reboot this node, which waits for the update lock of %s",
		r.GetAuthor(), strings.Join(holders, ", "))
	l.Announce(ctx, host.Event{Reason: "RebootDeferred", Message: message})
	go l.rebootLater(l.beginWait(context.WithoutCancel(ctx), d), d, locks)
	return answer, nil
}

// ResumeReboot takes over the reboot that an earlier process has deferred, if any. It precedes all other calls.
func (l *Local) ResumeReboot(ctx context.Context) {
	d, found := loadDeferredReboot(l.RunDir)
	if !found || d.BootID != l.BootID {
		return
	}
	ctx = l.beginWait(ctx, d)
	go func() {
		for delay.Sleep(ctx, recheckInterval) {
			if locks := l.AdoptedLocks(); locks != nil {
				l.rebootLater(ctx, d, locks)
				return
			}
		}
	}()
}

// beginWait returns a context that endWait cancels.
func (l *Local) beginWait(ctx context.Context, d deferredReboot) context.Context {
	ctx, l.stopWaiting = context.WithCancel(ctx)
	l.holders.Store(&d.Holders)
	l.changed()
	return ctx
}

func (l *Local) endWait() {
	removeDeferredReboot(l.RunDir)
	l.stopWaiting()
	l.holders.Store(nil)
	l.changed()
}

// cancelReboot gives up a deferred reboot, if there is one. l.deferring is held.
func (l *Local) cancelReboot(ctx context.Context, author string) {
	if l.holders.Load() == nil {
		return
	}
	l.endWait()
	if locks := l.Locks(); locks != nil {
		locks.ReleaseUpdateLocks()
	}
	l.Announce(ctx, host.Event{Warning: true, Reason: "RebootCanceled",
		Message: author + " asked for a restart, which cancels the deferred reboot"})
}

func (l *Local) rebootLater(ctx context.Context, d deferredReboot, locks UpdateLocks) {
	for !l.tryReboot(ctx, d, locks) {
		select {
		case <-ctx.Done():
		case <-locks.UpdateLocksChanged():
		case <-time.After(recheckInterval):
		}
	}
}

// tryReboot reports whether the wait is over.
func (l *Local) tryReboot(ctx context.Context, d deferredReboot, locks UpdateLocks) bool {
	l.deferring.Lock()
	defer l.deferring.Unlock()
	if ctx.Err() != nil {
		return true
	}
	if holders := locks.TakeUpdateLocks(uptime() - d.Since); len(holders) > 0 {
		l.holders.Store(&holders)
		return false
	}
	defer l.endWait()
	// This weighs the risks again: another manager may have left meanwhile.
	r := &rpc.NodeRestartRequest{Id: d.BootID, Author: d.Author, Force: d.Force}
	if _, err := l.leaveWithLocks(ctx, r, l.reboot(), locks); err != nil {
		l.Announce(ctx, host.Event{Warning: true, Reason: "RebootCanceled", Message: err.Error()})
	}
	return true
}

// leaveWithLocks gives the locks back if the reboot does not happen.
func (l *Local) leaveWithLocks(ctx context.Context, r *rpc.NodeRestartRequest, op operation,
	locks UpdateLocks) (*rpc.NodeRestartResponse, error) {
	answer, err := l.leave(ctx, r, op)
	if err != nil {
		locks.ReleaseUpdateLocks()
		return nil, err
	}
	l.release = time.AfterFunc(leaveTimeout, locks.ReleaseUpdateLocks)
	return answer, nil
}
