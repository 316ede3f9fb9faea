package policy

import (
	"fmt"
	"math/bits"
	"strings"
	"time"

	"warren.io/warren/apis/meta"
	v1 "warren.io/warren/apis/v1"
	"warren.io/warren/runtime/control"
)

// A departure is a reboot in a window or a self-upgrade. The node may not come back from it, so it makes its backups
// first. The request for them is derived from the stored turn, so that every leader and the node agree on it.

// backupTimeout is how long backups that fail hold up departures. Security updates must not wait for ever.
const backupTimeout = 7 * 24 * time.Hour

// renewalPause is the least time between two renewals, so that a frequent job costs few backups.
const renewalPause = 5 * time.Minute

// RebootDeparture names the reboot that a node is about to begin, or returns "".
//
// A wait for an update lock changes the name, since the holder has written meanwhile. It does so only when the sum of
// the waits has doubled, so that a lock which is taken all the time costs few backups. For other waits, see Renew.
func RebootDeparture(n *v1.Node) string {
	order, report := n.Status.RebootOrder, n.Status.Reboot
	if order.Boot == "" || order.Boot != report.Boot || report.State != "" {
		return ""
	}
	return rebootDeparture(report, order.Until)
}

func rebootDeparture(report v1.RebootReport, closes time.Time) string {
	waits := bits.Len64(uint64(time.Duration(report.LockWait).Milliseconds()))
	return fmt.Sprintf("reboot-%.8s-%d-%d-%d:", report.Boot, closes.Unix(), waits, max(report.Since.Unix(), 0))
}

// UpgradeDeparture names the upgrade that a node is about to try, or returns "". The Upgrade may be nil.
func UpgradeDeparture(u *v1.Upgrade, n *v1.Node) string {
	if u == nil {
		return ""
	}
	wait := u.Status.Waiting
	isNext := wait.Reason == v1.UpgradeWaitRestart && wait.Node == n.Metadata.Name
	if !isNext || n.Status.UpgradeOrder.Step != v1.UpgradeFetch {
		return ""
	}
	return fmt.Sprintf("upgrade-%s-%d:", u.Status.Attempt, wait.Since.Unix())
}

// UsersRequest returns the request of a series without the name of a departure: the last one that a user has made.
func UsersRequest(request string) string {
	name, rest, hasName := strings.Cut(request, ":")
	if hasName && (strings.HasPrefix(name, "reboot-") || strings.HasPrefix(name, "upgrade-")) {
		return rest
	}
	return request
}

// DepartureBackups are the series that a node backs up before it departs.
type DepartureBackups struct {
	series []*v1.BackupSeries
	// wanted is since when the departure has been due, or zero.
	wanted time.Time
}

// DepartureBackupsOf leaves out the series that the node only checks, and those that have failed for too long.
func DepartureBackupsOf(tx *control.Tx, node string, wanted time.Time) DepartureBackups {
	b := DepartureBackups{wanted: wanted}
	for _, s := range control.Where[v1.BackupSeries](tx, v1.ByNode, node) {
		if !b.isGivenUp(s, tx.Now()) && hasSource(tx, s) {
			b.series = append(b.series, s)
		}
	}
	return b
}

func (b DepartureBackups) isGivenUp(s *v1.BackupSeries, now time.Time) bool {
	c := s.Status.Conditions.Find(v1.ConditionBackedUp)
	return c.Status == meta.False && now.Sub(b.failsSince(c)).Abs() >= backupTimeout
}

// failsSince returns from when a failure counts. A target that is switched off every night fails anew in each window, so
// a departure that is a week late begins the count, too.
func (b DepartureBackups) failsSince(c meta.Condition) time.Time {
	if late := b.wanted.Add(backupTimeout); !b.wanted.IsZero() && late.Before(c.TransitionTime) {
		return late
	}
	return c.TransitionTime
}

func hasSource(tx *control.Tx, s *v1.BackupSeries) bool {
	if s.Spec.Content != v1.BackupOfVolume {
		return true
	}
	v, exists := control.Get[v1.Volume](tx, s.Spec.Volume)
	return exists && v.Metadata.UID == s.Spec.VolumeUID && v.Status.Node == s.Spec.Node && !v1.DataMissing(v)
}

// Failing describes a backup whose last attempt has failed, or returns "".
func (b DepartureBackups) Failing() string {
	for _, s := range b.series {
		if c := s.Status.Conditions.Find(v1.ConditionBackedUp); c.Status == meta.False {
			until := b.failsSince(c).Add(backupTimeout).UTC().Format(time.DateOnly)
			return fmt.Sprintf("its backup of %s to backuptarget/%s fails; from %s on it goes ahead without one",
				s.Spec.Subject(), s.Spec.Target, until)
		}
	}
	return ""
}

// AreAttempted reports whether each series has had its round for a departure. See Failing for the outcome.
func (b DepartureBackups) AreAttempted(departure string) bool {
	for _, s := range b.series {
		isAnswered := departure != "" && strings.HasPrefix(s.Status.Request, departure)
		if !isAnswered {
			return false
		}
	}
	return true
}

// AreTooSlow reports whether a reboot that is two weeks late would miss yet another window by waiting for its backups.
func (b DepartureBackups) AreTooSlow(closes, now time.Time) bool {
	const lastCall = 5 * time.Minute
	return !b.wanted.IsZero() && now.Sub(b.wanted) >= 2*backupTimeout && closes.Sub(now) <= lastCall
}

// Renew changes the report of a node that has lost its turn, so that its next turn in this window asks for new backups.
// What it waits for, such as a job, may write meanwhile. Renew returns the time after which to call it again, or 0.
//
// It does nothing while the backups still run, or slow ones would never count. Nor does it once the reboot is a week
// late, since they may take longer than the gaps between the jobs.
func (b DepartureBackups) Renew(report *v1.RebootReport, closes, now time.Time) (again time.Duration) {
	departure := rebootDeparture(*report, closes)
	if !b.AreAttempted(departure) || len(b.series) == 0 || now.Sub(report.RequiredSince) >= backupTimeout {
		return 0
	}
	if !report.Since.IsZero() && now.Sub(report.Since).Abs() < renewalPause {
		return renewalPause - now.Sub(report.Since).Abs()
	}
	report.Since = now.UTC()
	return 0
}
