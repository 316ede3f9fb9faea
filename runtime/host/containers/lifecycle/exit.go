package lifecycle

import (
	"cmp"
	"fmt"
	"time"

	v1 "warren.io/warren/apis/v1"
	"warren.io/warren/runtime/host"
	"warren.io/warren/runtime/host/machine/shortage"
)

// CodeKilled is the exit code of a process that SIGKILL has ended.
const CodeKilled = 128 + 9

// Exit says that the process has ended, and what the machine knows about the cause.
type Exit struct {
	Code int
	At   time.Time
	// Lost says why the true exit code is unknown.
	Lost string
	// OOM says whose memory had run out, if the kernel has just killed a process of the container.
	OOM                     string
	OwnerDied, LeaseExpired bool
	// Eviction is set if a shortage has ended the attempt. With LostProcess, only one of its processes was killed.
	Eviction    *shortage.Eviction
	LostProcess bool
}

func (e Exit) apply(c *Container, _ time.Time) {
	if c.stage != running && c.stage != stopping {
		return
	}
	o := c.outcomeOf(e)
	switch dying := c.stop.dying; {
	case dying != nil && dying.Exit != nil: // it had ended by itself, whatever has happened to its shim since
		o = c.outcomeOf(*dying.Exit)
	case c.Reason != "":
		o = Outcome{Result: cmp.Or(c.stop.result, host.Exited), Reason: c.Reason, Message: cmp.Or(c.Message, o.Message),
			ExitCode: e.Code, Started: c.Started, Exited: e.At}
	}
	if c.wantsResult() {
		c.step.Measurements = append(c.step.Measurements, host.Measurement{Kind: host.TaskExit, Outcome: o.metric()})
	}
	c.finish(o)
}

func (c *Container) wantsResult() bool { return c.goal == keep || c.goal == rest || c.goal == retire }

// outcomeOf judges the end of a process that the lifecycle has not stopped.
func (c *Container) outcomeOf(e Exit) Outcome {
	o := Outcome{Result: host.Exited, Reason: host.ReasonExited, Message: fmt.Sprintf("exit code %d", e.Code),
		ExitCode: e.Code, Started: c.Started, Exited: e.At, OOMKilled: e.OOM != "", Eviction: e.Eviction}
	switch {
	case e.Eviction != nil:
		o.Reason, o.Message = e.Eviction.Reason, e.Eviction.Message
		if e.LostProcess && o.Reason == v1.ReasonEvicted {
			o.Reason, o.OOMKilled = host.ReasonOOMKilled, true
		}
	case e.Lost != "":
		o.Reason, o.Message = host.ReasonLost, e.Lost
	case e.OOM != "":
		o.Reason, o.Message = host.ReasonOOMKilled, "killed "+e.OOM
	case e.OwnerDied:
		o.Reason, o.Message = host.ReasonNamespaceLost, "killed with "+c.PIDOf+", whose PID namespace it shared"
	case e.LeaseExpired:
		o.Reason, o.Message = host.ReasonLost, "managers no longer confirmed that it may write"
	}
	return o
}

// metric returns the label under which an exit is counted.
func (o Outcome) metric() string {
	switch {
	case o.OOMKilled:
		return "oom_killed"
	case o.Eviction != nil:
		return "evicted"
	case o.Reason == host.ReasonDiskLimit:
		return "disk_limit"
	case o.Reason == host.ReasonLost:
		return "lost"
	case o.ExitCode == 0:
		return "completed"
	}
	return "failed"
}

// finish ends an attempt. Its result is reported once others can have what it held, and a restart would remember it.
func (c *Container) finish(o Outcome) {
	c.stage, c.Outcome, c.PID, c.stop = ended, o, 0, stop{}
	c.Cold = c.Cold || o.Reason == host.ReasonRenumbered // its dependencies start anew, too
	c.urgent = append(c.urgent, releases(untilStop, untilExit)...)
	// A rejection is not stored, since another run of warren may have settings that allow the task.
	if c.wantsResult() && o.Result != host.Rejected {
		c.urgent = append(c.urgent, Action{Verb: Store})
	}
	if c.goal == keep {
		c.plan, c.Tries = cleanupPlan, 0
	}
}

// revokeInit makes an init container that has finished run again. It may have set routes, or written to memory.
func (c *Container) revokeInit(cause Outcome) {
	if c.Within != "" && c.Result == host.Exited {
		c.Reason, c.Message = cause.Reason, cause.Message
		c.finish(c.Outcome)
	}
}

// Dying says that the kernel has seen the process end, and that the Exit is late. The result has to wait for that: the
// next attempt cannot start yet, and the log may lack its last lines.
type Dying struct {
	Exit   *Exit // nil if the kernel does not tell
	IsLost bool  // the node has ended the process, because its shim hangs
}

func (d Dying) apply(c *Container, _ time.Time) {
	if c.stage != running {
		return
	}
	c.stop.dying = &d
	c.urgent = append(c.urgent, releases(untilStop, untilStop)...)
	reason := host.ReasonExited
	if d.IsLost {
		reason = host.ReasonLost
	} else if d.Exit != nil {
		reason = c.outcomeOf(*d.Exit).Reason
	}
	c.Report(Wait{Phase: host.Stopping, Reason: reason, Message: "its process has ended, and the node waits for its shim"})
}
