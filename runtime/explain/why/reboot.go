package why

import (
	"cmp"
	"fmt"
	"slices"
	"time"

	v1 "warren.io/warren/apis/v1"
	"warren.io/warren/runtime/policy"
	"warren.io/warren/runtime/policy/batches"
	"warren.io/warren/runtime/policy/health"
)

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

// addReboot says what a reboot waits for.
func (s *explainer) addReboot(n *v1.Node) {
	if v1.IsRebooting(n) && n.Status.State == v1.NodeDown && !policy.IsNodeGivenUp(n) {
		s.addDetail("%s", health.NotBack)
		s.addCommand("warrenctl node drain %s --force   # gives it up, so that the others reboot", n.Metadata.Name)
		return
	}
	text := DescribeReboot(n, s.Now)
	if text == "" {
		return
	}
	isOpen, changes := v1.InRebootWindow(n, s.Now)
	turns := batches.SiteOf(health.Get[v1.Relay](&s.Input, v1.RelayName))
	switch {
	case n.Status.Reboot.State != "", changes.IsZero():
	case isOpen:
		if obstacle := cmp.Or(health.ObstacleToReboot(s.Input, n), turns.Obstacle(n, s.Now)); obstacle != "" {
			text += ", but " + obstacle
		} else if s.backsUpForReboot(n) {
			text += ", and it makes its backups first"
		}
	case turns.IsStopped():
		text += "; when the site last asked, the relay had stopped all reboots"
	case health.IsRebootLate(n, s.Now):
		if obstacle := health.ObstacleToReboot(s.Input, n); obstacle != "" {
			text += ", but " + obstacle
		}
	}
	s.addDetail("a reboot is %s", text)
	if turns.IsStopped() {
		s.addCommand("warrenctl site reboots")
	}
	if changes.IsZero() {
		s.addCommand("warrenctl help reboots")
	}
}

func (s *explainer) backsUpForReboot(n *v1.Node) bool {
	isAwaited := func(b *v1.BackupSeries) bool {
		return b.Spec.Node == n.Metadata.Name && b.Status.Request != b.Spec.Request
	}
	return v1.HasRebootTurn(n) && slices.ContainsFunc(health.ObjectsOf[v1.BackupSeries](&s.Input), isAwaited)
}
