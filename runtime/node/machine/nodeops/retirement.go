package nodeops

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"
	"sync"
	"time"

	"warren.io/warren/apis/rpc"
	"warren.io/warren/runtime/api/access"
	"warren.io/warren/runtime/host"
	"warren.io/warren/runtime/store"
)

// holdTimeout is how long a node keeps its locks taken and its tasks stopped for a command that has fallen silent.
const holdTimeout = 2 * time.Minute

// lockWaitTimeout is how long update locks stay watched for a command that has stopped asking for them.
const lockWaitTimeout = 15 * time.Second

// BlankBox is what a node becomes when it retires.
type BlankBox interface {
	// NextKey returns the code of the blank box, which stays the same for as long as this process runs.
	NextKey() (string, error)
	// Forecast describes the enrollment token, and says why the relay would not accept the box, if it would not.
	// given is the token that comes with the order, or "".
	Forecast(ctx context.Context, relayAddress, given string) (token, officeKey string, stranded error)
	// CheckTakesToken says why Forecast and Condemn ignore a given token, if they do.
	CheckTakesToken(context.Context) error
	// Condemn has the next process wipe the node.
	Condemn(ctx context.Context, relayAddress, given string) error
}

// Retirement implements rpc.RetirementServer. Until a node is condemned, all of it is in memory: after a crash the tasks
// run again, and the next process has another key, so it obeys no order that counts on their stop.
// See hack/design/sites.md#retirement.
type Retirement struct {
	rpc.UnimplementedRetirementServer
	Router *Router
	Box    BlankBox
	// Obstacles returns what keeps this node from stopping its tasks for good now.
	Obstacles func(context.Context) []string
	// StopTasks returns when they have stopped. Only Restart starts them again.
	StopTasks, Restart func(context.Context) error

	mu    sync.Mutex
	phase retirementPhase
	hold  *time.Timer // nil until the first lock
	// lockWait is nil unless a command waits for update locks.
	lockWait *time.Timer
	// stopFailure is why the tasks could not be stopped.
	stopFailure error
}

type retirementPhase int

const (
	inService retirementPhase = iota
	locked
	stopping
	stopped
	resuming
	condemned
)

// retirer is the API of another node.
type retirer interface {
	Retire(context.Context, *rpc.RetireRequest) (*rpc.RetireResponse, error)
}

// Retire implements the API.
func (x *Retirement) Retire(ctx context.Context, r *rpc.RetireRequest) (*rpc.RetireResponse, error) {
	if _, known := rpc.RetireStep_name[int32(r.GetStep())]; !known {
		return nil, rpc.Invalid("step: %d is not a step of a retirement", r.GetStep())
	}
	passedOn := access.CallerOf(ctx).IsNode() || x.Router.CheckManager() != nil // as in Router.admit
	if !passedOn || r.GetAuthor() == "" {
		r.Author = store.Author(ctx)
	}
	answers := make([]*rpc.RetiringBox, len(r.GetBoxes()))
	if r.GetStep() == rpc.RetireStep_RETIRE_STEP_WIPE {
		x.wipeAll(context.WithoutCancel(ctx), r, answers) // a link that drops must not leave half of them
		return &rpc.RetireResponse{Boxes: answers}, nil
	}
	var asking sync.WaitGroup
	for i, box := range r.GetBoxes() {
		asking.Go(func() { answers[i] = x.ask(ctx, r, box) })
	}
	asking.Wait()
	return &rpc.RetireResponse{Boxes: answers}, nil
}

// wipeAll leaves this node for last, so that the site stays within reach if another one refuses.
func (x *Retirement) wipeAll(ctx context.Context, r *rpc.RetireRequest, answers []*rpc.RetiringBox) {
	refused := false
	for _, ownTurn := range []bool{false, true} {
		for i, box := range r.GetBoxes() {
			switch {
			case x.Router.IsLocal(box.GetNode()) != ownTurn:
			case refused:
				answers[i] = &rpc.RetiringBox{Node: box.GetNode(), Refusal: "was not asked, since another node has refused"}
			default:
				answers[i] = x.ask(ctx, r, box)
				refused = answers[i].GetRefusal() != ""
			}
		}
	}
}

// ask takes a step on one node.
func (x *Retirement) ask(ctx context.Context, r *rpc.RetireRequest, box *rpc.RetiringBox) *rpc.RetiringBox {
	answer, err := Within(ctx, workTimeout, func(ctx context.Context) (*rpc.RetiringBox, error) {
		if x.Router.IsLocal(box.GetNode()) {
			return x.step(ctx, r, box.GetKey())
		}
		return x.passOn(ctx, r, box)
	})
	switch {
	case errors.Is(err, store.ErrUnavailable):
		answer = &rpc.RetiringBox{Absent: true, Refusal: "does not answer"}
	case err != nil:
		answer = &rpc.RetiringBox{Refusal: err.Error()}
	}
	answer.Node = box.GetNode()
	return answer
}

func (x *Retirement) passOn(ctx context.Context, r *rpc.RetireRequest, box *rpc.RetiringBox) (*rpc.RetiringBox, error) {
	node, _, err := x.Router.reach(ctx, box.GetNode())
	if err != nil {
		return nil, err
	}
	other, ok := node.(retirer)
	if !ok {
		return nil, rpc.ErrNotServed
	}
	answer, err := other.Retire(ctx, &rpc.RetireRequest{
		Step: r.GetStep(), Boxes: []*rpc.RetiringBox{box}, WaitedNanos: r.GetWaitedNanos(), Author: r.GetAuthor(),
		RelayAddress: r.GetRelayAddress(), EnrollmentToken: r.GetEnrollmentToken(),
	})
	if err != nil {
		return nil, err
	}
	if len(answer.GetBoxes()) != 1 {
		return nil, fmt.Errorf("has answered for %d nodes", len(answer.GetBoxes()))
	}
	return answer.GetBoxes()[0], nil
}

// step takes a step on this node.
func (x *Retirement) step(ctx context.Context, r *rpc.RetireRequest, key string) (*rpc.RetiringBox, error) {
	own, err := x.Box.NextKey()
	if err != nil {
		return nil, err
	}
	answer := &rpc.RetiringBox{Key: own}
	if r.GetStep() == rpc.RetireStep_RETIRE_STEP_PLAN {
		var stranded error
		answer.Token, answer.OfficeKey, stranded = x.Box.Forecast(ctx, r.GetRelayAddress(), r.GetEnrollmentToken())
		if stranded != nil {
			answer.Stranded = stranded.Error()
		}
		if err := x.Box.CheckTakesToken(ctx); err != nil {
			answer.TokenRefusal = err.Error()
		}
	} else if key != own {
		return nil, errors.New("has restarted, so its tasks may have run again")
	}
	x.mu.Lock()
	defer x.mu.Unlock()
	switch step := r.GetStep(); {
	case x.phase == condemned && step == rpc.RetireStep_RETIRE_STEP_WIPE:
	case x.phase == condemned:
		return nil, store.ErrUnavailable // as it will be in a moment
	case step == rpc.RetireStep_RETIRE_STEP_RESUME:
		x.resume(ctx, r.GetAuthor()+" has called off the retirement of this node")
	case x.phase == resuming:
		err = errors.Join(errors.New("is starting its tasks again"), x.stopFailure)
	case step == rpc.RetireStep_RETIRE_STEP_PLAN:
		err = x.check(ctx)
	case step == rpc.RetireStep_RETIRE_STEP_WIPE:
		err = x.condemn(ctx, r)
	default:
		answer.LockHolders, err = x.advance(ctx, r)
	}
	answer.Stopped = x.phase == stopped
	return answer, err
}

// check fails if the tasks must not be stopped now.
func (x *Retirement) check(ctx context.Context) error {
	if x.phase >= stopping {
		return nil
	}
	obstacles := x.Obstacles(ctx)
	if leaving := describeDeparture(x.Router.Local); leaving != "" {
		obstacles = slices.Insert(obstacles, 0, leaving)
	}
	if len(obstacles) > 0 {
		return errors.New("cannot retire now: " + obstacles[0])
	}
	return nil
}

// describeDeparture says which restart or reboot may end the process of a node, or returns "".
func describeDeparture(l *Local) string {
	if holders := l.holders.Load(); holders != nil {
		return "a reboot waits for the update lock of " + strings.Join(*holders, ", ")
	}
	switch d := l.leaving.Load(); {
	case d == nil || l.underWay() == "":
		return ""
	case d.hasStalled:
		return fmt.Sprintf("%s, and may still do so; repeat this after warrenctl node reboot %s has worked, or in %s, "+
			"when the node gives up that reboot", host.RebootStalled, l.Name(), (leaveTimeout - time.Since(d.since)).Round(time.Second))
	default:
		return "a " + d.verb + " is under way"
	}
}

// advance takes the update locks, and for the step STOP then stops the tasks.
func (x *Retirement) advance(ctx context.Context, r *rpc.RetireRequest) (holders []string, _ error) {
	if err := x.check(ctx); err != nil {
		return nil, err
	}
	if locks := x.Router.Local.Locks(); locks != nil && x.phase < stopping {
		if holders = locks.TakeUpdateLocks(time.Duration(r.GetWaitedNanos())); len(holders) > 0 {
			x.renewLockWait(ctx, r.GetAuthor(), holders)
			return holders, nil
		}
	}
	x.phase = max(x.phase, locked)
	ctx = context.WithoutCancel(ctx)
	x.renewHold(ctx)
	if r.GetStep() == rpc.RetireStep_RETIRE_STEP_STOP && x.phase == locked {
		x.phase = stopping
		x.Router.Local.Announce(ctx, host.Event{
			Reason: "RetirementBegun", Message: r.GetAuthor() + " asked to retire this node, which stops its tasks",
		})
		go x.stop(ctx)
	}
	return nil, nil
}

// renewLockWait tells warrenctl why what the locks defer, and stops watching them once the command is gone.
func (x *Retirement) renewLockWait(ctx context.Context, author string, holders []string) {
	l := x.Router.Local
	if x.lockWait != nil {
		x.lockWait.Reset(lockWaitTimeout)
		return
	}
	l.Announce(ctx, host.Event{
		Reason:  "RetirementDeferred",
		Message: author + " wants to retire this node, which waits for the update lock of " + strings.Join(holders, ", "),
	})
	x.lockWait = time.AfterFunc(lockWaitTimeout, func() {
		x.mu.Lock()
		defer x.mu.Unlock()
		x.lockWait = nil
		if locks := l.Locks(); locks != nil && x.phase == inService && !l.isRebooting() {
			locks.ReleaseUpdateLocks()
		}
	})
}

func (x *Retirement) renewHold(ctx context.Context) {
	if x.hold != nil {
		x.hold.Reset(holdTimeout)
		return
	}
	x.hold = time.AfterFunc(holdTimeout, func() {
		x.mu.Lock()
		defer x.mu.Unlock()
		x.resume(ctx, "the command that was retiring this node has fallen silent")
	})
}

func (x *Retirement) stop(ctx context.Context) {
	err := x.StopTasks(ctx)
	x.mu.Lock()
	defer x.mu.Unlock()
	switch {
	case x.phase != stopping:
	case err != nil:
		x.stopFailure = fmt.Errorf("they could not be stopped: %w", err)
		x.resume(ctx, "this node cannot retire: "+err.Error())
	default:
		x.phase = stopped
	}
}

// resume undoes all that comes before the wipe.
func (x *Retirement) resume(ctx context.Context, cause string) {
	switch x.phase {
	case locked:
		x.phase = inService
		if locks := x.Router.Local.Locks(); locks != nil && !x.Router.Local.isRebooting() {
			locks.ReleaseUpdateLocks()
		}
	case stopping, stopped:
		x.phase = resuming
		x.Router.Local.Announce(ctx, host.Event{
			Warning: true, Reason: "RetirementCanceled", Message: cause + "; its tasks start again",
		})
		_ = x.Restart(ctx) // it only schedules the restart
	case inService, resuming, condemned:
	}
}

func (x *Retirement) condemn(ctx context.Context, r *rpc.RetireRequest) error {
	if x.phase != stopped {
		return errors.New("has not stopped its tasks")
	}
	if err := x.Box.Condemn(ctx, r.GetRelayAddress(), r.GetEnrollmentToken()); err != nil {
		// The order may be on disk all the same. No task may write before a new process has looked.
		x.resume(ctx, "this node cannot retire: "+err.Error())
		return err
	}
	x.phase = condemned
	return x.Restart(ctx)
}
