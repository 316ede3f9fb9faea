package lifecycle

import (
	"fmt"
	"time"

	"warren.io/warren/apis/meta"
	v1 "warren.io/warren/apis/v1"
	"warren.io/warren/runtime/host"
)

const (
	// KillTimeout is how long a process may take to end after SIGKILL, before it is abandoned.
	KillTimeout = 10 * time.Second
	// shortGrace is the grace period of a task that fills the disk, or whose preStop has used up its own.
	shortGrace = 2 * time.Second
)

// Dismissed is the cause of the stop of a container that has to go. After an interrupted stop of the whole node, its task
// is wanted again.
var Dismissed = Outcome{Reason: host.ReasonLost, Message: "stopped by its node"}

// stop is the progress of a stop.
type stop struct {
	next     Verb
	deadline time.Time
	inHook   bool
	result   host.Phase // if it is not Exited
	dying    *Dying
}

// IsStopping reports whether the end of the process has been decided, and so needs no explanation.
func (c *Container) IsStopping() bool { return c.Reason != "" && c.Result == "" }

// beginStop stops the process, if one runs. cause becomes the outcome.
func (c *Container) beginStop(cause Outcome) {
	if c.stage != running {
		return
	}
	c.stage, c.stop.next, c.stop.result = stopping, PreStop, cause.Result
	c.urgent = append(c.urgent, releases(untilStop, untilStop)...)
	// If warren is killed, its next run must not take the exit code for the program's result.
	c.Reason, c.Message = cause.Reason, cause.Message
	c.urgent = append(c.urgent, Action{Verb: Store})
	if cause.Reason == host.ReasonDiskLimit {
		c.Grace = min(c.Grace, shortGrace)
	}
	c.Report(Wait{Phase: host.Stopping})
}

func (c *Container) continueStop(w Wanted, now time.Time) Action {
	s := &c.stop
	inGrace := (s.inHook || s.next == Kill) && !w.NoGrace
	if (inGrace || s.next == Abandon) && now.Before(s.deadline) {
		c.step.Timer = s.deadline
		return Action{Verb: Idle}
	}
	if s.inHook && !w.NoGrace {
		c.warn(host.ReasonPreStop,
			fmt.Sprintf("its preStop had not exited after %s, the whole stopGracePeriod, and was killed", c.Grace))
		s.deadline = now.Add(shortGrace)
	}
	s.inHook = false
	return Action{Verb: s.next}
}

// advanceStop goes on to the next, harder means, even if the last one has failed.
func (c *Container) advanceStop(err error, now time.Time) {
	switch s := &c.stop; {
	case s.next == PreStop:
		s.next, s.deadline, s.inHook = Signal, now.Add(c.Grace), len(c.PreStop) > 0 && err == nil
	case s.next == Signal:
		s.next = Kill
	case s.next == Kill, err != nil:
		s.next, s.deadline = Abandon, now.Add(KillTimeout)
	default:
		Exit{Code: CodeKilled, At: now}.apply(c, now)
	}
}

// HookEnded says that the preStop hook has ended. Problem is empty if it has succeeded.
type HookEnded struct{ Problem string }

func (e HookEnded) apply(c *Container, _ time.Time) {
	if c.stop.inHook && e.Problem != "" {
		c.warn(host.ReasonPreStop, "its preStop "+e.Problem)
	}
	c.stop.inHook = false
}

// Unhealthy says that the startup or liveness check has failed. Problem completes "it ...".
type Unhealthy struct{ Problem string }

func (e Unhealthy) apply(c *Container, _ time.Time) {
	c.evict(Outcome{Reason: host.ReasonUnhealthy, Message: "stopped since it " + e.Problem}, "it "+e.Problem+"; it is stopped")
}

// OverDiskLimit says that the container's own files and logs exceed its limit.
type OverDiskLimit struct{}

func (OverDiskLimit) apply(c *Container, _ time.Time) {
	limit := v1.Size(meta.Bytes(c.DiskLimit))
	c.evict(Outcome{Reason: host.ReasonDiskLimit, Message: "stopped for having more on disk than its limit of " + limit},
		"its own files and logs take up more than its limit of "+limit+"; it is stopped, and they are removed")
}

// EmptyDirFull says that an emptyDir exceeds its size. The task is rejected, so that a new one replaces it: a restart
// would lack what its init containers have put there.
type EmptyDirFull struct{ Problem string }

func (e EmptyDirFull) apply(c *Container, _ time.Time) {
	c.evict(Outcome{Result: host.Rejected, Reason: host.ReasonDiskLimit, Message: e.Problem}, e.Problem+"; it is stopped and replaced")
}

// evict stops a process that may not go on, and tells people.
func (c *Container) evict(cause Outcome, warning string) {
	if c.stage == running && c.stop.dying == nil {
		c.warn(cause.Reason, warning)
		c.beginStop(cause)
		c.Report(Wait{Phase: host.Stopping, Reason: v1.ReasonStopping, Message: cause.Message})
	}
}

// Renumbered says that the node moves to another subnet, so that the address of the container is lost.
type Renumbered struct{}

func (Renumbered) apply(c *Container, _ time.Time) {
	cause := Outcome{Reason: host.ReasonRenumbered, Message: "stopped since the networks of the cluster have changed"}
	switch {
	case c.goal != keep:
	case c.stage == starting:
		c.setGoal(restart, restartPlan)
	case c.stage == running:
		c.beginStop(cause)
	default:
		c.revokeInit(cause)
	}
}
