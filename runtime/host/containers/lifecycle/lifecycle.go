// Package lifecycle decides what a node does with a container: start, adoption, restart, stop and cleanup.
//
// It does no I/O and reads no clock. A host calls Next, publishes the state that it returns, has Perform carry out the
// action, and passes the result to the next call. Real and simulated nodes differ only in their Driver and Resources.
//
// warren may be killed after any action. Adopt then continues from the stored Record and from what is on the machine.
package lifecycle

import (
	"errors"
	"time"

	"warren.io/warren/runtime/host"
	"warren.io/warren/runtime/internal/delay"
)

// Wanted is the desired state of a container.
type Wanted struct {
	Task *host.Task // nil if the container has to go
	// Known is false until the agent has said what it wants. Nothing is started or removed before that.
	Known bool
	// NoGrace ends all grace periods, as a reset of the node does.
	NoGrace bool
}

// Step is what Next has decided.
type Step struct {
	Action
	// Timer is when an Idle container needs the next call at the latest. If it is zero, only a change does.
	Timer time.Time
	// These are published before the action is performed.
	State        host.State
	Events       []host.Event
	Measurements []host.Measurement
}

// Container is the lifecycle of the containers with one name. Drivers add what they find out to its exported fields.
type Container struct {
	Record
	Name string
	// Task is what the attempt is started from. It is nil for an adopted attempt.
	Task *host.Task
	PID  int
	// Tries is how often in a row the present action has failed or had to wait.
	Tries int

	stage stage
	goal  goal
	// urgent actions come first. Each is tried once, since a bad disk must hold back neither a stop nor its report.
	urgent []Action
	// plan leads to the goal once no process runs. Each of its actions is repeated until it succeeds.
	plan      []Action
	pause     *Wait // before the plan goes on
	stop      stop
	leftovers bool // Start has made something that Delete has not removed
	step      Step
}

// stage is how far an attempt has come.
type stage int

const (
	starting stage = iota
	parked         // it has its image, and goes no further
	running
	stopping
	ended // its Record has the result
)

// goal is what becomes of an attempt.
type goal int

const (
	keep    goal = iota
	restart      // another attempt takes its place
	rest         // it ends, and keeps what another attempt would need
	retire       // only its result and its log stay
	remove       // nothing stays, even if it is wanted again meanwhile
)

// New returns the lifecycle of a task that has no container yet.
func New(t *host.Task) *Container {
	c := &Container{Name: t.Name}
	c.begin(t)
	c.Report(Wait{Phase: host.Pulling})
	return c
}

// Next takes what has happened since the last call, and returns what to do now. The first event after an action is its
// Done. Without that, the action counts as not performed.
func (c *Container) Next(w Wanted, events []Event, now time.Time) Step {
	// Resources follow the desired state and the machine, and either may have changed while the container was idle.
	needsAdopt := c.step.Verb != Adopt
	for _, e := range events {
		e.apply(c, now)
	}
	c.chooseGoal(w, now)
	c.step.Timer = time.Time{}
	c.step.Action = c.chooseAction(w, now, needsAdopt)
	step := c.step
	c.step.Events, c.step.Measurements = nil, nil
	return step
}

// State returns the state to publish.
func (c *Container) State() host.State { return c.step.State }

// IsLeaving reports whether the container gives up its resources for good.
func (c *Container) IsLeaving() bool { return c.goal == retire || c.goal == remove }

func (c *Container) chooseGoal(w Wanted, now time.Time) {
	switch t := w.Task; {
	case !w.Known || c.goal == remove:
	case t == nil || t.UID != c.UID:
		c.setGoal(remove, removalPlan)
		c.beginStop(Dismissed)
	case t.Ended:
		if t.MayResume {
			c.setGoal(rest, cleanupPlan)
		} else {
			c.setGoal(retire, retirementPlan)
		}
		c.overrideGrace(t)
		c.beginStop(Outcome{Reason: host.ReasonStopped, Message: "stopped on request"})
		if c.stage < running {
			c.stage = ended
			c.Outcome = Outcome{Result: host.Failed, Reason: host.ReasonStopped, Message: "stopped on request", Exited: now}
		}
	case t.Attempt > c.Attempt, c.stage == starting && Supersedes(t, c.Task, c.Digest):
		c.setGoal(restart, restartPlan)
		c.overrideGrace(t)
		c.beginStop(Outcome{Reason: host.ReasonLost, Message: "stopped for its next attempt"})
	case c.goal == restart && c.stage == ended: // the agent holds the next attempt back after all
		c.setGoal(keep, cleanupPlan)
	case c.OwnerAttempt > 0 && t.Namespaces.Attempt > c.OwnerAttempt:
		c.beginStop(Outcome{Reason: host.ReasonNamespaceLost, Message: "stopped for a restart of " + t.Namespaces.Owner})
	}
}

// overrideGrace gives a process that is about to be stopped the grace period that a task asks for. One that is being
// stopped only gets a shorter one.
func (c *Container) overrideGrace(t *host.Task) {
	switch {
	case t.StopGrace == nil:
	case c.stage == running:
		c.Grace = *t.StopGrace
	case c.stage == stopping && c.stop.next != Abandon && *t.StopGrace < c.Grace:
		c.stop.deadline, c.Grace = c.stop.deadline.Add(*t.StopGrace-c.Grace), *t.StopGrace
	}
}

func (c *Container) setGoal(g goal, plan []Action) {
	if c.goal != g {
		c.goal, c.plan, c.pause, c.Tries = g, plan, nil, 0
	}
}

func (c *Container) chooseAction(w Wanted, now time.Time, needsAdopt bool) Action {
	if len(c.urgent) > 0 {
		return c.urgent[0]
	}
	if c.stage == stopping {
		return c.continueStop(w, now)
	}
	c.reportProgress()
	if pause := c.pause; pause != nil {
		c.pause = nil
		if pause.Retry > 0 {
			c.step.Timer = now.Add(pause.Retry)
		}
		return Action{Verb: Idle}
	}
	if len(c.plan) > 0 && c.plan[0].Verb == Delete && !c.leftovers {
		c.plan = c.plan[1:]
	}
	switch {
	case !w.Known:
	case len(c.plan) > 0:
		if !c.awaitsAdmission(w.Task) {
			return c.plan[0]
		}
	case w.Task == nil:
		return Action{Verb: Forget}
	case c.goal == remove || c.goal == restart:
		c.begin(w.Task)
		c.chooseGoal(w, now) // a new task may be wanted only as one that has ended
		return c.chooseAction(w, now, false)
	case c.goal == keep && needsAdopt:
		return Action{Verb: Adopt}
	}
	return Action{Verb: Idle}
}

// reportProgress updates the state of a container that has nothing urgent to do.
func (c *Container) reportProgress() {
	// A removal is reported once, since each report makes the agent look at all its tasks.
	isReported := c.step.State.Phase == host.Stopping && c.step.State.PID == 0
	switch {
	case c.goal == remove && !isReported:
		c.Report(Wait{Phase: host.Stopping})
	case !c.wantsResult(): // the agent would take the result for a failure
	case c.stage == ended:
		c.step.State = c.ResultState()
	case c.stage == running && c.stop.dying == nil:
		c.Report(Wait{Phase: host.Running})
	case len(c.plan) > 0 && c.plan[0].Verb == Start:
		c.Report(Wait{Phase: host.Creating})
	}
}

// Event is something that has happened to a container.
type Event interface {
	apply(c *Container, now time.Time)
}

// Done is the result of the last action.
type Done struct{ Err error }

func (d Done) apply(c *Container, now time.Time) {
	action := c.step.Action
	if action.Verb == Start || action.Verb == Delete && d.Err == nil {
		c.leftovers = action.Verb == Start
	}
	wait, waits := errors.AsType[Wait](d.Err)
	switch {
	case len(c.urgent) > 0:
		c.urgent = c.urgent[1:]
		if action.Verb == Store && c.stage == ended { // the driver may have published it, whatever the goal is now
			c.step.State = c.ResultState()
		}
	case action.Verb == Adopt:
	case c.stage == stopping:
		c.advanceStop(d.Err, now)
	case d.Err == nil:
		c.plan, c.Tries = c.plan[1:], 0
		c.advance(action)
	case waits:
		c.wait(action, wait)
	case action.Verb == Acquire || action.Verb == Start:
		c.failStart(action, d.Err, now)
	default:
		c.wait(action, Wait{Retry: c.backoff()})
		if c.goal == remove {
			c.Report(Wait{Phase: host.Stopping, Message: d.Err.Error()})
		}
	}
}

func (c *Container) backoff() time.Duration {
	return delay.Backoff(c.Tries+1, 200*time.Millisecond, 30*time.Second)
}

func (c *Container) warn(reason, message string) {
	c.step.Events = append(c.step.Events, host.Event{Task: c.Name, Warning: true, Reason: reason, Message: message})
}
