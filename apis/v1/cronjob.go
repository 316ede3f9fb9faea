package v1

import (
	"cmp"
	"fmt"
	"slices"
	"strings"
	"time"

	"warren.io/warren/apis/meta"
)

// CronJob starts Jobs on a schedule.
type CronJob = meta.Resource[CronJobSpec, CronJobStatus]

// CronJobSpec says which job runs when.
type CronJobSpec struct {
	// Schedule is a crontab line of minute, hour, day of the month, month and day of the week, such as "30 2 * * 1-5". It may also be @hourly,
	// @daily, @weekly, @monthly, @yearly, or an interval such as "@every 90s".
	Schedule string `json:"schedule" project:"confined"`
	// TimeZone is the time zone of the schedule, such as Europe/Berlin. Default UTC.
	TimeZone string `json:"timeZone,omitempty" project:"confined"`
	// Node binds the runs to one node, which starts them itself, even while it is disconnected. Default: the leader starts them, on any node.
	Node string `json:"node,omitempty" project:"confined"`
	// ConcurrencyPolicy is what happens if the previous job is still running: Allow starts another, up to 10; Forbid skips the run; Replace
	// deletes the previous job. Default Allow.
	ConcurrencyPolicy ConcurrencyPolicy `json:"concurrencyPolicy,omitempty" project:"confined"`
	// Suspend stops the creation of new jobs. Running jobs continue.
	Suspend bool `json:"suspend,omitempty" project:"confined"`
	// StartingDeadlineSeconds is how late a run may still start, for example after a power cut. Default: the latest missed run always starts.
	StartingDeadlineSeconds *int64 `json:"startingDeadlineSeconds,omitempty" project:"confined"`
	// SuccessfulJobsHistoryLimit is the number of successful jobs that are kept. Default 3.
	SuccessfulJobsHistoryLimit *int `json:"successfulJobsHistoryLimit,omitempty" project:"confined"`
	// FailedJobsHistoryLimit is the number of failed jobs that are kept. Default 1.
	FailedJobsHistoryLimit *int `json:"failedJobsHistoryLimit,omitempty" project:"confined"`
	// JobTemplate is the spec of the jobs.
	JobTemplate JobSpec `json:"jobTemplate" project:"confined"`
}

// ConcurrencyPolicy says what happens when a run is due and the previous one has not finished.
type ConcurrencyPolicy string

// The values of ConcurrencyPolicy.
const (
	ConcurrencyAllow   ConcurrencyPolicy = "Allow"
	ConcurrencyForbid  ConcurrencyPolicy = "Forbid"
	ConcurrencyReplace ConcurrencyPolicy = "Replace"
)

// CronJobStatus is written by the leader, and Report by the node to which the CronJob is bound.
type CronJobStatus struct {
	// ObservedGeneration is the generation of the spec that this status is about.
	ObservedGeneration int64 `json:"observedGeneration,omitempty"`
	RunRecord
	// Active are the jobs that have not finished.
	Active []string `json:"active,omitempty"`
	// Recovered is when the cluster was restored from a backup, until the leader has recorded that.
	Recovered time.Time `json:"recovered,omitzero"`
	// Binding names the node that decides the runs now. Without one the leader does.
	Binding CronBinding `json:"binding,omitzero"`
	// Report is what that node has done.
	Report CronReport `json:"report,omitzero"`
	// Conditions: Ready is False while runs cannot be started, or the node lacks something that they need. It is Unknown while the node is
	// unreachable.
	Conditions meta.Conditions `json:"conditions,omitempty"`
}

// Limits of a CronJob.
const (
	// MaxActiveRuns is the number of jobs of a CronJob that run at the same time.
	MaxActiveRuns = 10
	// MaxRunTasks is the number of tasks of a job that a node starts by itself.
	MaxRunTasks = 50

	maxCronJobName      = 41 // its jobs have 11 characters more
	maxJobHistory       = 100
	minStartingDeadline = 5
	maxStartingDeadline = 366 * 24 * 60 * 60
)

// RunName returns the name of the job for a scheduled time.
func RunName(cronJob string, scheduled time.Time) string {
	return fmt.Sprintf("%s-%d", cronJob, scheduled.Unix())
}

// Kind implements meta.Spec.
func (*CronJobSpec) Kind() string { return "CronJob" }

// Default implements meta.Spec.
func (s *CronJobSpec) Default() {
	s.ConcurrencyPolicy = cmp.Or(s.ConcurrencyPolicy, ConcurrencyAllow)
	s.SuccessfulJobsHistoryLimit = cmp.Or(s.SuccessfulJobsHistoryLimit, new(3))
	s.FailedJobsHistoryLimit = cmp.Or(s.FailedJobsHistoryLimit, new(1))
	s.JobTemplate.Default()
}

// CheckName implements meta.NameChecker.
func (*CronJobSpec) CheckName(name string) string {
	if len(name) > maxCronJobName || strings.Contains(name, ".") {
		return fmt.Sprintf("must have at most %d characters and no dot, since the names of its jobs and tasks begin with it", maxCronJobName)
	}
	return ""
}

// Validate implements meta.Spec.
func (s *CronJobSpec) Validate(p *meta.Problems, at string) {
	if _, err := ParseSchedule(s.Schedule, ""); err != nil {
		p.Add(at+".schedule", "%v", err)
	}
	if _, err := loadZone(s.TimeZone); err != nil {
		p.Add(at+".timeZone", "%v", err)
	}
	policies := []string{string(ConcurrencyAllow), string(ConcurrencyForbid), string(ConcurrencyReplace)}
	if !slices.Contains(policies, string(s.ConcurrencyPolicy)) {
		p.Add(at+".concurrencyPolicy", "%s", notAllowed(string(s.ConcurrencyPolicy), policies))
	}
	if d := s.StartingDeadlineSeconds; d != nil && (*d < minStartingDeadline || *d > maxStartingDeadline) {
		p.Add(at+".startingDeadlineSeconds", "%d is out of range; %d to %d are allowed", *d, minStartingDeadline, maxStartingDeadline)
	}
	checkHistory := func(field string, n *int) {
		if n != nil && (*n < 0 || *n > maxJobHistory) {
			p.Add(at+field, "%d is out of range; 0 to %d are allowed", *n, maxJobHistory)
		}
	}
	checkHistory(".successfulJobsHistoryLimit", s.SuccessfulJobsHistoryLimit)
	checkHistory(".failedJobsHistoryLimit", s.FailedJobsHistoryLimit)
	s.JobTemplate.Validate(p, at+".jobTemplate")
	if s.JobTemplate.Debug != nil {
		p.Add(at+".jobTemplate.debug", "is not supported in a CronJob; use warrenctl debug")
	}
	if s.Node != "" {
		s.validateBound(p, at)
	}
}

func (s *CronJobSpec) validateBound(p *meta.Problems, at string) {
	j := &s.JobTemplate
	if why := meta.CheckName(s.Node); why != "" {
		p.Add(at+".node", "%s", why)
	}
	if !j.Placement.Equal(Placement{}) {
		p.Add(at+".jobTemplate.placement", "has no effect, since node says where the jobs run; leave out one of them")
	}
	if n := *cmp.Or(j.Completions, j.Parallelism, new(1)) + min(*cmp.Or(j.BackoffLimit, new(0)), 1e9); n > MaxRunTasks {
		p.Add(at+".jobTemplate", "completions and backoffLimit allow %d tasks; with node at most %d are allowed", n, MaxRunTasks)
	}
}

// CheckMetadata implements meta.MetadataChecker.
func (*CronJobSpec) CheckMetadata(p *meta.Problems, m *meta.Metadata) { checkPullPolicies(p, m) }

// References implements meta.Referrer.
func (s *CronJobSpec) References() []meta.Key { return s.JobTemplate.References() }

// FieldHints implements meta.FieldHinter.
func (*CronJobSpec) FieldHints() map[string]string {
	return map[string]string{"nodeName": "node", "template": "jobTemplate", "image": "jobTemplate.image", "command": "jobTemplate.command"}
}

// NextRun returns the next scheduled time after now in the zone of a CronJob, or the zero time if it is suspended.
func NextRun(c *CronJob, now time.Time) time.Time {
	s, err := ParseSchedule(c.Spec.Schedule, c.Spec.TimeZone)
	if err != nil || c.Spec.Suspend {
		return time.Time{}
	}
	if c.Status.Cursor.After(now) { // the clock was set back
		now = c.Status.Cursor
	}
	return s.Next(now).In(s.Zone())
}

func cronJobIndex(o meta.Object) (out []meta.IndexEntry) {
	c := o.(*CronJob)
	out = projectIndex(&c.Metadata, c.Status.Binding.Awaited != "")
	if node := c.Status.Binding.Node; node != "" {
		out = append(out, meta.IndexEntry{Index: ByNode, Value: node})
	}
	keys := append(c.Spec.References(), dependencyKeys(c.Spec.JobTemplate.DependsOn)...)
	for _, s := range c.Status.Binding.Sources {
		if !slices.Contains(keys, s.Key()) {
			keys = append(keys, s.Key())
		}
	}
	for _, key := range keys {
		out = append(out, meta.IndexEntry{Index: BySource, Value: key.String()})
	}
	return out
}

var cronJobColumns = []meta.Column{
	column("SCHEDULE", func(c *CronJob, _ time.Time) string { return c.Spec.Schedule }),
	column("TIMEZONE", func(c *CronJob, _ time.Time) string { return cmp.Or(c.Spec.TimeZone, "UTC") }),
	column("SUSPEND", func(c *CronJob, _ time.Time) string { return fmt.Sprint(c.Spec.Suspend) }),
	column("ACTIVE", func(c *CronJob, _ time.Time) string { return fmt.Sprint(len(c.Status.Active)) }),
	column("LAST", func(c *CronJob, now time.Time) string { return Age(c.Status.LastScheduleTime, now) }),
	column("NEXT", func(c *CronJob, now time.Time) string {
		if next := NextRun(c, now); !next.IsZero() {
			return "in " + Age(now, next)
		}
		return "-"
	}),
	column("STATUS", func(c *CronJob, _ time.Time) string {
		return cmp.Or(c.Status.Conditions.Find(ConditionReady).Reason, "New")
	}),
	column("AGE", func(c *CronJob, now time.Time) string { return Age(c.Metadata.Created, now) }),
	wideColumn("NODE", func(c *CronJob, _ time.Time) string { return cmp.Or(c.Spec.Node, "-") }),
	wideColumn("MISSED", func(c *CronJob, _ time.Time) string { return fmt.Sprint(c.Status.MissedTotal) }),
	wideColumn("IMAGE", func(c *CronJob, _ time.Time) string { return c.Spec.JobTemplate.Image }),
}

// CronJobKind describes the kind CronJob.
var CronJobKind = meta.Define[CronJobSpec, CronJobStatus](meta.Kind{Short: []string{"cj"}, Columns: cronJobColumns, UserWrites: true, Index: cronJobIndex,
	CheckPermissions: templatePermit})
