package node

import (
	"cmp"
	"context"
	"slices"
	"strings"
	"time"

	"warren.io/warren/apis/meta"
	v1 "warren.io/warren/apis/v1"
	"warren.io/warren/runtime/control"
	"warren.io/warren/runtime/host"
)

// This file reports that the operating system wants a reboot, and carries it out when the leader gives the turn.

// RebootName is the name of the controller.
const RebootName = "agent/reboot"

const (
	// lockInterval is how soon a turn notices that a lock is free or has timed out.
	lockInterval = time.Second
	// recheckInWindow and recheckOtherwise are how soon a node notices that it no longer has to refuse.
	recheckInWindow, recheckOtherwise = 30 * time.Second, 10 * time.Minute
	// clockTolerance is by how much the node may be late before it blames its clock.
	clockTolerance = time.Minute
)

const (
	oldFile    = "its last reboot has not removed the file reboot-required; remove it, or touch it for another reboot"
	wrongClock = "by its own clock, the window has closed"
)

// Reboot works on its own node.
type Reboot struct {
	Node string
	Host host.Rebooter // may be nil
	// Disconnected reports whether the node hears no manager. It may be nil.
	Disconnected func() bool
	// Local returns the tasks that this node has started by itself. It may be nil.
	Local func() []*v1.Task
}

// Contract implements control.Controller.
func (c Reboot) Contract() control.Contract {
	return control.Contract{
		Name: RebootName, Runs: control.OnEveryNode,
		Reads: []control.Input{control.On(c.nodeChanged), {Kind: "Cluster"}, control.On(c.seriesChanged),
			{Kind: "Volume", Items: control.NoItems}, {Kind: "Task", Items: control.NoItems}, {Kind: "Service", Items: control.NoItems}},
		Writes: []string{"Node.status.reboot"},
	}
}

// nodeChanged ignores other nodes.
func (c Reboot) nodeChanged(old, new *v1.Node) []string {
	if cmp.Or(new, old).Metadata.Name != c.Node {
		return nil
	}
	return control.One(old, new)
}

// rebootRun is one reconcile.
type rebootRun struct {
	Reboot
	tx     *control.Tx
	node   *v1.Node
	facts  host.RebootFacts
	report v1.RebootReport // as it will be
	// waitsUntil is set if the next state is a wait, and is when the window closes.
	waitsUntil time.Time
}

// Reconcile implements control.Controller.
func (c Reboot) Reconcile(_ context.Context, tx *control.Tx, _ string) (control.Result, error) {
	n, ok := control.Get[v1.Node](tx, c.Node)
	if !ok || c.Host == nil {
		return control.Result{}, nil
	}
	r := &rebootRun{Reboot: c, tx: tx, node: n, facts: c.Host.RebootFacts()}
	r.update()
	if r.report.State != v1.RebootLocked {
		c.Host.EndLockWait()
	}
	if r.report != n.Status.Reboot {
		control.Modify(tx, n, func(n *v1.Node) { n.Status.Reboot = r.report })
	}
	return tx.Result(), nil
}

func (r *rebootRun) update() {
	r.report = r.node.Status.Reboot
	if r.report.Boot != r.facts.Boot {
		r.report = v1.RebootReport{Boot: r.facts.Boot, Last: r.report.Last, LastFile: r.report.LastFile}
	}
	if r.facts.Begun {
		r.report.Message = r.stall()
		return
	}
	r.setState(r.decide())
	if r.report.State == "" { // a relay counts the reboots with each kernel
		r.report.Message = r.facts.Kernel
	}
	if r.facts.File.IsZero() {
		r.report.RequiredSince, r.report.LockWait = time.Time{}, 0
	} else { // each further package touches the file
		r.report.RequiredSince = cmp.Or(r.report.RequiredSince, earlier(r.facts.File, r.tx.Now()).Truncate(time.Second).UTC())
	}
	r.renewBackups()
	if r.report == (v1.RebootReport{Boot: r.facts.Boot}) {
		r.report = v1.RebootReport{} // a node that has nothing to say writes nothing
	}
}

// decide returns the next state with its message.
func (r *rebootRun) decide() (v1.RebootState, string) {
	was := r.report
	switch {
	case r.facts.Requested && (r.clusterHasWindow() || r.facts.Stalled):
		r.tx.RequeueAfter(recheckInWindow) // a request that has no effect expires
		return v1.RebootRequested, r.stall()
	case r.facts.File.IsZero(), v1.RebootWindowOf(r.node) == "":
		return "", ""
	case was.State != v1.RebootRebooting && was.LastFile.Equal(r.facts.File):
		return v1.RebootRefused, oldFile
	case was.Message == wrongClock && r.tx.Now().Sub(was.Since).Abs() < recheckOtherwise: // the others go first
		r.tx.RequeueAfter(recheckOtherwise)
		return was.State, was.Message
	}
	recheck := recheckOtherwise
	isOpen, closes := v1.InRebootWindow(r.node, r.tx.Now())
	if isOpen {
		recheck = recheckInWindow
	}
	busy := cmp.Or(r.facts.Busy, r.backups().Failing())
	switch refusal, known := r.Host.RebootRefusal(recheck); {
	case !known:
		r.waitsUntil = was.Until
		return was.State, was.Message
	case refusal != "":
		r.tx.RequeueAfter(recheck)
		return v1.RebootRefused, refusal
	case busy != "" && isOpen: // the other nodes get the turn meanwhile
		r.tx.RequeueAfter(recheck)
		r.waitsUntil = closes.UTC()
		return v1.RebootRefused, busy
	}
	return r.takeTurn()
}

// takeTurn first reports Rebooting. The leader withdraws no order once that is stored beside it.
func (r *rebootRun) takeTurn() (v1.RebootState, string) {
	order := r.node.Status.RebootOrder
	switch late := r.tx.Now().Sub(order.Until); {
	case order.Boot != r.facts.Boot:
		return "", ""
	case r.Disconnected != nil && r.Disconnected(): // the order may be long gone
		r.tx.RequeueAfter(recheckInWindow)
		return "", ""
	case late > clockTolerance:
		return v1.RebootRefused, wrongClock
	case late >= 0:
		r.tx.RequeueAfter(clockTolerance)
		return "", ""
	case r.hasRunningJob():
		r.tx.RequeueAfter(lockInterval)
		return "", ""
	case r.report.State != v1.RebootLocked && r.awaitsBackups():
		r.tx.RequeueAfter(recheckInWindow)
		return "", ""
	}
	if holders := r.Host.LockHolders(r.waited()); len(holders) > 0 {
		r.tx.RequeueAfter(lockInterval)
		r.waitsUntil = order.Until
		return v1.RebootLocked, strings.Join(holders, ", ")
	}
	if r.awaitsBackups() {
		return "", ""
	}
	if r.report.State == v1.RebootRebooting {
		r.Host.BeginReboot(r.waited())
	}
	return v1.RebootRebooting, ""
}

func (r *rebootRun) setState(state v1.RebootState, message string) {
	report := &r.report
	isNewRefusal := state == v1.RebootRefused && message != report.Message
	switch {
	case isNewRefusal && r.waitsUntil.IsZero():
		r.tx.Warn(r.node, "RebootRefused", "does not reboot in its window: %s", message)
	case isNewRefusal:
		r.tx.Event(r.node, "RebootDeferred", "waits with its reboot, because %s", message)
	case state == report.State:
		report.Message, report.Until = message, r.waitsUntil
		return
	}
	if report.State == v1.RebootRebooting { // it has not happened
		report.Last, report.LastFile = time.Time{}, time.Time{}
	}
	report.LockWait = meta.Duration(r.waited())
	report.State, report.Message, report.Since, report.Until = state, message, r.tx.Now().UTC(), r.waitsUntil
	switch state {
	case "":
		report.Since = time.Time{}
	case v1.RebootRebooting:
		report.Last, report.LastFile = report.Since, r.facts.File.UTC()
	case v1.RebootLocked, v1.RebootRefused, v1.RebootRequested:
	}
}

// stall returns the message of a reboot that has begun. It has one only if the machine does not shut down.
func (r *rebootRun) stall() string {
	if r.facts.Stalled {
		return host.RebootStalled
	}
	return ""
}

// waited returns for how long update locks have deferred this reboot while its window was open.
func (r *rebootRun) waited() time.Duration {
	waited := time.Duration(r.report.LockWait)
	if r.report.State == v1.RebootLocked {
		waited += max(earlier(r.tx.Now(), r.report.Until).Sub(r.report.Since), 0)
	}
	return waited
}

func (r *rebootRun) clusterHasWindow() bool {
	cluster, ok := control.Get[v1.Cluster](r.tx, v1.ClusterName)
	setsWindow := func(rule v1.NodeSettingsRule) bool { return rule.Set.RebootWindow != "" }
	return ok && slices.ContainsFunc(cluster.Spec.NodeSettings, setsWindow)
}

func earlier(a, b time.Time) time.Time {
	if a.Before(b) {
		return a
	}
	return b
}
