package lifecycle

import (
	"errors"
	"testing"
	"time"

	"warren.io/warren/runtime/host"
)

// The agent can hear of an exit while a slow disk still stores it, ask for the next attempt, and then change its mind.
func TestRestartDuringSlowStore(t *testing.T) {
	first, second := &host.Task{Name: "a", UID: 1, Attempt: 1}, &host.Task{Name: "a", UID: 1, Attempt: 2}
	c := New(first)
	until := func(last Verb, task *host.Task, events ...Event) Step {
		for ; ; events = []Event{Done{}} {
			if step := c.Next(Wanted{Task: task, Known: true}, events, time.Now()); step.Verb == last || step.Verb == Idle {
				return step
			}
		}
	}
	until(Idle, first)
	until(Store, first, Exit{Code: 1})
	if s := until(Delete, second, Done{}).State; s.Phase != host.Exited {
		t.Errorf("during the cleanup, the attempt is %s", s.Phase)
	}
	until(Idle, second, Done{Err: errors.New("read-only file system")})
	if s := until(Idle, first).State; s.Phase != host.Exited || s.Attempt != 1 {
		t.Errorf("after the restart was withdrawn, attempt %d is %s", s.Attempt, s.Phase)
	}
}
