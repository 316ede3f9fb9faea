package v1

import (
	"cmp"
	"fmt"
	"slices"
	"strings"
	"time"

	"warren.io/warren/apis/meta"
)

// Job runs tasks until a given number of them have succeeded.
type Job = meta.Resource[JobSpec, JobStatus]

// JobSpec says what a job runs, and when it has succeeded or failed. The template, networks and completions cannot be changed,
// unless the job has failed.
type JobSpec struct {
	TaskTemplate
	// Completions is the number of tasks that must succeed. Default: no task is started after the first success, and the job is complete when all
	// its tasks have ended.
	Completions *int `json:"completions,omitempty" project:"confined"`
	// Parallelism is the number of tasks that run at the same time. Default 1.
	Parallelism *int `json:"parallelism,omitempty" project:"confined"`
	// BackoffLimit is the number of retries after which the job fails. Default 6.
	BackoffLimit *int `json:"backoffLimit,omitempty" project:"confined"`
	// ActiveDeadlineSeconds limits how long the job may run, counted from its start. When the time is up, the tasks are stopped and the job fails.
	// Default: no limit.
	ActiveDeadlineSeconds int64 `json:"activeDeadlineSeconds,omitempty" project:"confined"`
	// TTLSecondsAfterFinished is how long a finished job is kept. Default: until it is deleted. If the job belongs to a set, only its tasks
	// are deleted, so that the set does not run it again.
	TTLSecondsAfterFinished *int64 `json:"ttlSecondsAfterFinished,omitempty" project:"confined"`
	// Suspend stops the tasks of the job and starts no new ones.
	Suspend bool `json:"suspend,omitempty" project:"confined"`
	// Placement restricts the nodes on which the tasks run. Default: any node.
	Placement Placement `json:"placement,omitzero" project:"confined"`
	// Priority is like that of a service. A change applies to the tasks that are created after it. Default 0.
	Priority int `json:"priority,omitempty"`
	// Eviction is like that of a service. A change applies to the tasks that are created after it. Default Auto.
	Eviction EvictionPolicy `json:"eviction,omitempty"`
	// NodeLoss configures what happens to a task whose node is down. Default: it counts as failed after 5m, unless it can run on no other node.
	NodeLoss *NodeLoss `json:"nodeLoss,omitempty" project:"confined"`
	// Networks are the networks that the tasks join. Default: the network named default.
	Networks []string `json:"networks,omitempty"`
	// Egress is like that of a service. A change applies at once. Default: no limit.
	Egress *Egress `json:"egress,omitempty" project:"confined"`
	// DependsOn lists services that must be up, and jobs that must have completed, before a task starts.
	DependsOn []Dependency `json:"dependsOn,omitempty" project:"confined"`
	// Debug makes the job look into a task or a node.
	Debug *DebugTarget `json:"debug,omitempty"`
}

// JobStatus is written by the job controller.
type JobStatus struct {
	// ObservedGeneration is the generation of the spec that this status is about.
	ObservedGeneration int64 `json:"observedGeneration,omitempty"`
	// Active is the number of tasks that have not ended, Succeeded that of those that have succeeded, and Failed that of failed attempts.
	Active    int `json:"active"`
	Succeeded int `json:"succeeded"`
	Failed    int `json:"failed"`
	// Count is the number in the name of the newest task. Uncounted are the numbers of the tasks whose result is not counted yet.
	Count     int   `json:"count,omitempty"`
	Uncounted []int `json:"uncounted,omitempty"`
	// Failures is the number of tasks that have failed in a row, RetryAt when the next one may be created.
	Failures int       `json:"failures,omitempty"`
	RetryAt  time.Time `json:"retryAt,omitzero"`
	// ImageDigest is what the image meant for the first task that started; later tasks get the same. Platforms are those of the image.
	ImageDigest string   `json:"imageDigest,omitempty"`
	Platforms   []string `json:"platforms,omitempty"`
	// Held is set by a recovery of the cluster: the job may have got further after the backup, so it creates no more tasks.
	Held bool `json:"held,omitempty"`
	// FailedRun identifies what a failed job has run. The job starts over when that is corrected, or a retry is
	// requested.
	FailedRun string `json:"failedRun,omitempty"`
	// Restores are the IDs of the restores of its volumes that the job has taken into account. Since 0.2.7.
	Restores []string `json:"restores,omitempty"`
	// UndoneIn is a volume that has got data from before the job. The job runs again when a service needs it. Since 0.2.7.
	UndoneIn string `json:"undoneIn,omitempty"`
	// StartTime is when the job began or was last resumed, CompletionTime when it succeeded.
	StartTime      time.Time `json:"startTime,omitzero"`
	CompletionTime time.Time `json:"completionTime,omitzero"`
	// Conditions: Complete or "Failed" is True when the job has finished, FailureTarget while the tasks of a failing job stop, Suspended while it
	// is suspended, and Blocked while it cannot create or start a task.
	Conditions meta.Conditions `json:"conditions,omitempty"`
}

// Conditions of a Job.
const (
	ConditionComplete      = "Complete"
	ConditionFailed        = "Failed"
	ConditionFailureTarget = "FailureTarget"
	ConditionJobSuspended  = "Suspended"
	ConditionJobBlocked    = "Blocked"
)

// Reasons for which a job fails.
const (
	ReasonBackoffLimitExceeded = "BackoffLimitExceeded"
	ReasonJobDeadlineExceeded  = "DeadlineExceeded"
)

// TopicJob is the topic of notifications about a job that has failed, or the latest job of a CronJob.
const TopicJob Topic = "Job"

// Limits of a job.
const (
	MaxJobName        = 52 // leaves room for the number in the names of tasks
	MaxCompletions    = 100000
	MaxJobParallelism = 1000
	maxJobSeconds     = 100 * 365 * 24 * 3600 // fits a time.Duration
)

// DefaultJobNodeLoss is how long a job waits for a node that is down. It is longer than for a service, since a node that is only cut off
// finishes its task.
const DefaultJobNodeLoss = 5 * time.Minute

// AnnotationJobResume on a Job ends status.held.
const AnnotationJobResume = "jobs.warren.io/resume"

// AnnotationJobRetry on a failed Job runs it again whenever its value changes. Like AnnotationRestartedAt it is a
// request, which applying a file neither repeats nor withdraws.
const AnnotationJobRetry = "warren.io/retry"

// JobRun returns what status.failedRun of a job would be if it failed now.
func JobRun(j *Job) string {
	rest := fmt.Sprintln(j.Spec.Networks, j.Spec.Wanted(), j.Metadata.Annotations[AnnotationJobRetry])
	return TemplateHash(&Service{Spec: ServiceSpec{TaskTemplate: j.Spec.TaskTemplate}}, rest)
}

// Finished implements meta.Finisher.
func (s *JobStatus) Finished() bool {
	return s.Conditions.Find(ConditionComplete).Status == meta.True || s.Conditions.Find(ConditionFailed).Status == meta.True
}

// JobResult returns the condition Complete or Failed of a finished job, and a zero Condition for others, including
// a failed one that is about to start over.
func JobResult(j *Job) meta.Condition {
	if j.Status.FailedRun != "" && j.Status.FailedRun != JobRun(j) {
		return meta.Condition{}
	}
	for _, kind := range []string{ConditionFailed, ConditionComplete} {
		if c := j.Status.Conditions.Find(kind); c.Status == meta.True {
			return c
		}
	}
	return meta.Condition{}
}

// JobFinishedAt returns when a job has finished, or the zero time.
func JobFinishedAt(j *Job) time.Time { return JobResult(j).TransitionTime }

// JobSummary returns the state of a job in one word.
func JobSummary(j *Job) string {
	for _, kind := range []string{ConditionFailed, ConditionComplete, ConditionFailureTarget, ConditionJobSuspended, ConditionJobBlocked} {
		if j.Status.Conditions.Find(kind).Status == meta.True {
			return kind
		}
	}
	switch {
	case j.Status.Active > 0:
		return "Running"
	case j.Status.Failures > 0:
		return "BackOff"
	}
	return "Pending"
}

// Wanted returns how many tasks have to succeed.
func (s *JobSpec) Wanted() int {
	if s.Completions == nil {
		return 1
	}
	return *s.Completions
}

// Kind implements meta.Spec.
func (*JobSpec) Kind() string { return "Job" }

// CheckName implements meta.NameChecker.
func (*JobSpec) CheckName(name string) string {
	switch {
	case len(name) > MaxJobName:
		return fmt.Sprintf("is %d characters long; a job's name has at most %d", len(name), MaxJobName)
	case strings.Contains(name, "."):
		return fmt.Sprintf("%q contains a '.'; a job's name is letters, digits and '-'", name)
	}
	return ""
}

// CheckMetadata implements meta.MetadataChecker.
func (s *JobSpec) CheckMetadata(p *meta.Problems, m *meta.Metadata) {
	checkPullPolicies(p, m)
	s.checkDebugMetadata(p, m)
}

// Default implements meta.Spec. The delays between retries are those of Kubernetes.
func (s *JobSpec) Default() {
	r := &s.Restart
	r.Policy = cmp.Or(r.Policy, RestartNever)
	if r.Delay == nil {
		r.Delay = duration(min(10*time.Second, time.Duration(*cmp.Or(r.MaxDelay, duration(time.Hour)))))
	}
	r.MaxDelay = cmp.Or(r.MaxDelay, duration(max(6*time.Minute, time.Duration(*r.Delay))))
	s.TaskTemplate.Default()
	s.Egress.setDefaults()
	defaultDependencies(s.DependsOn)
	parallelism, backoffLimit := 1, 6
	s.Parallelism, s.BackoffLimit = cmp.Or(s.Parallelism, &parallelism), cmp.Or(s.BackoffLimit, &backoffLimit)
	if s.NodeLoss != nil && s.NodeLoss.Action == "" {
		s.NodeLoss.Action = Reschedule
	}
}

// Validate implements meta.Spec.
func (s *JobSpec) Validate(p *meta.Problems, at string) {
	s.TaskTemplate.Validate(p, at)
	refuseWritable(p, at, s.Mounts)
	checkRange(p, at+".completions", s.Completions, MaxCompletions)
	checkRange(p, at+".parallelism", s.Parallelism, MaxJobParallelism)
	checkRange(p, at+".backoffLimit", s.BackoffLimit, 1<<31-1)
	checkRange(p, at+".activeDeadlineSeconds", &s.ActiveDeadlineSeconds, maxJobSeconds)
	checkRange(p, at+".ttlSecondsAfterFinished", s.TTLSecondsAfterFinished, maxJobSeconds)
	if s.Restart.Policy == RestartAlways {
		p.Add(at+".restart.policy", "Always would never let the job finish; use Never or OnFailure")
	}
	if s.Restart.MaxAttempts != 0 {
		p.Add(at+".restart.maxAttempts", "has no effect in a job; use backoffLimit")
	}
	if s.HostnameOrdinal {
		p.Add(at+".hostnameOrdinal", "has no effect in a job, whose tasks are not replicas; leave it out")
	}
	if s.NetworkOf != "" {
		p.Add(at+".networkOf", "is not supported in a job; reach service %s by its name", s.NetworkOf)
	}
	if s.NetworkOf == "" && s.NamespaceOwner() != "" {
		p.Add(at+"."+s.ownerField(), "is not supported in a job; make it a service")
	}
	if len(s.LAN) > 0 {
		p.Add(at+".lan", "is not supported in a job, whose runs may overlap; make it a service")
	}
	if s.APISocket {
		p.Add(at+".apiSocket", "is not supported in a job; make it a service")
	}
	if s.DockerSocket != "" {
		p.Add(at+".dockerSocket", "is not supported in a job; make it a service")
	}
	s.checkDependencies(p, at+".dependsOn")
	s.checkDebug(p, at)
	// These fields mean the same as in a service.
	like := ServiceSpec{TaskTemplate: s.TaskTemplate, Placement: s.Placement, NodeLoss: s.NodeLoss, Networks: s.Networks}
	like.NetworkOf, like.Egress = "", s.Egress
	like.checkPlacement(p, at+".placement")
	checkPriority(p, at+".priority", s.Priority)
	checkEviction(p, at+".eviction", s.Eviction)
	like.checkLoss(p, at+".nodeLoss")
	checkNames(p, at+".networks", s.Networks)
	like.checkHostNetwork(p, at)
	like.checkNamespace(p, at)
	like.checkEgress(p, at+".egress")
}

func checkRange[N int | int64](p *meta.Problems, at string, n *N, most N) {
	if n != nil && (*n < 0 || *n > most) {
		p.Add(at, "%d is out of range; 0 to %d are allowed", *n, most)
	}
}

// References implements meta.Referrer.
func (s *JobSpec) References() []meta.Key {
	all, _ := s.Sources()
	return append(all, s.volumeKeys()...)
}

// Bounds implements meta.Bounded.
func (*JobSpec) Bounds() map[string]map[string]any {
	return map[string]map[string]any{
		"completions": {"minimum": 0, "maximum": MaxCompletions}, "parallelism": {"minimum": 0, "maximum": MaxJobParallelism},
		"backoffLimit": {"minimum": 0}, "activeDeadlineSeconds": {"minimum": 0}, "ttlSecondsAfterFinished": {"minimum": 0},
	}
}

// FieldHints implements meta.FieldHinter.
func (*JobSpec) FieldHints() map[string]string {
	all := containerHints()
	all["restartPolicy"], all["nodeSelector"], all["replicas"] = "restart.policy", "placement.constraints", "parallelism"
	all["template"] = "its fields belong directly in the spec of the job"
	all["containers"] = "the fields of the first container belong directly in the spec of the job; others are sidecars"
	return all
}

// jobMutable are the fields that do not change what a job does.
var jobMutable = []string{"parallelism", "backoffLimit", "activeDeadlineSeconds", "ttlSecondsAfterFinished", "suspend", "placement", "nodeLoss",
	"dependsOn", "priority", "eviction", "egress", "internal"}

// jobFixed refuses a change of what a job runs. It would either be ignored or run the job again, and both would surprise somebody.
// A job that has failed may be corrected.
func jobFixed(old, new meta.Object, p *meta.Problems) {
	if old.(*Job).Status.FailedRun != "" {
		return
	}
	for _, path := range meta.Diff(old, new) {
		rest, inSpec := strings.CutPrefix(path, "spec.")
		if field, _, _ := strings.Cut(rest, "."); inSpec && !slices.Contains(jobMutable, field) {
			p.Add(path, "cannot be changed, since a job runs only once; to run it again with the change, give the job a new name in its file, "+
				"or first: warrenctl delete job %s", old.Key().Name)
			return
		}
	}
}

// ByCronJob is the index of jobs by their CronJobLabel.
const ByCronJob = "cronjob"

func jobIndex(o meta.Object) (out []meta.IndexEntry) {
	j := o.(*Job)
	out = projectIndex(&j.Metadata, j.Status.Conditions.Find(ConditionJobBlocked).Status == meta.True)
	for _, key := range append(j.Spec.References(), dependencyKeys(j.Spec.DependsOn)...) {
		out = append(out, meta.IndexEntry{Index: BySource, Value: key.String()})
	}
	if name := j.Metadata.Labels[CronJobLabel]; name != "" {
		out = append(out, meta.IndexEntry{Index: ByCronJob, Value: name})
	}
	return out
}

var jobColumns = []meta.Column{
	column("STATUS", func(j *Job, _ time.Time) string { return JobSummary(j) }),
	column("COMPLETIONS", func(j *Job, _ time.Time) string { return fmt.Sprintf("%d/%d", j.Status.Succeeded, j.Spec.Wanted()) }),
	column("FAILED", func(j *Job, _ time.Time) string { return fmt.Sprint(j.Status.Failed) }),
	column("DURATION", func(j *Job, now time.Time) string { return Age(j.Status.StartTime, cmp.Or(JobFinishedAt(j), now)) }),
	column("AGE", func(j *Job, now time.Time) string { return Age(j.Metadata.Created, now) }),
	wideColumn("IMAGE", func(j *Job, _ time.Time) string { return j.Spec.Image }),
	wideColumn("MESSAGE", func(j *Job, _ time.Time) string {
		return cmp.Or(JobResult(j).Message, j.Status.Conditions.Find(ConditionJobBlocked).Message)
	}),
}

// JobKind describes the kind Job.
var JobKind = meta.Define[JobSpec, JobStatus](meta.Kind{Columns: jobColumns, UserWrites: true, Index: jobIndex, CheckImmutable: jobFixed,
	CheckPermissions: templatePermit})
