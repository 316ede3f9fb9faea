// Package nodes decides which nodes are alive, which are managers, and whose turn it is to reboot.
package nodes

import (
	"context"
	"fmt"
	"net/netip"
	"slices"
	"time"

	"warren.io/warren/apis/meta"
	v1 "warren.io/warren/apis/v1"
	"warren.io/warren/runtime/control"
)

// This file decides which nodes are alive, and assigns each node its subnet of the task network.

// Liveness knows when each node was last heard. It is kept in memory, so that only changes of a node's state cost a write.
type Liveness interface {
	// LastHeard returns the time of the last heartbeat of a node with a UID. If there was none, it returns when the node was first
	// asked about, and false.
	LastHeard(node string, uid int64, now time.Time) (time.Time, bool)
	// MayBeBooting reports whether the leader began with a cold start, and has not heard a node since.
	MayBeBooting(node string) bool
	// SetGracePeriod sets how long a silence has to be to matter. A change starts all grace periods over: nodes may have sent
	// heartbeats at the old interval.
	SetGracePeriod(silence time.Duration)
	// Claimants returns the machines that claim to be a node, in the order in which they appeared. sure is false while some may be
	// missing.
	Claimants(node string) (all []Machine, sure bool)
}

// Controller works on one Node at a time.
type Controller struct{ Liveness Liveness }

// Contract implements control.Controller.
func (Controller) Contract() control.Contract {
	return control.Contract{
		Name: "nodes", Kind: "Node", Runs: control.OnLeader,
		Reads: []control.Input{
			{Kind: "Node"},
			{Kind: "Cluster", Items: func(_, _ meta.Object) []string { return control.All }},
			{Kind: "Task", Items: control.NoItems},
		},
		Writes: []string{"Node.status.{state,subnet,conditions}"},
	}
}

// Reconcile implements control.Controller.
func (c Controller) Reconcile(_ context.Context, tx *control.Tx, name string) (control.Result, error) {
	n, ok := control.Get[v1.Node](tx, name)
	if !ok {
		return control.Result{}, nil
	}
	if renumber(tx, n) {
		tx.Requeue()
		return tx.Result(), nil
	}
	times := timesOf(tx)
	c.Liveness.SetGracePeriod(time.Duration(times.SuspectAfter))
	last, heard := c.Liveness.LastHeard(name, n.Metadata.UID, tx.Now())
	is := judge(n, tx.Now().Sub(last), heard, times)
	if !heard && c.isBooting(n, tx.Now().Sub(last) >= time.Duration(times.SuspectAfter)) {
		is = judgeBooting(tx.Now().Sub(last), times)
	}
	if wait := c.hesitation(tx, n, is, last, times); wait > 0 {
		return control.Result{After: wait}, nil
	}
	is = c.allowAbsence(n, is, last, tx.Now(), times)
	ready := n.Status.Conditions.Find(v1.ConditionReady)
	turned := n.Status.State != is.state || hasGrace(is.ready) && (ready.Reason != is.ready.Reason || ready.Message != is.ready.Message)
	subnet := n.Status.Subnet
	if subnet == "" {
		var err error
		if subnet, err = freeSubnet(tx); err != nil {
			return control.Result{}, err
		}
	}
	twins, changed, later := c.checkDuplicates(n)
	reported := reportedConditions(n)
	tx.RequeueAfter(is.until)
	tx.RequeueAfter(later)
	if !turned && n.Status.Subnet == subnet && !changed && len(reported) == 0 && !ready.TransitionTime.After(tx.Now()) {
		return tx.Result(), nil
	}
	if turned && is.state != "" {
		reportState(tx, n, is)
	}
	reportDiskFault(tx, n)
	reportUnfit(tx, n)
	if changed {
		reportDuplicates(tx, n, twins)
	}
	control.Modify(tx, n, func(n *v1.Node) {
		n.Status.State, n.Status.Subnet = is.state, subnet
		n.Status.Conditions = withoutFutureTime(n.Status.Conditions, tx.Now()).With(is.ready, tx.Now())
		if changed {
			n.Status.Conditions = n.Status.Conditions.With(twins, tx.Now())
		}
		for _, c := range reported {
			n.Status.Conditions = n.Status.Conditions.With(c, tx.Now())
		}
	})
	return tx.Result(), nil
}

// reportedConditions returns the conditions that follow from the node's own reports, as far as they have changed.
func reportedConditions(n *v1.Node) (all []meta.Condition) {
	for _, of := range []func(*v1.Node) (meta.Condition, bool){diskOf, diskFaultCondition, unfitCondition, v1.BlockedCondition} {
		if c, changed := of(n); changed {
			all = append(all, c)
		}
	}
	return all
}

// withoutFutureTime corrects a transition time in the future, which a leader with a wrong clock has written: others would wait for
// that time.
func withoutFutureTime(all meta.Conditions, now time.Time) meta.Conditions {
	all = slices.Clone(all)
	for i := range all {
		if all[i].Type == v1.ConditionReady && all[i].TransitionTime.After(now) {
			all[i].TransitionTime = now
		}
	}
	return all
}

// timesOf returns the times in the cluster's spec, or their defaults.
func timesOf(tx *control.Tx) v1.ClusterSpec {
	var spec v1.ClusterSpec
	if c, ok := control.Get[v1.Cluster](tx, v1.ClusterName); ok {
		spec = c.Spec
	}
	spec.Default()
	return spec
}

// verdict is the state of a node, with its condition Ready.
type verdict struct {
	state v1.NodeState
	ready meta.Condition
	until time.Duration // when to check again; 0 for never
}

// judge returns the verdict on a node that has been silent for a time.
func judge(n *v1.Node, silent time.Duration, heard bool, times v1.ClusterSpec) verdict {
	state, until := stateAfter(silent, times)
	if !heard && worse(n.Status.State, state) {
		state = n.Status.State // a new leader trusts the previous one until it hears the node
	}
	if state == v1.NodeReady && n.Status.State != state && n.Status.Arch == "" {
		state = "" // its agent has not started, and the scheduler does not know the machine yet
	}
	return verdict{state, condition(state, times), until}
}

// stateAfter returns the state of a node that has been silent for a time, and when to check again.
func stateAfter(silent time.Duration, times v1.ClusterSpec) (v1.NodeState, time.Duration) {
	suspect, down := time.Duration(times.SuspectAfter), time.Duration(times.DownAfter)
	switch {
	case silent < suspect:
		return v1.NodeReady, suspect - max(silent, 0)
	case silent < down:
		return v1.NodeSuspect, down - silent
	}
	return v1.NodeDown, 0
}

// worse reports whether a is further from Ready than b. A new node without a state is not worse than any.
func worse(a, b v1.NodeState) bool {
	return a == v1.NodeDown && b != v1.NodeDown || a == v1.NodeSuspect && b == v1.NodeReady
}

func condition(s v1.NodeState, times v1.ClusterSpec) meta.Condition {
	c := meta.Condition{Type: v1.ConditionReady, Status: meta.True, Reason: "Heard", Message: "the agent is sending heartbeats"}
	switch s {
	case "":
		c.Status, c.Reason, c.Message = meta.False, "Starting", "its agent has not started yet"
	case v1.NodeSuspect:
		c.Status, c.Reason = meta.Unknown, "Silent"
		c.Message = fmt.Sprintf("no heartbeat for %s; gets no new tasks", time.Duration(times.SuspectAfter))
	case v1.NodeDown:
		c.Status, c.Reason = meta.False, "Down"
		c.Message = fmt.Sprintf("no heartbeat for %s; its tasks are replaced elsewhere", time.Duration(times.DownAfter))
	}
	return c
}

func reportState(tx *control.Tx, n *v1.Node, is verdict) {
	switch {
	case is.state == v1.NodeReady:
		tx.Event(n, "Ready", "node is ready")
	case is.ready.Reason == v1.ReasonBooting, is.ready.Reason == v1.ReasonStopped:
		tx.Event(n, is.ready.Reason, "%s", is.ready.Message)
	default:
		tx.Warn(n, is.ready.Reason, "%s", is.ready.Message)
	}
}

// maxNodes is the number of addresses in the mesh: the first /24 of the task network without its first and last address.
const maxNodes = 254

// freeSubnet returns the lowest unused /24 of the task network. The first one belongs to the mesh.
func freeSubnet(tx *control.Tx) (string, error) {
	cluster, ok := control.Get[v1.Cluster](tx, v1.ClusterName)
	if !ok {
		return "", fmt.Errorf("choose subnet: there is no Cluster resource yet")
	}
	network, err := netip.ParsePrefix(cluster.Spec.TaskNetwork)
	if err != nil {
		return "", fmt.Errorf("choose subnet: Cluster/%s: %w", v1.ClusterName, err)
	}
	if free := freeSubnets(network, control.List[v1.Node](tx)); len(free) > 0 {
		return free[0], nil
	}
	return "", fmt.Errorf("choose subnet: all of %s is taken", network)
}

// nextSubnet returns the next /24.
func nextSubnet(p netip.Prefix) netip.Prefix {
	a := p.Addr().As4()
	for i := 2; i >= 0; i-- {
		if a[i]++; a[i] != 0 {
			break
		}
	}
	return netip.PrefixFrom(netip.AddrFrom4(a), 24)
}

// diskOf returns the condition of a node's disk, and whether it has changed. A disk that was never full has no condition.
func diskOf(n *v1.Node) (is meta.Condition, news bool) {
	was := n.Status.Conditions.Find(v1.ConditionDiskFull)
	is = meta.Condition{Type: v1.ConditionDiskFull, Status: meta.False, Reason: "Room", Message: "there is room"}
	if n.Status.DiskFull != "" {
		is.Status, is.Reason, is.Message = meta.True, "Full", n.Status.DiskFull
	}
	return is, was.Status != is.Status && (was.Status != "" || is.Status == meta.True) || was.Status == is.Status && was.Message != is.Message
}
