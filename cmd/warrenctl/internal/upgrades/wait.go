package upgrades

import (
	"context"
	"errors"
	"fmt"
	"math"
	"slices"
	"time"

	"github.com/urfave/cli/v2"

	"warren.io/warren/apis/meta"
	v1 "warren.io/warren/apis/v1"
	"warren.io/warren/cmd/warrenctl/internal/ctl"
	"warren.io/warren/cmd/warrenctl/internal/resource"
	"warren.io/warren/runtime/client"
	"warren.io/warren/runtime/manifest"
	"warren.io/warren/runtime/policy/health"
	"warren.io/warren/runtime/store"
)

// blockedTimeout is how long a refusal must last to end a wait. It may be about the image before this import.
const blockedTimeout = 20 * time.Second

// goal is Healthy when it is reached, Failing if it no longer can be, and Degraded while something blocks it.
type goal func(health.Input, *v1.Upgrade) health.Assessment

func upgraded(in health.Input, u *v1.Upgrade) health.Assessment {
	// After a failure, the assessment waits until all nodes are back, which one that refuses may never be.
	cannotGoBack := u.Status.Phase == v1.UpgradeRollingBack && u.Status.Waiting.Reason == v1.UpgradeWaitRefused
	if cannotGoBack && health.IsUpgradeObserved(u) {
		return health.Assessment{Health: health.Degraded, Message: u.Status.Waiting.Message}
	}
	return health.AssessChange(in, u)
}

// running is like upgraded, but does not accept that all nodes keep a newer version.
func running(in health.Input, u *v1.Upgrade) health.Assessment {
	a := upgraded(in, u)
	runsIt := func(n *v1.Node) bool { return n.Status.Version == u.Spec.Version }
	if a.Health == health.Healthy && !slices.ContainsFunc(nodesIn(in), runsIt) {
		return health.Assessment{Health: health.Failing, Message: u.Spec.Version + " is not newer than what the nodes run"}
	}
	return a
}

func confirmed(in health.Input, u *v1.Upgrade) health.Assessment {
	canGoBack := func(n *v1.Node) bool { return n.Status.FallbackVersion != "" && n.Status.State != v1.NodeDown }
	switch {
	case u.Status.Phase == v1.UpgradeConfirmed && !slices.ContainsFunc(nodesIn(in), canGoBack):
		return health.Assessment{}
	case health.IsUpgradeStopped(u):
		return upgraded(in, u)
	}
	for _, n := range nodesIn(in) {
		if canGoBack(n) && v1.UpgradeStateOf(n) == v1.UpgradeRefused {
			message := fmt.Sprintf("node %s cannot confirm: %s", n.Metadata.Name, n.Status.Upgrade.Message)
			return health.Assessment{Health: health.Degraded, Message: message}
		}
	}
	return health.Assessment{Health: health.Progressing, Message: "the nodes are giving up their old programs"}
}

func rolledBack(in health.Input, u *v1.Upgrade) health.Assessment {
	switch st := &u.Status; {
	case st.Phase == v1.UpgradeRolledBack:
		return health.Assessment{}
	case st.Phase == v1.UpgradeRollingBack:
		return upgraded(in, u)
	case st.Attempt != u.Metadata.Annotations[v1.AnnotationUpgradeRollback]:
		return health.Assessment{Health: health.Failing, Message: "another attempt has begun meanwhile"}
	}
	return health.Assessment{Health: health.Progressing, Reason: health.ReasonPending, Message: "the leader has not begun yet"}
}

// timeoutOf has no limit by default, since a window may be days away.
func timeoutOf(c *cli.Context) ctl.Timeout {
	if c.IsSet("timeout") {
		return ctl.TimeoutOf(c)
	}
	return ctl.Timeout{Limit: math.MaxInt64}
}

// Wait waits until the nodes are upgraded, if a plan has an Upgrade.
func Wait(ctx context.Context, p *ctl.Program, s *client.Store, plan manifest.Plan, most ctl.Timeout) error {
	for _, step := range plan.Steps {
		if u, ok := step.To.(*v1.Upgrade); ok {
			if !most.Total {
				most.Limit += time.Duration(u.Spec.Probation)
			}
			return await(ctx, p, s, u.Spec.Version, upgraded, most)
		}
	}
	return nil
}

// waiter follows the upgrade to one version.
type waiter struct {
	p          *ctl.Program
	version    string
	goal       goal
	onProgress func()
	blocked    *time.Timer // runs while last is Degraded
	last       health.Assessment
}

func await(ctx context.Context, p *ctl.Program, s *client.Store, version string, g goal, most ctl.Timeout) error {
	timed, further, cancel := most.Context(ctx)
	defer cancel()
	w := waiter{p: p, version: version, goal: g, onProgress: further, blocked: time.AfterFunc(math.MaxInt64, cancel)}
	defer w.blocked.Stop()
	w.last.Message = "no answer"
	watched := s.Only(v1.UpgradeKind.Name, v1.NodeKind.Name)
	err := resource.WatchInput(p, timed, watched, w.check)
	// The manager that has taken the request may restart for it before the watch begins.
	for errors.Is(err, store.ErrUnavailable) && ctl.Sleep(timed, resource.RetryInterval) == nil {
		err = resource.WatchInput(p, timed, watched, w.check)
	}
	switch {
	case errors.Is(err, resource.ErrDone):
		return nil
	case !ctl.TimedOut(ctx, timed, err):
		return err
	case w.last.Health == health.Degraded:
		return exit(ctl.CodeNegative, "is held up, and continues by itself once this is resolved: "+w.last.Message)
	}
	return exit(ctl.CodeTimeout, fmt.Sprintf("is not done %s, and continues: %s", most, w.last.Message))
}

func exit(code int, message string) error {
	return &ctl.ExitError{Err: fmt.Errorf("%s %s", ref, ctl.Sanitize(message)), Code: code, Hint: resource.WhyHint(key)}
}

func (w *waiter) check(in health.Input) error {
	o, exists := in.Snapshot.Get(key)
	if !exists {
		return exit(ctl.CodeNegative, "was deleted")
	}
	u := o.(*v1.Upgrade)
	if u.Spec.Version != w.version {
		return exit(ctl.CodeNegative, "was changed to "+u.Spec.Version)
	}
	a := w.goal(in, u)
	switch {
	case a.Health == health.Healthy:
		w.p.Printf("%s\n", headline(in, u))
		return resource.ErrDone
	case a.Health == health.Failing:
		w.p.Note("%s", headline(in, u))
		return exit(ctl.CodeNegative, "has stopped: "+a.Message)
	case a.Health != health.Degraded:
		w.blocked.Stop()
	case w.last.Health != health.Degraded:
		w.blocked.Reset(blockedTimeout)
	}
	if a.Message != w.last.Message && a.Reason != health.ReasonPending {
		w.p.Note("%s: %d of %d nodes upgraded: %s", ref, u.Status.Upgraded, u.Status.Nodes, ctl.Sanitize(a.Message))
		w.onProgress()
	}
	w.last = a
	return nil
}

// The conditions that wait knows of an Upgrade. They are derived from its status.
const (
	ConditionUpgraded   = "Upgraded"
	ConditionConfirmed  = string(v1.UpgradeConfirmed)
	ConditionRolledBack = string(v1.UpgradeRolledBack)
)

// Condition returns one of these.
func Condition(in health.Input, u *v1.Upgrade, name string) meta.Condition {
	c := meta.Condition{Type: name, Status: meta.False, Message: "the phase is " + string(u.Status.Phase)}
	holds := name == string(u.Status.Phase)
	if name == ConditionUpgraded {
		a := upgraded(in, u)
		holds, c.Message = a.Health == health.Healthy, a.Message
	}
	if holds {
		c.Status = meta.True
	}
	return c
}
