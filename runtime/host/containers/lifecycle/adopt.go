package lifecycle

import (
	"time"

	"warren.io/warren/runtime/host"
)

// Process is the state in which a machine has the process of a container.
type Process int

// The values of Process.
const (
	Absent  Process = iota
	Created         // its program has not begun
	Running
	Exited
)

// Found is what an earlier run of warren has left of a container, besides its Record.
type Found struct {
	Process Process
	Exit    Exit // of a process that is Exited or Absent
	// Starting is set if a start had begun in this boot, and had not succeeded.
	Starting   bool
	HasNetwork bool
	Boot       string // the ID of the present one
}

// Adopt continues the lifecycle of a container that has only its Name, its stored Record and the PID, if it runs.
func (c *Container) Adopt(f Found, now time.Time) {
	// A record need not name its boot, but a network goes when the machine does.
	lostNetwork := !f.HasNetwork && !c.HostNetwork && c.Result != host.Failed
	c.Cold = lostNetwork || c.Boot != "" && c.Boot != f.Boot
	c.stage, c.leftovers, c.urgent = running, true, []Action{{Verb: Adopt}}
	c.Report(Wait{Phase: host.Creating})
	switch {
	case c.Result != "":
		c.stage, c.plan = ended, cleanupPlan
		if c.Cold {
			c.revokeInit(Outcome{Reason: host.ReasonLost, Message: "the machine was off since"})
		}
	case f.Process == Created, f.Process == Absent && f.Starting:
		c.stage = starting
	case f.Process == Absent:
		c.Reason = "" // the reboot has ended it, even if it was being stopped
		f.Exit.Code, f.Exit.At, f.Exit.Lost = 255, now, "it was not there any more"
		f.Exit.apply(c, now)
	case f.Process == Exited:
		f.Exit.apply(c, now)
	case c.Reason != "": // its stop had begun, and nobody knows how far that came
		c.beginStop(c.Outcome)
	default:
		c.Report(Wait{Phase: host.Running})
	}
}

// IsUrgent reports whether the state still lags behind what the container knows. After Adopt, a host takes steps until
// that ends, before it publishes any state or starts another container.
func (c *Container) IsUrgent() bool { return len(c.urgent) > 0 }
