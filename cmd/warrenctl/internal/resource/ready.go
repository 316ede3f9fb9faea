package resource

import (
	"context"
	"errors"
	"fmt"
	"time"

	"warren.io/warren/apis/meta"
	v1 "warren.io/warren/apis/v1"
	"warren.io/warren/cmd/warrenctl/internal/ctl"
	"warren.io/warren/runtime/client"
	"warren.io/warren/runtime/control"
	"warren.io/warren/runtime/policy/health"
	"warren.io/warren/runtime/store"
)

// InputOf returns the input for assessments of what a command watches, which need not include Secrets.
func InputOf(p *ctl.Program, snapshot *control.Snapshot) health.Input {
	return health.Input{Snapshot: snapshot, Now: p.Now(), WithoutSecrets: true}
}

// WatchInput calls check with the current state, and again after each commit. Its first error ends the watch.
func WatchInput(p *ctl.Program, ctx context.Context, s store.Store, check func(health.Input) error) error {
	var snapshot *control.Snapshot
	return WatchCommits(p, ctx, Current(s), func(all []meta.Object) error {
		snapshot = control.NewSnapshot(v1.Kinds, all, 0)
		return check(InputOf(p, snapshot))
	}, func(changes []store.Change) error {
		snapshot = snapshot.With(store.Batch{Changes: changes})
		return check(InputOf(p, snapshot))
	})
}

// WaitReady waits until objects are Healthy, one after the other. It fails at once for one that is Failing.
func WaitReady(ctx context.Context, p *ctl.Program, s *client.Store, keys []meta.Key, most time.Duration,
	assess func(health.Input, meta.Object) health.Assessment) error {
	if len(keys) == 0 {
		return nil
	}
	timed, cancel := context.WithTimeout(ctx, most)
	defer cancel()
	state := "no answer"
	name := func() string { return ctl.RefName(keys[0].Kind, keys[0].Name) }
	err := WatchInput(p, timed, s, func(in health.Input) error {
		for ; len(keys) > 0; keys = keys[1:] {
			o, exists := in.Snapshot.Get(keys[0])
			if !exists {
				return &ctl.ExitError{Err: fmt.Errorf("%s was deleted", name()), Code: ctl.CodeNegative}
			}
			a := assess(in, o)
			state = ctl.Sanitize(a.Message)
			switch a.Health {
			case health.Healthy:
				if !p.IsBrief {
					p.Printf("%s is ready\n", name())
				}
			case health.Failing:
				return &ctl.ExitError{Err: fmt.Errorf("%s is not ready: %s", name(), state), Code: ctl.CodeNegative, Hint: WhyHint(keys[0])}
			default:
				return nil
			}
		}
		return ErrDone
	})
	switch {
	case errors.Is(err, ErrDone):
		return nil
	case ctl.TimedOut(ctx, timed, err):
		return &ctl.ExitError{Err: fmt.Errorf("%s did not become ready in time: %s", name(), state), Code: ctl.CodeTimeout, Hint: WhyHint(keys[0])}
	}
	return err
}
