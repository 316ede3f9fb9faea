package policy

import (
	"testing"
	"time"

	"warren.io/warren/apis/meta"
	v1 "warren.io/warren/apis/v1"
)

func TestBusyLockCostsFewBackups(t *testing.T) {
	n := meta.New[v1.Node]("n")
	n.Status.RebootOrder.Boot, n.Status.Reboot.Boot = "boot", "boot"
	names := map[string]bool{}
	for wait := time.Duration(0); wait < 2*time.Hour; wait += time.Second {
		n.Status.Reboot.LockWait = meta.Duration(wait)
		names[RebootDeparture(n)] = true
	}
	if len(names) < 2 || len(names) > 16 {
		t.Errorf("7,200 waits for a lock ask for %d backups", len(names))
	}
}

func TestFailingBackupsHoldUpForAWeek(t *testing.T) {
	since := time.Date(2027, 1, 1, 3, 0, 0, 0, time.UTC)
	s := meta.New[v1.BackupSeries]("offsite-state")
	s.Spec = v1.BackupSeriesSpec{Target: "offsite", Content: v1.BackupOfState}
	s.Status.Conditions = s.Status.Conditions.With(meta.Condition{Type: v1.ConditionBackedUp, Status: meta.False}, since)
	for after, want := range map[time.Duration]bool{0: false, 6 * 24 * time.Hour: false, 7 * 24 * time.Hour: true} {
		if got := (DepartureBackups{wanted: since}).isGivenUp(s, since.Add(after)); got != want {
			t.Errorf("after %s: given up = %v, want %v", after, got, want)
		}
	}
}

func TestNightlyFailuresHoldUpForTwoWeeks(t *testing.T) {
	b := DepartureBackups{wanted: time.Date(2027, 1, 1, 12, 0, 0, 0, time.UTC)}
	for night := range 20 {
		s, off := meta.New[v1.BackupSeries]("offsite-state"), b.wanted.AddDate(0, 0, night).Add(10*time.Hour)
		s.Status.Conditions = s.Status.Conditions.With(meta.Condition{Type: v1.ConditionBackedUp, Status: meta.False}, off)
		if got := b.isGivenUp(s, off.Add(5*time.Hour)); got != (night >= 14) {
			t.Errorf("night %d: given up = %v", night, got)
		}
	}
}

func TestFrequentJobCostsFewBackups(t *testing.T) {
	required := time.Date(2027, 1, 1, 3, 0, 0, 0, time.UTC)
	for late, want := range map[time.Duration]int{0: 12, 7 * 24 * time.Hour: 0} {
		s, opens := meta.New[v1.BackupSeries]("offsite-state"), required.Add(late)
		report, closes := v1.RebootReport{Boot: "boot", RequiredSince: required}, opens.Add(time.Hour)
		renewals := 0
		for now := opens; now.Before(closes); now = now.Add(time.Minute) {
			s.Status.Request = rebootDeparture(report, closes)
			DepartureBackups{series: []*v1.BackupSeries{s}}.Renew(&report, closes, now)
			if rebootDeparture(report, closes) != s.Status.Request {
				renewals++
			}
		}
		if renewals != want {
			t.Errorf("%s late: 60 lost turns ask for %d backups, want %d", late, renewals, want)
		}
	}
}
