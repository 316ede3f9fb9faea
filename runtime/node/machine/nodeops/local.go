// Package nodeops does for an administrator what would need a login on a machine: it reads the log of a node, checks
// it, restarts it and reboots it. Router finds the node, and Local does the work there.
package nodeops

import (
	"context"
	"fmt"
	"strings"
	"sync"
	"sync/atomic"
	"time"

	"warren.io/warren/apis/rpc"
	"warren.io/warren/runtime/host"
	"warren.io/warren/runtime/store"
)

const (
	// workTimeout limits each step that may hang with a disk.
	workTimeout = time.Minute
	// leaveTimeout is when a reboot that has not happened may be requested again. Tasks have 10 minutes to stop.
	leaveTimeout = 15 * time.Minute
)

// Plan is how a node would restart or reboot.
type Plan struct {
	// Risks say how that could strand the node or its site.
	Risks []string
	// Busy says what it would interrupt on the machine, or is "". It counts as a risk, but passes by itself.
	Busy string
	// Begin returns when it is under way. BeginByForce, if set, takes its place for a user who accepts all risks.
	Begin, BeginByForce func(context.Context) error
}

// Local implements server.NodeOperations for this node.
type Local struct {
	ProcessID, BootID string

	Name func() string
	// Describe returns the version and the state of this process.
	Describe func(context.Context) *rpc.NodeProcess
	ReadLog  func(context.Context, *rpc.NodeLogRequest, func(*rpc.NodeLogResponse) error) error
	RunCheck func(context.Context) (*rpc.NodeCheckResponse, error)
	// PlanRestart and PlanReboot change nothing. Force does not override their errors.
	PlanRestart, PlanReboot func(context.Context) (Plan, error)
	// Announce returns when an event is recorded, or cannot be.
	Announce func(context.Context, host.Event)
	// AwaitReport returns when the managers have stored that this node reboots, or will not soon. It may be nil.
	AwaitReport func(context.Context)
	// Locks returns nil while no task has an update lock. It may be nil.
	Locks func() UpdateLocks
	// AdoptedLocks returns nil until this process knows the tasks that were running when it started.
	AdoptedLocks func() UpdateLocks
	// IsStopping reports whether the tasks are being stopped for a shutdown. It may be nil.
	IsStopping func() bool
	// RunDir keeps a deferred reboot for the next process.
	RunDir string

	checking sync.Mutex // two checks would take each other's ports for those of another program
	deciding sync.Mutex
	leaving  atomic.Pointer[departure]
	onChange atomic.Pointer[func()] // of isRebooting

	deferring   sync.Mutex
	holders     atomic.Pointer[[]string] // nil unless a reboot waits for them
	stopWaiting context.CancelFunc       // ends that wait
	release     *time.Timer              // of the locks that a reboot has taken
}

// departure is a restart or reboot that is under way, or about to be.
type departure struct {
	verb       string
	since      time.Time
	hasStalled bool
}

// underWay returns the verb of the current departure, or "".
func (l *Local) underWay() string {
	if d := l.leaving.Load(); d != nil && time.Since(d.since) < leaveTimeout {
		return d.verb
	}
	return ""
}

// isRebooting reports whether a reboot is deferred or under way.
func (l *Local) isRebooting() bool { return l.holders.Load() != nil || l.underWay() == l.reboot().verb }

func (l *Local) changed() {
	if f := l.onChange.Load(); f != nil {
		(*f)()
	}
}

// Process implements server.NodeOperations.
func (l *Local) Process(ctx context.Context, _ *rpc.NodeProcessRequest) (*rpc.NodeProcess, error) {
	p := l.Describe(ctx)
	p.Node, p.ProcessId, p.BootId = l.Name(), l.ProcessID, l.BootID
	if holders := l.holders.Load(); holders != nil {
		p.LockHolders = *holders
	}
	p.Leaving = l.underWay() != ""
	return p, nil
}

// Log implements server.NodeOperations.
func (l *Local) Log(ctx context.Context, r *rpc.NodeLogRequest, send func(*rpc.NodeLogResponse) error) error {
	return l.ReadLog(ctx, r, send)
}

// Check implements server.NodeOperations.
func (l *Local) Check(ctx context.Context, _ *rpc.NodeCheckRequest) (*rpc.NodeCheckResponse, error) {
	return Within(ctx, workTimeout, func(ctx context.Context) (*rpc.NodeCheckResponse, error) {
		l.checking.Lock()
		defer l.checking.Unlock()
		if ctx.Err() != nil {
			return nil, ctx.Err()
		}
		return l.RunCheck(ctx)
	})
}

const restart = "restart"

// operation is what differs between a restart and a reboot.
type operation struct {
	verb   string
	reason string // the first word in the reasons of events
	ends   string // the ID of the process or boot
	plan   func(context.Context) (Plan, error)
}

// Restart implements server.NodeOperations.
func (l *Local) Restart(ctx context.Context, r *rpc.NodeRestartRequest) (*rpc.NodeRestartResponse, error) {
	l.deferring.Lock()
	defer l.deferring.Unlock()
	return l.leave(ctx, r, operation{restart, "Restart", l.ProcessID, l.PlanRestart})
}

func (l *Local) reboot() operation { return operation{"reboot", "Reboot", l.BootID, l.PlanReboot} }

// Reboot implements server.NodeOperations.
func (l *Local) Reboot(ctx context.Context, r *rpc.NodeRestartRequest) (*rpc.NodeRestartResponse, error) {
	op := l.reboot()
	if waits := !r.GetDryRun() && !r.GetIgnoreLocks(); waits && l.Locks != nil {
		if r.GetId() == op.ends && !l.awaitAdoption(ctx) {
			return nil, ctx.Err()
		}
		l.deferring.Lock()
		defer l.deferring.Unlock()
		if locks := l.Locks(); locks != nil || l.holders.Load() != nil {
			return l.rebootUnlocked(ctx, r, op, locks)
		}
		isNew := r.GetId() == op.ends && l.blocking() == ""
		if isNew && !r.GetForce() && l.AdoptedLocks() == nil {
			return nil, l.refuse(op, fmt.Sprintf("%v\ntry: warrenctl node reboot %s --ignore-locks", errLocksUnknown, l.Name()))
		}
	}
	return l.leave(ctx, r, op)
}

func (l *Local) leave(ctx context.Context, r *rpc.NodeRestartRequest, op operation) (*rpc.NodeRestartResponse, error) {
	if r.GetId() == "" {
		return nil, rpc.Invalid("%s: missing the ID of the process or boot that is to end", op.verb)
	}
	l.deciding.Lock()
	defer l.deciding.Unlock()
	answer := &rpc.NodeRestartResponse{}
	switch current := l.blocking(); {
	case r.GetId() != op.ends, current == op.verb:
		return answer, nil
	case current != "":
		return nil, l.refuse(op, "a "+current+" is under way")
	}
	before := l.leaving.Load() // a reboot that has stalled may still happen
	if !r.GetDryRun() {
		// This comes before the plan, so that two managers which are asked at once do not count on each other.
		l.leaving.Store(&departure{verb: op.verb, since: time.Now()})
		if op.verb != restart && l.AwaitReport != nil { // likewise for a node that takes its turn in a window
			l.changed()
			l.AwaitReport(ctx)
		}
	}
	defer func() {
		if !answer.Begun {
			l.leaving.Store(before)
			l.changed()
		}
	}()
	plan, err := Within(ctx, workTimeout, op.plan)
	if err != nil {
		return nil, l.refuse(op, err.Error())
	}
	if plan.Busy != "" {
		plan.Risks = append(plan.Risks, plan.Busy)
	}
	if r.GetForce() && plan.BeginByForce != nil {
		plan.Begin = plan.BeginByForce
	}
	if len(plan.Risks) > 0 && !r.GetForce() {
		hint := fmt.Sprintf("try: warrenctl node %s %s --force, if you accept that", op.verb, l.Name())
		return nil, l.refuse(op, strings.Join(plan.Risks, "\nalso, ")+"\n"+hint)
	}
	answer.Risks = plan.Risks
	if r.GetDryRun() {
		return answer, nil
	}
	if err := l.begin(context.WithoutCancel(ctx), r.GetAuthor(), op, plan); err != nil {
		return nil, l.refuse(op, err.Error())
	}
	answer.Begun = true
	if op.verb != restart {
		l.expectShutdown(context.WithoutCancel(ctx))
	}
	return answer, nil
}

func (l *Local) begin(ctx context.Context, author string, op operation, plan Plan) error {
	e := host.Event{Reason: op.reason + "Requested", Message: fmt.Sprintf("%s asked to %s this node", author, op.verb)}
	if len(plan.Risks) > 0 {
		e.Message += ", although " + strings.Join(plan.Risks, "; ")
	}
	l.changed()
	l.Announce(ctx, e)
	if op.verb == restart {
		l.cancelReboot(ctx, author)
	}
	_, err := Within(ctx, workTimeout, func(ctx context.Context) (any, error) { return nil, plan.Begin(ctx) })
	if err != nil {
		l.Announce(ctx, host.Event{Warning: true, Reason: op.reason + "Failed", Message: err.Error()})
	}
	return err
}

func (l *Local) refuse(op operation, reason string) error {
	text := fmt.Sprintf("cannot %s node %s: %s", op.verb, l.Name(), reason)
	return classified{text, store.ErrForbidden}
}

// classified is an error of a class whose own words would mislead.
type classified struct {
	text  string
	class error
}

func (e classified) Error() string { return e.text }
func (e classified) Unwrap() error { return e.class }

// Within calls f, and leaves it behind after a timeout: a call that waits for a disk ignores its context.
func Within[T any](ctx context.Context, timeout time.Duration, f func(context.Context) (T, error)) (T, error) {
	late := classified{fmt.Sprintf("no result within %s", timeout), context.DeadlineExceeded}
	ctx, cancel := context.WithTimeoutCause(ctx, timeout, late)
	defer cancel()
	var value, zero T
	done := make(chan error, 1)
	go func() {
		var err error
		defer func() {
			if p := recover(); p != nil { // as in any other call of the API
				err = fmt.Errorf("internal error: %v", p)
			}
			done <- err
		}()
		value, err = f(ctx)
	}()
	select {
	case err := <-done:
		return value, err
	case <-ctx.Done():
		return zero, context.Cause(ctx)
	}
}
