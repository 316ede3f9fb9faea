package lifecycle

import (
	"errors"
	"net/netip"
	"reflect"
	"slices"
	"strings"
	"time"

	v1 "warren.io/warren/apis/v1"
	"warren.io/warren/runtime/host"
)

// begin begins an attempt. The state stays that of the last one until there is something to report.
func (c *Container) begin(t *host.Task) {
	address := c.Address
	*c = Container{Name: c.Name, Task: t, Record: newRecord(t), plan: startPlan, step: c.step}
	c.Address = address
	if t.Attempt == 0 {
		c.plan = pullPlan
	}
}

// Supersedes reports whether a desired task asks for another start than the one that began with old. The answers to what
// that start has reported do not count: the admission of its address, and the digest that it has found.
func Supersedes(t, old *host.Task, digest string) bool {
	if t == nil || old == nil || t == old {
		return t != old
	}
	same := *old
	same.Admitted, same.Standing, same.TakeUpdateLock = t.Admitted, t.Standing, t.TakeUpdateLock
	same.MustFinish, same.StopGrace = t.MustFinish, t.StopGrace
	if old.ImageDigest == "" && t.ImageDigest == digest {
		same.ImageDigest = digest
	}
	return !reflect.DeepEqual(&same, t)
}

// IsStartingWith reports whether an attempt has acquired a resource, and has no process yet.
func (c *Container) IsStartingWith(k Kind) bool {
	return slices.Contains(c.plan, Action{Verb: Start}) && !slices.Contains(c.plan, Action{Acquire, k})
}

// awaitsAdmission holds back an attempt that has its address, until all nodes know which networks that belongs to.
func (c *Container) awaitsAdmission(t *host.Task) bool {
	waits := c.IsStartingWith(Network) && t.NeedsAdmission && t.Admitted != c.Address
	if waits {
		c.Report(Wait{Phase: host.Creating})
		c.step.State.AwaitsAdmission = true
	}
	return waits
}

// advance takes note of an action of the plan that has succeeded.
func (c *Container) advance(a Action) {
	switch a {
	case Action{Acquire, Image}:
		// A rollback must not wait for a manager to add the volumes.
		if len(c.Unmounted) > 0 && c.Task.NeedsImageVolumes && !c.Earlier {
			paths := strings.Join(c.Unmounted, " and ")
			c.park(v1.ReasonImageVolumes, "waits for a volume at "+paths+", which its image declares")
		} else if c.Attempt == 0 {
			c.park(v1.ReasonPrepared, "its image is there; it starts when there is room")
		}
	case Action{Verb: Start}:
		c.stage = running
	case Action{Release, Network}:
		c.Address = netip.Addr{}
	}
}

func (c *Container) park(reason, message string) {
	c.stage, c.plan = parked, nil
	c.Report(Wait{Phase: host.Pulling, Reason: reason, Message: message})
}

// wait pauses the plan at an action.
func (c *Container) wait(a Action, w Wait) {
	c.pause = &w
	c.Tries++
	if w.Phase != "" {
		c.Report(w)
	}
	// A writer that cannot get its storage may have a successor on another node, which needs the addresses.
	if a == (Action{Acquire, Lease}) || a == (Action{Acquire, Shares}) {
		c.urgent = append(c.urgent, Action{Release, LAN})
	}
}

func (c *Container) failStart(a Action, err error, now time.Time) {
	if errors.Is(err, ErrStartOver) {
		c.setGoal(restart, restartPlan)
		return
	}
	f, ok := errors.AsType[Failure](err)
	if !ok {
		f = Failure{Phase: host.Failed, Reason: host.ReasonStartFailed, Message: err.Error()}
	}
	if c.Attempt == 0 && f.Phase == host.Failed { // the agent asks for no other attempt until this one is prepared
		c.wait(a, Wait{Retry: c.backoff(), Phase: host.Pulling, Reason: f.Reason, Message: f.Message})
		return
	}
	c.step.Measurements = append(c.step.Measurements,
		host.Measurement{Kind: host.TaskStart, Outcome: strings.ToLower(string(f.Phase)), Restart: c.Attempt > 1})
	if c.leftovers { // they may use its shares and devices, or the room that the result needs
		c.urgent = append(c.urgent, Action{Verb: Delete})
	}
	c.finish(Outcome{Result: f.Phase, Reason: f.Reason, Message: f.Message, ExitCode: f.ExitCode, Exited: now})
}
