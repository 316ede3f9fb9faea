package health

import (
	"slices"
	"strings"
	"time"

	"warren.io/warren/apis/meta"
	v1 "warren.io/warren/apis/v1"
	"warren.io/warren/runtime/policy"
)

// minRebootInterval keeps a machine that asks for a reboot after each boot from rebooting throughout its window.
const minRebootInterval = 12 * time.Hour

// ObstacleToReboot says why a node does not get or keep the turn to reboot although its window is open, or returns "".
func ObstacleToReboot(v Input, n *v1.Node) string {
	report, nodes := n.Status.Reboot, ObjectsOf[v1.Node](&v)
	switch {
	case !meta.IsClockSet(v.Now):
		return "the clock has not been set"
	case n.Status.State != v1.NodeReady:
		return "it does not answer"
	case report.State == v1.RebootRequested:
		return "an administrator has asked for a reboot already"
	case n.Spec.Drain == v1.DrainForce:
		return "it is drained by force"
	case v.Now.Sub(report.Last).Abs() < minRebootInterval:
		return "it has rebooted in its window within the last 12 hours"
	}
	for _, other := range nodes {
		if what := v.departure(other, n); what != "" {
			return "node " + other.Metadata.Name + " " + what
		}
	}
	if missing := policy.MissingManager(nodes, n); missing != nil {
		return "node " + missing.Metadata.Name + " is missing as a manager, so a reboot would cost the majority"
	}
	if change := v.changeUnderWay(); change != "" {
		return change
	}
	if job := v.jobNeeding(n); job != nil {
		return refOf(job.Key()) + " has not ended"
	}
	if key, found := ObstacleToRestart(v); found {
		return refOf(key) + " is not healthy"
	}
	for _, svc := range ObjectsOf[v1.Service](&v) {
		if len(v.MissingRequirements(svc)) > 0 {
			return refOf(svc.Key()) + " could not start again"
		}
	}
	return ""
}

func refOf(key meta.Key) string { return strings.ToLower(key.Kind) + "/" + key.Name }

// departure says how a node leaves or has left in a way that keeps the next one from rebooting, or returns "".
func (v *Input) departure(n, next *v1.Node) string {
	isDown := n.Status.State == v1.NodeDown
	reboots := n != next && !policy.IsNodeGivenUp(n) && (v1.HasRebootTurn(n) || n.Status.Reboot.State == v1.RebootRequested)
	switch {
	case reboots && (isDown || n.Status.RebootOrder.Overdue):
		return "has not come back from its reboot"
	case reboots:
		return "reboots first"
	case isDown:
	case v1.HasUpgradeTurn(n):
		return "has its turn in an upgrade"
	case n.Spec.Drain != "" && len(v.TasksOn(n)) > 0:
		return "is being drained"
	}
	return ""
}

// changeUnderWay names a change that a reboot would disturb, or that could be blamed for it.
func (v *Input) changeUnderWay() string {
	if c := Get[v1.Cluster](v, v1.ClusterName); c != nil && c.Status.Turn != "" {
		return "the managers restart for a new certificate authority"
	}
	if u := Get[v1.Upgrade](v, v1.UpgradeName); u != nil && u.Status.Waiting.Reason == v1.UpgradeWaitRestart {
		return "an upgrade goes first"
	}
	for _, set := range ObjectsOf[v1.Set](v) {
		if _, runs := ProbationOf(set); runs {
			return refOf(set.Key()) + " is on probation"
		}
	}
	for _, t := range ObjectsOf[v1.Trial](v) {
		if t.Status.Phase == "" {
			return refOf(t.Key()) + " has not ended"
		}
	}
	for _, t := range ObjectsOf[v1.Task](v) {
		if policy.IsMigration(t) && v.defersReboots(t) { // its data may be on any node
			return "migration " + t.Metadata.Name + " has not ended"
		}
	}
	for _, svc := range ObjectsOf[v1.Service](v) {
		if v.isHalfUpdated(svc) {
			return refOf(svc.Key()) + " is being updated"
		}
	}
	return ""
}

// isHalfUpdated reports whether an update or a rollback of a service goes on by itself. One that is paused may stay so.
func (v *Input) isHalfUpdated(svc *v1.Service) bool {
	r := svc.Status.Rollout
	switch {
	case svc.Status.ObservedGeneration < svc.Metadata.Generation:
		return true
	case v1.AwaitedUpdates(svc) != "": // what it waits for is an obstacle itself, unless that has failed or is suspended
		return false
	case r != nil && r.Phase == v1.RolloutProgressing:
		return true
	}
	goesBack := func(t *v1.Task) bool {
		return !policy.IsCurrent(svc, t) && !v.isAway(meta.Key{Kind: v1.NodeKind.Name, Name: t.Spec.Node})
	}
	return r != nil && r.Phase == v1.RolledBack && slices.ContainsFunc(v.Tasks(v1.ByService, svc.Metadata.Name), goesBack)
}

// NotBack is the message about a node that stays away after its reboot.
const NotBack = "it has not come back from its reboot, so no other node reboots"
