// Package upgrades takes the nodes to the version that the Upgrade declares, one at a time, and back after a failure.
// It only gives orders. Each node checks the program, and guards its trial, by itself.
package upgrades

import (
	"context"
	"fmt"
	"slices"

	"warren.io/warren/apis/meta"
	v1 "warren.io/warren/apis/v1"
	"warren.io/warren/runtime/control"
	"warren.io/warren/runtime/policy"
	"warren.io/warren/runtime/policy/health"
)

// Controller has a single work item, since nodes may have to go back when there is no Upgrade any more.
type Controller struct {
	// Self is the leader's node. It restarts last, so that the lead changes only once.
	Self   string
	Memory *Memory
}

// Contract implements control.Controller.
func (Controller) Contract() control.Contract {
	return control.Contract{
		Name: "upgrades", Runs: control.OnLeader,
		Reads: health.Reads([]control.Input{
			{Kind: "Upgrade"},
			{Kind: "Cluster"},
			{Kind: "ImageCopy", Dependents: ifUnderWay},
			{Kind: "Node", Dependents: ifUnderWay},
			{Kind: "BackupSeries", Dependents: ifUnderWay},
		}),
		Writes: []string{"Upgrade.status", "Node.status.upgradeOrder"},
	}
}

// ifUnderWay triggers a run only if there is an Upgrade, or a node has something left of one.
func ifUnderWay(s *control.Snapshot, _ meta.Key) []string {
	_, underWay := s.Get(meta.Key{Kind: v1.UpgradeKind.Name, Name: v1.UpgradeName})
	s.Each(v1.NodeKind.Name, func(o meta.Object) bool {
		st := &o.(*v1.Node).Status
		underWay = underWay || st.UpgradeOrder.Step != "" || st.FallbackVersion != ""
		return !underWay
	})
	if !underWay {
		return nil
	}
	return control.One(nil, nil)
}

// run is one reconcile.
type run struct {
	Controller
	tx      *control.Tx
	upgrade *v1.Upgrade      // nil if there is none
	status  v1.UpgradeStatus // as it will be
	nodes   []*v1.Node       // in the order of their turns
}

// Reconcile implements control.Controller.
func (c Controller) Reconcile(_ context.Context, tx *control.Tx, _ string) (control.Result, error) {
	r := &run{Controller: c, tx: tx, nodes: control.List[v1.Node](tx)}
	slices.SortStableFunc(r.nodes, func(a, b *v1.Node) int { return c.rank(a) - c.rank(b) })
	u, declared := control.Get[v1.Upgrade](tx, v1.UpgradeName)
	if !declared {
		r.updateOrders()
		r.goBack()
		return control.Result{}, nil
	}
	r.upgrade, r.status = u, u.Status
	r.beginAttempt()
	r.endAttempt()
	r.updateOrders()
	r.setWaiting(r.advance())
	r.status.Nodes = len(r.nodes)
	r.status.Upgraded = len(r.where(r.isUpgraded))
	r.status.ObservedGeneration = u.Metadata.Generation
	control.Modify(tx, u, func(u *v1.Upgrade) { u.Status = r.status })
	return tx.Result(), nil
}

// rank puts those nodes first whose failure costs least.
func (c Controller) rank(n *v1.Node) int {
	switch {
	case !votes(n):
		return 0
	case n.Metadata.Name != c.Self:
		return 1
	default:
		return 2
	}
}

// beginAttempt starts over if another program is wanted, or a user asks for a retry.
func (r *run) beginAttempt() {
	spec := &r.upgrade.Spec
	same := r.status.Version == spec.Version && r.status.Image == spec.EffectiveImage()
	retried := r.isRequested(v1.AnnotationUpgradeRetry) && r.isStopped()
	if same && !retried {
		return
	}
	r.status = v1.UpgradeStatus{Attempt: r.newAttempt(), Version: spec.Version, Image: spec.EffectiveImage()}
	r.setPhase(v1.UpgradeUpgrading)
}

// newAttempt returns a name that no node has seen. A revision alone may recur after a restore, and a time on a
// machine without a clock.
func (r *run) newAttempt() string { return fmt.Sprintf("%x-%d", r.tx.Now().Unix(), r.tx.Revision()) }

// endAttempt stops the attempt at its first failure, or on request.
func (r *run) endAttempt() {
	failed := r.first(func(n *v1.Node) bool { return r.stateOf(n) == v1.UpgradeFailed || r.runsMislabeled(n) })
	if failed != nil && r.status.Failure.Node == "" {
		f := v1.UpgradeFailure{Node: failed.Metadata.Name, Message: failed.Status.Upgrade.Message}
		if r.runsMislabeled(failed) {
			f.Message = "its program calls itself " + failed.Status.Version + "; create the release with that version"
		}
		r.status.Failure = f
		r.tx.Warn(r.upgrade, "UpgradeFailed", "%s has failed on node %s: %s", r.status.Version, f.Node, f.Message)
	}
	isOpen := r.status.Phase == v1.UpgradeUpgrading || r.status.Phase == v1.UpgradeUnconfirmed
	if isOpen && (failed != nil || r.isRequested(v1.AnnotationUpgradeRollback)) {
		r.setPhase(v1.UpgradeRollingBack)
	}
}

// advance takes the next step, and returns what the one after it waits for.
func (r *run) advance() v1.UpgradeWait {
	wait, busy := r.goBack()
	switch {
	case r.isRolledBack() && busy:
		r.setPhase(v1.UpgradeRollingBack)
		return wait
	case r.isRolledBack():
		r.setPhase(v1.UpgradeRolledBack)
		return awaitReturn(r.first(r.mustGoBack), "goes back")
	case busy, r.isStopped():
		return wait
	}
	isConfirmed := r.status.Phase == v1.UpgradeConfirmed
	if pending := r.where(r.isPending); len(pending) > 0 {
		if !isConfirmed {
			r.setPhase(v1.UpgradeUpgrading)
		}
		return r.goForward(pending)
	}
	if !isConfirmed && r.first(r.isUpgraded) != nil { // at a first boot, all nodes are away
		if wait, held := r.confirm(); held {
			return wait
		}
	}
	return awaitReturn(r.first(func(n *v1.Node) bool { return !r.isUpgraded(n) }), "follows")
}

func (r *run) isRequested(annotation string) bool {
	return r.upgrade.Metadata.Annotations[annotation] == r.status.Attempt
}

func (r *run) isRolledBack() bool {
	return r.status.Phase == v1.UpgradeRollingBack || r.status.Phase == v1.UpgradeRolledBack
}

// isStopped reports whether no further node is to be upgraded.
func (r *run) isStopped() bool {
	return r.upgrade == nil || r.isRolledBack() || r.status.Failure.Node != ""
}

var phaseEvents = map[v1.UpgradePhase]string{
	v1.UpgradeUpgrading:   "nodes are being upgraded to %s",
	v1.UpgradeUnconfirmed: "all nodes that are up run %s, and can still go back",
	v1.UpgradeConfirmed:   "the upgrade to %s is confirmed",
	v1.UpgradeRollingBack: "nodes go back from %s",
	v1.UpgradeRolledBack:  "all nodes that are up have gone back from %s",
}

func (r *run) setPhase(phase v1.UpgradePhase) {
	if r.status.Phase == phase {
		return
	}
	r.status.Phase, r.status.Since = phase, r.tx.Now()
	format := phaseEvents[phase]
	if phase == v1.UpgradeConfirmed && r.first(r.runsWanted) == nil {
		format = "the nodes that are up keep their programs, since %s is not newer"
	}
	r.tx.Event(r.upgrade, string(phase), format, r.status.Version)
}

func (r *run) setWaiting(wait v1.UpgradeWait) {
	switch was := r.status.Waiting; {
	case wait.Reason == "":
	case wait.Reason == was.Reason && wait.Node == was.Node:
		wait.Since = was.Since
	default:
		wait.Since = r.tx.Now()
	}
	r.status.Waiting = wait
}

// waitFor describes a wait. The node may be nil.
func waitFor(reason v1.UpgradeWaitReason, n *v1.Node, format string, args ...any) v1.UpgradeWait {
	wait := v1.UpgradeWait{Reason: reason, Message: fmt.Sprintf(format, args...)}
	if n != nil {
		wait.Node = n.Metadata.Name
		wait.Message = "node " + wait.Node + " " + wait.Message
	}
	return wait
}

func awaitReturn(n *v1.Node, then string) v1.UpgradeWait {
	if n == nil {
		return v1.UpgradeWait{}
	}
	if err := policy.CheckRelease(n); err != nil { // it would get no order
		return v1.UpgradeWait{Reason: v1.UpgradeWaitNodeAway, Node: n.Metadata.Name, Message: err.Error()}
	}
	return waitFor(v1.UpgradeWaitNodeAway, n, "is away, and %s when it returns", then)
}
