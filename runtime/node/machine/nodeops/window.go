package nodeops

import (
	"context"
	"errors"
	"strings"
	"sync"
	"time"

	"warren.io/warren/apis/rpc"
	"warren.io/warren/runtime/host"
	"warren.io/warren/runtime/internal/delay"
)

const (
	windowAuthor = "the reboot window"
	// firstRetry and lastRetry bound the pause after a reboot that could not begin.
	firstRetry, lastRetry = 30 * time.Second, time.Hour
)

var errLocksUnknown = errors.New("it does not know the update locks of its tasks yet")

// Window implements host.Rebooter. It shares the way of a reboot that an administrator asks for.
type Window struct {
	Local   *Local
	Request *rebootRequest
	// Check plans a reboot as far as the machine decides it. Plan also asks the managers.
	Check, Plan func(context.Context) (Plan, error)
	// ConfirmTurn returns nil once a majority of the managers has stored that this node takes its turn.
	ConfirmTurn func(context.Context) error

	mu       sync.Mutex
	work     func(func(context.Context)) // nil until Start
	begun    bool
	checking bool
	refusal  string
	busy     string
	checked  time.Time
	failures int
	retryAt  time.Time

	watching bool // the update locks; guarded by Local.deferring
}

// Start calls onChange whenever an answer may have changed, until ctx ends. It precedes the calls of host.Rebooter.
func (w *Window) Start(ctx context.Context, onChange func()) {
	w.Local.onChange.Store(&onChange)
	w.work = func(f func(context.Context)) {
		go func() {
			f(ctx)
			onChange()
		}()
	}
	w.Request.Start(ctx, onChange)
}

// RebootFacts implements host.Rebooter.
func (w *Window) RebootFacts() host.RebootFacts {
	w.mu.Lock()
	defer w.mu.Unlock()
	facts := host.RebootFacts{Boot: w.Local.BootID, File: w.Request.Time(), Busy: w.busy,
		Begun: w.begun, Requested: !w.begun && w.Local.isRebooting(), Stalled: w.Local.hasStalled()}
	if !facts.File.IsZero() {
		facts.Kernel = nextKernel("/")
	}
	return facts
}

// RebootRefusal implements host.Rebooter.
func (w *Window) RebootRefusal(maxAge time.Duration) (refusal string, known bool) {
	w.mu.Lock()
	defer w.mu.Unlock()
	if !w.checking && time.Since(w.checked) >= maxAge && time.Now().After(w.retryAt) {
		w.checking = true
		w.work(w.check)
	}
	return w.refusal, !w.checked.IsZero()
}

func (w *Window) check(ctx context.Context) {
	began := time.Now()
	w.Local.awaitAdoption(ctx)
	plan, err := Within(ctx, workTimeout, w.Check)
	w.mu.Lock()
	defer w.mu.Unlock()
	w.checking, w.checked, w.busy = false, began, plan.Busy
	switch {
	case time.Now().Before(w.retryAt): // a failure has come in between
	case err != nil:
		w.refusal = withoutHint(err)
	case w.Local.AdoptedLocks() == nil:
		w.refusal = errLocksUnknown.Error()
	default:
		w.refusal = strings.Join(plan.Risks, "; ")
	}
}

func withoutHint(err error) string {
	text, _, _ := strings.Cut(strings.ReplaceAll(err.Error(), "\nalso, ", "; "), "\n")
	return text
}

// LockHolders implements host.Rebooter. It keeps no lock, since the managers may take long to confirm the turn.
func (w *Window) LockHolders(waited time.Duration) (holders []string) {
	w.withLocks(func(locks UpdateLocks) {
		holders = locks.TakeUpdateLocks(waited)
		if w.watching = len(holders) > 0; !w.watching {
			locks.ReleaseUpdateLocks()
		}
	})
	return holders
}

// EndLockWait implements host.Rebooter.
func (w *Window) EndLockWait() {
	w.withLocks(func(locks UpdateLocks) {
		if w.watching {
			w.watching = false
			locks.ReleaseUpdateLocks()
		}
	})
}

// withLocks calls f unless the locks belong to a reboot already, or may be about to.
func (w *Window) withLocks(f func(UpdateLocks)) {
	l := w.Local
	if !l.deferring.TryLock() {
		return
	}
	defer l.deferring.Unlock()
	if locks := l.AdoptedLocks(); locks != nil && !l.isRebooting() {
		f(locks)
	}
}

// BeginReboot implements host.Rebooter.
func (w *Window) BeginReboot(waited time.Duration) {
	w.mu.Lock()
	defer w.mu.Unlock()
	w.begun = true
	w.work(func(ctx context.Context) {
		begun, err := w.reboot(ctx, waited)
		var after Plan
		if err != nil { // a package manager that has started since the last check is a reason to wait, and no failure
			after, _ = Within(ctx, workTimeout, w.Check)
		}
		w.mu.Lock()
		defer w.mu.Unlock()
		w.begun, w.busy = begun, after.Busy
		if err != nil && w.busy == "" {
			w.failures++
			w.refusal, w.retryAt = withoutHint(err), time.Now().Add(delay.Backoff(w.failures, firstRetry, lastRetry))
		}
	})
}

// reboot does not begin if a task or an administrator has been quicker.
func (w *Window) reboot(ctx context.Context, waited time.Duration) (begun bool, err error) {
	if err := w.ConfirmTurn(ctx); err != nil {
		return false, err
	}
	l := w.Local
	l.deferring.Lock()
	defer l.deferring.Unlock()
	locks := l.AdoptedLocks()
	if locks == nil {
		return false, errLocksUnknown
	}
	if l.isRebooting() {
		return false, nil
	}
	if l.release != nil {
		l.release.Stop()
	}
	if w.watching = len(locks.TakeUpdateLocks(waited)) > 0; w.watching {
		return false, nil
	}
	op := l.reboot()
	op.plan = w.Plan
	_, err = l.leaveWithLocks(ctx, &rpc.NodeRestartRequest{Id: l.BootID, Author: windowAuthor}, op, locks)
	return err == nil, err
}
