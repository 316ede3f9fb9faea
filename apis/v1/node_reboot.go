package v1

import (
	"errors"
	"fmt"
	"strings"
	"time"

	"warren.io/warren/apis/meta"
)

// RebootReport says whether the operating system of a node wants a reboot, and how far that has come.
type RebootReport struct {
	// Boot identifies the boot of the machine that the report is about.
	Boot string `json:"boot,omitempty"`
	// RequiredSince is when the operating system asked for a reboot, as with /run/reboot-required. It is set while it asks.
	RequiredSince time.Time `json:"requiredSince,omitzero"`
	// State is Refused, Locked, Rebooting or Requested. It is empty while the node waits for its turn, or needs none.
	State RebootState `json:"state,omitempty"`
	// Message is the cause of Refused, or names the tasks whose update locks are held. Without a state, it names the next
	// kernel. With Rebooting or Requested, it says that the machine does not shut down.
	Message string `json:"message,omitempty"`
	// Since is when the state began. Until is when a wait ends at the latest: for update locks or, with Refused, for the
	// package manager or an inhibitor.
	Since time.Time `json:"since,omitzero"`
	Until time.Time `json:"until,omitzero"`
	// LockWait is how long earlier turns have waited for update locks. It counts towards their timeouts.
	LockWait meta.Duration `json:"lockWait,omitempty"`
	// Last is when the node last rebooted in its window, and LastFile when the file had been modified then.
	Last     time.Time `json:"last,omitzero"`
	LastFile time.Time `json:"lastFile,omitzero"`
}

// RebootState is how far the reboot of a node has come.
type RebootState string

// The values of RebootState.
const (
	RebootRefused   RebootState = "Refused"   // it cannot reboot now, or might not come back; it gets no turn
	RebootLocked    RebootState = "Locked"    // it has the turn, and waits for update locks
	RebootRebooting RebootState = "Rebooting" // it has taken the turn, which the leader can no longer withdraw
	RebootRequested RebootState = "Requested" // an administrator has asked for a reboot, which needs no turn
)

// RebootOrder gives a node the turn to reboot. At most one node has it.
type RebootOrder struct {
	// Boot is the boot that is to end.
	Boot string `json:"boot,omitempty"`
	// Until is when the window closes. The node does not begin later.
	Until time.Time `json:"until,omitzero"`
	// Overdue is set when the node began long ago, and has not reported another boot.
	Overdue bool `json:"overdue,omitempty"`
}

// HasRebootTurn reports whether a node may reboot at any moment, does so, or has only just come back.
func HasRebootTurn(n *Node) bool { return n.Status.RebootOrder.Boot != "" }

// IsRebooting reports whether a node has begun the reboot of its turn, and has not reported that it is back.
func IsRebooting(n *Node) bool { return HasRebootTurn(n) && n.Status.Reboot.State == RebootRebooting }

// SettingRebootWindow is the name of NodeSettings.RebootWindow.
const SettingRebootWindow SettingName = "reboot-window"

// NoRebootWindow is the reboot window that never opens.
const NoRebootWindow = "never"

// RebootWindowOf returns the reboot window that is in force on a node, or "" if it has none.
func RebootWindowOf(n *Node) string {
	for _, v := range n.Status.Settings.Values {
		if v.Name == SettingRebootWindow && v.Value != NoRebootWindow {
			return v.Value
		}
	}
	return ""
}

// InRebootWindow reports whether the reboot window of a node is open, and when that changes. Without a window, that
// time is zero.
func InRebootWindow(n *Node, now time.Time) (in bool, next time.Time) {
	windows, zone, err := parseRebootWindow(RebootWindowOf(n))
	if err != nil {
		return false, time.Time{}
	}
	return InWindow(windows, zone, now)
}

// parseRebootWindow reads a pull window that may begin with days.
func parseRebootWindow(text string) (all []Window, zone string, err error) {
	text = strings.NewReplacer(", ", ",", " - ", "-").Replace(text)
	var days []string
	if first, rest, _ := strings.Cut(text, " "); !strings.Contains(first, ":") {
		days, text = strings.Split(first, ","), rest
	}
	times, zone, _ := strings.Cut(text, " ")
	if !pullTimes().MatchString(times + ",") {
		return nil, "", errors.New("write times, with days and a time zone if needed, like 03:00-05:00 or " +
			"Sat,Sun 03:00-05:00 Europe/Berlin; or " + NoRebootWindow)
	}
	if !isPullWindow(text) {
		return nil, "", fmt.Errorf("%q is not a valid time zone; write one like Europe/Berlin", zone)
	}
	if _, ok := (&Window{Days: days}).days(); !ok {
		return nil, "", errors.New("write days like Sun, Sat,Sun or Mon-Fri")
	}
	for span := range strings.SplitSeq(times, ",") {
		from, to, _ := strings.Cut(span, "-")
		all = append(all, Window{Days: days, From: from, To: strings.Replace(to, "24:00", "00:00", 1)})
	}
	return all, zone, nil
}

func (s *NodeSettings) checkRebootWindow(p *meta.Problems, at string) {
	if s.RebootWindow == "" || s.RebootWindow == NoRebootWindow {
		return
	}
	if _, _, err := parseRebootWindow(s.RebootWindow); err != nil {
		p.Add(at, "%q: %v", s.RebootWindow, err)
	}
}
