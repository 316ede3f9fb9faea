package why

import (
	"fmt"
	"slices"
	"strings"

	"warren.io/warren/apis/meta"
	v1 "warren.io/warren/apis/v1"
	"warren.io/warren/runtime/policy/health"
)

// maxSeries is the number of series in an answer.
const maxSeries = 10

func (s *explainer) backupTarget(t *v1.BackupTarget) {
	s.setCauseUpTo(health.Healthy, "is ready: %s", health.BackupScope(s.Input, t))
	all := health.BackupSeriesOf(s.Input, t)
	slices.SortStableFunc(all, func(a, b *v1.BackupSeries) int {
		return int(s.AssessSeries(b).Health - s.AssessSeries(a).Health)
	})
	for _, series := range all[:min(len(all), maxSeries)] {
		s.addDetail("%s: %s", series.Spec.Subject(), DescribeBackups(s.Input, series))
	}
	for _, d := range health.LocalDataOf(s.Input) {
		s.addDetail("%s", d.Describe("is in no backup"))
	}
	if len(all) > maxSeries {
		s.addCommand("warrenctl get backupseries   # all %d", len(all))
	}
	if slices.ContainsFunc(all, health.HasLostBackups) {
		s.addCommand("warrenctl backup run %s --accept-loss   # once you know who removed the backups", t.Metadata.Name)
	}
	lasting := []string{health.ReasonBackupsLost, health.ReasonOtherCluster, health.ReasonIncomplete}
	if s.assessment.Health >= health.Degraded && !slices.Contains(lasting, s.assessment.Reason) {
		s.addCommand("warrenctl backup run %s   # to try again now", t.Metadata.Name)
	}
	s.events(false)
}

func (s *explainer) backupSeries(series *v1.BackupSeries) {
	s.setCauseUpTo(health.Healthy, "has %s", DescribeBackups(s.Input, series))
	s.addCommand("warrenctl why backuptarget/%s", series.Spec.Target)
	s.events(false)
}

// addTargets says what each target has of a volume.
func (s *explainer) addTargets(v *v1.Volume) {
	for _, series := range health.BackupSeriesOf(s.Input, v) {
		s.addDetail("on backup target %s: %s", series.Spec.Target, DescribeBackups(s.Input, series))
	}
}

// DescribeBackups says what can be restored from a series, and what is wrong with it.
func DescribeBackups(v health.Input, s *v1.BackupSeries) string {
	a, found := v.AssessBackups(s), &s.Status.Found
	if v.AssessReport(s).Health != health.Healthy {
		return a.Message
	}
	var parts []string
	if found.Backups > 0 {
		parts = append(parts, fmt.Sprintf("%s in %s, the newest from %s ago",
			count(found.Backups, "backup"), v1.Size(found.Stored), v1.Age(found.Time, v.Now)))
	}
	if a.Health != health.Healthy {
		parts = append(parts, a.Message)
	} else if v.SharesFate(s) {
		parts = append(parts, "on the same disk as the data")
	}
	if health.HasLostBackups(s) {
		parts = append(parts, s.Status.Conditions.Find(health.ReasonBackupsLost).Message)
	}
	if c := s.Status.Conditions.Find(health.ReasonOtherCluster); c.Status == meta.True {
		parts = append(parts, c.Message)
	}
	if found.Foreign > 0 {
		parts = append(parts, count(found.Foreign, "foreign backup")+", never pruned")
	}
	if c := s.Status.Conditions.Find(v1.ConditionBackedUp); c.Reason == health.ReasonBucketSettings {
		parts = append(parts, c.Message)
	}
	return strings.Join(parts, "; ")
}

// DescribeLastBackup says where the newest backup of a volume was last seen, or returns "" if none is within reach.
func DescribeLastBackup(v health.Input, x *v1.Volume) string {
	place, made := v.NewestBackup(x)
	if s, at := v.NewestOnTarget(x); at.After(made) {
		place, made = "backuptarget/"+s.Spec.Target, at
	}
	if place == "" {
		return ""
	}
	return fmt.Sprintf("a backup from %s ago in %s", v1.Age(made, v.Now), place)
}
