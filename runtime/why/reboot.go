package why

import (
	"cmp"
	"fmt"
	"slices"
	"strings"
	"time"

	"warren.io/warren/apis/meta"
	v1 "warren.io/warren/apis/v1"
	"warren.io/warren/runtime/internal/policy"
	"warren.io/warren/runtime/internal/sites/batches"
)

// minRebootInterval keeps a machine that asks for a reboot after each boot from rebooting throughout its window.
const minRebootInterval = 12 * time.Hour

// earliestClock is before this release. A machine without a battery begins earlier, and its time of day means nothing.
var earliestClock = time.Date(2026, 1, 1, 0, 0, 0, 0, time.UTC)

// ObstacleToReboot says why a node does not get or keep the turn to reboot although its window is open, or returns "".
func ObstacleToReboot(v Input, n *v1.Node) string {
	report, nodes := n.Status.Reboot, objectsOf[v1.Node](&v)
	switch {
	case !v1.Supports(n, v1.FeatureReboots), v1.ManagerLacking(nodes, v1.FeatureReboots) != nil:
		return "it or a manager counts as an earlier release"
	case v.Now.Before(earliestClock):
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
	if missing := MissingManager(nodes, n); missing != nil {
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
	for _, svc := range objectsOf[v1.Service](&v) {
		if len(v.missingRequirements(svc)) > 0 {
			return refOf(svc.Key()) + " could not start again"
		}
	}
	return ""
}

// RebootTurnsOf returns what a site has asked of its relay, which may be nil, and the answer.
func RebootTurnsOf(r *v1.Relay) *batches.Site { return batches.SiteOf(r) }

func refOf(key meta.Key) string { return strings.ToLower(key.Kind) + "/" + key.Name }

// departure says how a node leaves or has left in a way that keeps the next one from rebooting, or returns "".
func (v *Input) departure(n, next *v1.Node) string {
	isDown := n.Status.State == v1.NodeDown
	reboots := n != next && !IsNodeGivenUp(n) && (v1.HasRebootTurn(n) || n.Status.Reboot.State == v1.RebootRequested)
	switch {
	case reboots && (isDown || n.Status.RebootOrder.Overdue):
		return "has not come back from its reboot"
	case reboots:
		return "reboots first"
	case isDown:
	case v1.HasUpgradeTurn(n):
		return "has its turn in an upgrade"
	case n.Spec.Drain != "" && len(v.tasksOn(n)) > 0:
		return "is being drained"
	}
	return ""
}

// changeUnderWay names a change that a reboot would disturb, or that could be blamed for it.
func (v *Input) changeUnderWay() string {
	if c := get[v1.Cluster](v, v1.ClusterName); c != nil && c.Status.Turn != "" {
		return "the managers restart for a new certificate authority"
	}
	if u := get[v1.Upgrade](v, v1.UpgradeName); u != nil && u.Status.Waiting.Reason == v1.UpgradeWaitRestart {
		return "an upgrade goes first"
	}
	for _, set := range objectsOf[v1.Set](v) {
		if _, runs := ProbationOf(set); runs {
			return refOf(set.Key()) + " is on probation"
		}
	}
	for _, t := range objectsOf[v1.Trial](v) {
		if t.Status.Phase == "" {
			return refOf(t.Key()) + " has not ended"
		}
	}
	for _, t := range objectsOf[v1.Task](v) {
		if policy.IsMigration(t) && v.defersReboots(t) { // its data may be on any node
			return "migration " + t.Metadata.Name + " has not ended"
		}
	}
	for _, svc := range objectsOf[v1.Service](v) {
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
	return r != nil && r.Phase == v1.RolledBack && slices.ContainsFunc(v.tasks(v1.ByService, svc.Metadata.Name), goesBack)
}

// IsNodeGivenUp reports whether an administrator has accepted that a node stays away.
func IsNodeGivenUp(n *v1.Node) bool {
	return n.Status.State == v1.NodeDown && n.Spec.Drain == v1.DrainForce
}

// Votes reports whether a node counts for the majority of the managers.
func Votes(n *v1.Node) bool {
	return n.Status.Role == v1.RoleManager && n.Spec.ManagerMode != v1.ManagerStandby
}

// MissingManager returns a manager whose absence keeps the next node from leaving for a moment, or nil. One of one or
// two cannot be spared at any time, so it may leave if all are there.
func MissingManager(nodes []*v1.Node, next *v1.Node) *v1.Node {
	voters := slices.DeleteFunc(slices.Clone(nodes), func(n *v1.Node) bool { return !Votes(n) })
	missing := slices.DeleteFunc(slices.Clone(voters), func(n *v1.Node) bool {
		fault := v1.DiskFaultOf(n).Reason
		return n == next || n.Status.State == v1.NodeReady && (fault == "" || fault == v1.DiskUnfit)
	})
	if !Votes(next) || len(missing) == 0 || len(voters)-len(missing)-1 > len(voters)/2 {
		return nil
	}
	return missing[0]
}

// DescribeReboot says since when a node waits for a reboot and how far that has come, or returns "".
func DescribeReboot(n *v1.Node, now time.Time) string {
	report := n.Status.Reboot
	if report.RequiredSince.IsZero() {
		return ""
	}
	isOpen, changes := v1.InRebootWindow(n, now)
	var state string
	switch {
	case report.State == v1.RebootRebooting:
		state = "it has begun to reboot"
	case report.State == v1.RebootRequested:
		state = "an administrator has asked for it"
	case report.State == v1.RebootRefused && report.Until.IsZero():
		state = "it does not reboot by itself: " + report.Message
	case changes.IsZero():
		state = "it has no reboot-window"
	case !isOpen:
		state = "its window opens at " + changes.Format("2006-01-02 15:04 MST")
	case report.State == v1.RebootRefused:
		state = "it waits, because " + report.Message
	case report.State == v1.RebootLocked:
		state = "it waits for the update lock of " + report.Message
	default:
		state = "its window is open"
	}
	return fmt.Sprintf("required since %s; %s", report.RequiredSince.Format(time.RFC3339), state)
}

// addReboot is only a detail: a node that waits for a reboot is healthy.
func (s *explainer) addReboot(n *v1.Node) {
	if v1.IsRebooting(n) && n.Status.State == v1.NodeDown && !IsNodeGivenUp(n) {
		s.addDetail("%s", notBack)
		s.addCommand("warrenctl node drain %s --force   # gives it up, so that the others reboot", n.Metadata.Name)
		return
	}
	text := DescribeReboot(n, s.Now)
	if text == "" {
		return
	}
	isOpen, changes := v1.InRebootWindow(n, s.Now)
	turns := RebootTurnsOf(get[v1.Relay](&s.Input, v1.RelayName))
	switch {
	case n.Status.Reboot.State != "", changes.IsZero():
	case isOpen:
		if obstacle := cmp.Or(ObstacleToReboot(s.Input, n), turns.Obstacle(n, s.Now)); obstacle != "" {
			text += ", but " + obstacle
		} else if s.backsUpForReboot(n) {
			text += ", and it makes its backups first"
		}
	case turns.IsStopped():
		text += "; when the site last asked, the relay had stopped all reboots"
	}
	s.addDetail("a reboot is %s", text)
	if turns.IsStopped() {
		s.addCommand("warrenctl site reboots")
	}
	if changes.IsZero() {
		s.addCommand("warrenctl help reboots")
	}
}

func (v *Input) backsUpForReboot(n *v1.Node) bool {
	isAwaited := func(s *v1.BackupSeries) bool {
		return s.Spec.Node == n.Metadata.Name && s.Status.Request != s.Spec.Request
	}
	return v1.HasRebootTurn(n) && slices.ContainsFunc(objectsOf[v1.BackupSeries](v), isAwaited)
}

const notBack = "it has not come back from its reboot, so no other node reboots"
