package sites

import (
	"context"
	"errors"
	"fmt"
	"io"
	"slices"
	"strings"
	"time"

	"warren.io/warren/apis/meta"
	"warren.io/warren/apis/rpc"
	v1 "warren.io/warren/apis/v1"
	"warren.io/warren/cmd/warrenctl/internal/ctl"
	"warren.io/warren/cmd/warrenctl/internal/relaylogin"
	"warren.io/warren/cmd/warrenctl/internal/resource"
)

const (
	// askInterval is the time between two questions about what cannot be watched.
	askInterval = time.Second
	// A node starts its tasks again after two minutes without a request.
	renewInterval, holdTimeout = 20 * time.Second, 2 * time.Minute
	// resumeTimeout limits the last request of a command that has failed, or was interrupted.
	resumeTimeout = 15 * time.Second
)

// call takes a step on some nodes, and returns an answer for each.
func (r *retirement) call(ctx context.Context, step rpc.RetireStep, boxes []relaylogin.RetiringBox) ([]*rpc.RetiringBox, error) {
	request := &rpc.RetireRequest{Step: step, WaitedNanos: int64(r.waited), RelayAddress: r.relayAddress}
	needsToken := step == rpc.RetireStep_RETIRE_STEP_PLAN || step == rpc.RetireStep_RETIRE_STEP_WIPE
	if needsToken && r.token.Name != "" {
		request.EnrollmentToken = r.token.Encode()
	}
	for _, box := range boxes {
		request.Boxes = append(request.Boxes, &rpc.RetiringBox{Node: box.Node, Key: box.Key})
	}
	answer, err := r.store.NodeOperations().Retire(ctx, request)
	if err == nil && len(answer.GetBoxes()) != len(boxes) {
		err = fmt.Errorf("site %s has answered for %d of %d nodes", r.site, len(answer.GetBoxes()), len(boxes))
	}
	return answer.GetBoxes(), err
}

func refusalOf(a *rpc.RetiringBox) error {
	return fmt.Errorf("node/%s %s", a.GetNode(), ctl.Sanitize(a.GetRefusal()))
}

func firstRefusal(answers []*rpc.RetiringBox) error {
	if i := slices.IndexFunc(answers, func(a *rpc.RetiringBox) bool { return a.GetRefusal() != "" }); i >= 0 {
		return refusalOf(answers[i])
	}
	return nil
}

// until repeats look while that returns what it waits for, also if the site or the relay is out of reach.
func (r *retirement) until(ctx context.Context, look func(context.Context) (awaited string, _ error)) error {
	timeout := ctl.TimeoutOf(r.c)
	timed, further, cancel := timeout.Context(ctx)
	defer cancel()
	for shown := ""; ; {
		awaited, err := look(timed)
		if timed.Err() == nil && (err != nil && !isOutOfReach(err) || err == nil && awaited == "") {
			return err
		}
		if awaited != shown && timed.Err() == nil {
			shown = awaited
			r.Note("waiting for %s", ctl.Sanitize(awaited))
			further()
		}
		if ctl.Sleep(timed, askInterval) == nil {
			continue
		}
		if r.c.Err() != nil {
			return r.c.Err()
		}
		err = errors.Join(fmt.Errorf("still waiting for %s %s", ctl.Sanitize(awaited), timeout), err)
		return &ctl.ExitError{Err: err, Code: ctl.CodeTimeout, Hint: "the same command again"}
	}
}

// runVerb runs another command at the site. Only its errors and its progress are shown.
func (r *retirement) runVerb(ctx context.Context, verb ...string) error {
	own := &ctl.Program{Context: ctx, Out: io.Discard, Err: r.Err, Now: r.Now, Getenv: r.Getenv, Embedded: true}
	flags := []string{"--config=" + r.config, "--context=" + relaylogin.Prefix + r.site}
	code := r.execute(own, ctx, append(flags, verb...))
	if code == ctl.CodeOK || ctx.Err() != nil {
		return ctx.Err()
	}
	err := fmt.Errorf("%s has failed at site %s", strings.Join(verb[:3], " "), r.site)
	return &ctl.ExitError{Err: err, Code: code, Hint: "the same site retire again, once that is mended"}
}

// vacate makes a node an empty worker. Tasks that are tied to data which is given up have nowhere to go, and only stop.
func (r *retirement) vacate(ctx context.Context, n *v1.Node, stake stake) error {
	verb := "drain"
	if len(stake.losses) > 0 {
		verb = "cordon"
	}
	if err := r.runVerb(ctx, "node", verb, r.only); err != nil || n.Status.Role != v1.RoleManager {
		return err
	}
	if err := r.runVerb(ctx, "node", "demote", r.only); err != nil {
		return err
	}
	return r.until(ctx, func(ctx context.Context) (string, error) { // the worker is a new process, with a new key
		awaited := fmt.Sprintf("node/%s to become a worker", r.only)
		o, err := r.store.Get(ctx, n.Key())
		if err != nil || o.(*v1.Node).Status.Role != v1.RoleWorker {
			return awaited, err
		}
		answers, err := r.call(ctx, rpc.RetireStep_RETIRE_STEP_PLAN, r.live)
		if err != nil || firstRefusal(answers) != nil {
			return awaited, err
		}
		r.live[0].Key = answers[0].GetKey()
		return "", nil
	})
}

// prepare returns nil when all tasks have stopped, and nothing would be lost that the user has not given up.
func (r *retirement) prepare(ctx context.Context, stake stake) error {
	if err := r.confirmWiped(ctx); err != nil || len(r.live) == 0 {
		return err
	}
	if err := r.takeLocks(ctx); err != nil {
		return err
	}
	if err := r.stopTasks(ctx); err != nil {
		return err
	}
	held, release := r.hold(ctx)
	err := r.secure(held, stake)
	if held.Err() != nil {
		err = context.Cause(held)
	}
	release()
	if err != nil {
		return err
	}
	return r.stopTasks(ctx) // no box is wiped if another has started its tasks meanwhile
}

// confirmWiped waits for the absent nodes that an earlier run has sent the order. It may never have arrived.
func (r *retirement) confirmWiped(ctx context.Context) error {
	for _, box := range slices.Clone(r.wiped) {
		if box.Stranded != "" {
			continue
		}
		_, err := r.awaitBlank(ctx, box)
		if err != nil && (!r.c.Bool("force") || ctx.Err() != nil || r.only != "") {
			return err
		}
		if err != nil {
			r.wiped = slices.DeleteFunc(r.wiped, func(b relaylogin.RetiringBox) bool { return b == box })
			r.left = append(r.left, fmt.Sprintf("node/%s does not answer", box.Node))
		}
	}
	return nil
}

// takeLocks takes the update locks of all nodes at once. Meanwhile it keeps none, so that every till can go on.
func (r *retirement) takeLocks(ctx context.Context) error {
	began, shown := time.Now(), ""
	for {
		r.waited = time.Since(began)
		answers, err := r.call(ctx, rpc.RetireStep_RETIRE_STEP_LOCK, r.live)
		if err == nil {
			err = firstRefusal(answers)
		}
		var holders []string
		for _, a := range answers {
			holders = append(holders, a.GetLockHolders()...)
		}
		if err != nil || len(holders) == 0 {
			return err
		}
		if text := strings.Join(holders, ", "); text != shown {
			shown = text
			r.Note("waiting for the update lock of %s", ctl.Sanitize(text))
		}
		if _, err := r.call(ctx, rpc.RetireStep_RETIRE_STEP_RESUME, r.live); err != nil {
			return err
		}
		if err := ctl.Sleep(ctx, askInterval); err != nil {
			return err
		}
	}
}

func (r *retirement) stopTasks(ctx context.Context) error {
	return r.until(ctx, func(ctx context.Context) (string, error) {
		answers, err := r.call(ctx, rpc.RetireStep_RETIRE_STEP_STOP, r.live)
		if err == nil {
			err = firstRefusal(answers)
		}
		if err != nil || slices.ContainsFunc(answers, func(a *rpc.RetiringBox) bool { return !a.GetStopped() }) {
			return "the tasks to stop", err
		}
		return "", nil
	})
}

// hold keeps the tasks stopped until release is called. Its context ends early if they may have started again.
func (r *retirement) hold(ctx context.Context) (_ context.Context, release func()) {
	ctx, cancel := context.WithCancelCause(ctx)
	done := make(chan struct{})
	go func() {
		defer close(done)
		for renewed := time.Now(); ctl.Sleep(ctx, renewInterval) == nil; {
			asking, stop := context.WithTimeout(ctx, renewInterval)
			answers, err := r.call(asking, rpc.RetireStep_RETIRE_STEP_STOP, r.live)
			stop()
			switch refusal := firstRefusal(answers); {
			case refusal != nil:
				cancel(fmt.Errorf("%w; nothing was wiped", refusal))
			case err == nil:
				renewed = time.Now()
			case time.Since(renewed) > holdTimeout:
				cancel(fmt.Errorf("site %s is out of reach, and starts its tasks again; nothing was wiped: %w", r.site, err))
			}
		}
	}()
	return ctx, func() {
		cancel(nil)
		<-done
	}
}

// resume lets the nodes go on at once. Without it they do so by themselves.
func (r *retirement) resume(ctx context.Context) {
	ctx, cancel := context.WithTimeout(context.WithoutCancel(ctx), resumeTimeout)
	defer cancel()
	if _, err := r.call(ctx, rpc.RetireStep_RETIRE_STEP_RESUME, r.live); err != nil {
		r.Note("warning: tasks that have stopped start again within %s", meta.Duration(holdTimeout))
	}
	if r.only != "" && len(r.live) > 0 {
		r.Note("node/%s stays cordoned, until: warrenctl --context %s node uncordon %[1]s", r.only, r.site)
	}
}

// secure makes the last backup. It fails if more would be lost than the plan has said.
func (r *retirement) secure(ctx context.Context, planned stake) error {
	if r.c.Bool("no-backup") {
		return nil
	}
	request, err := r.backUp(ctx, planned.targets)
	if err != nil {
		return fmt.Errorf("the last backup has failed; nothing was wiped: %w", err)
	}
	objects, _, err := resource.Current(r.store).List(ctx)
	if err != nil {
		return err
	}
	now := r.assess(objects, request)
	var lost []string
	for _, subject := range meta.SortedKeys(now.lost) {
		if planned.lost[subject] == "" {
			lost = append(lost, ctl.Sanitize(now.lost[subject]))
		}
	}
	if len(lost) == 0 {
		return nil
	}
	return ctl.WithHint(fmt.Errorf("nothing was wiped, and the tasks start again:\n%s", strings.Join(lost, "\n")),
		"the same command once that is mended%s",
		ctl.When(r.only == "", "; or --no-backup, which gives up all that is in no earlier backup"))
}
