package resource

import (
	"context"
	"errors"
	"fmt"
	"time"

	"warren.io/warren/apis/meta"
	"warren.io/warren/cmd/warrenctl/internal/ctl"
	"warren.io/warren/runtime/client"
)

// Readiness returns the condition Ready of an object, and whether it stays as it is without anybody's help. all are the watched objects.
type Readiness func(o meta.Object, all map[meta.Key]meta.Object) (ready meta.Condition, lasting bool)

// Unobserved is the condition Ready of an object whose status is about an earlier spec.
var Unobserved = meta.Condition{Status: meta.Unknown, Message: "the leader has not processed it yet"}

// WaitReady waits until objects are ready, one after the other. It fails at once for one that will not be.
func WaitReady(ctx context.Context, p *ctl.Program, s *client.Store, keys []meta.Key, most time.Duration, readiness Readiness) error {
	if len(keys) == 0 {
		return nil
	}
	timed, cancel := context.WithTimeout(ctx, most)
	defer cancel()
	objects, state := map[meta.Key]meta.Object{}, "no answer"
	name := func() string { return ctl.RefName(keys[0].Kind, keys[0].Name) }
	err := WatchState(p, timed, s, func(key meta.Key, o meta.Object) { objects[key] = o }, func() error {
		for ; len(keys) > 0; keys = keys[1:] {
			if objects[keys[0]] == nil {
				return &ctl.ExitError{Err: fmt.Errorf("%s was deleted", name()), Code: ctl.CodeNegative}
			}
			ready, lasting := readiness(objects[keys[0]], objects)
			switch state = ctl.Sanitize(ready.Message); {
			case ready.Status == meta.True:
				p.Printf("%s is ready\n", name())
			case lasting:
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
