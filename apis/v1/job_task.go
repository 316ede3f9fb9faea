package v1

import (
	"cmp"
	"fmt"
	"maps"
	"slices"
	"strings"

	"warren.io/warren/apis/meta"
)

// Labels of jobs and their tasks.
const (
	JobLabel     = "warren.io/job"     // on a task: the name of its job
	CronJobLabel = "warren.io/cronjob" // on a job and its tasks: the name of the CronJob that it was made from
)

// JobFinalizer keeps a task until its result is counted, and a job while it has such tasks.
const JobFinalizer = "jobs"

// Values of spec.stop of a task, besides the reasons for which a job fails.
const (
	StopSuspended = "Suspended"
	StopSurplus   = "Surplus" // parallelism was lowered, or the job needs no more completions
	StopDrained   = "Drained"
	StopDiskFault = "DiskFault"  // its node cannot start it
	StopDisplaced = "VolumeBusy" // one of its volumes is moved or restored, or a service needs it back
)

const jobSuffix = ".job"

// JobService returns what the tasks of a job have in spec.service. No service has such a name, so that nothing takes them for those of one.
func JobService(job string) string { return job + jobSuffix }

// JobOfService is the inverse of JobService. It reports false for the name of a service.
func JobOfService(service string) (job string, ok bool) { return strings.CutSuffix(service, jobSuffix) }

// WorkloadOf returns the service or job of a task.
func WorkloadOf(t *Task) meta.Key {
	if t.Spec.Job != "" {
		return meta.Key{Kind: "Job", Name: t.Spec.Job}
	}
	return meta.Key{Kind: "Service", Name: t.Spec.Service}
}

// JobTaskName returns the name of a job's task, like backup.3. Those of services end in a dash and a number.
func JobTaskName(job string, number int) string { return fmt.Sprintf("%s.%d", job, number) }

// NewJobTask returns a task of a job, still without the Secrets, Configs and file servers that its template names.
func NewJobTask(j *Job, number int) *Task {
	name := j.Metadata.Name
	t := meta.New[Task](JobTaskName(name, number))
	t.Metadata.Owner, t.Metadata.Finalizers = meta.OwnerOf(j), []string{JobFinalizer}
	t.Metadata.Labels = map[string]string{}
	maps.Copy(t.Metadata.Labels, j.Spec.Labels)
	if len(t.Metadata.Labels) < meta.MaxLabels {
		t.Metadata.Labels[JobLabel] = name
	}
	if cronJob := j.Metadata.Labels[CronJobLabel]; cronJob != "" && len(t.Metadata.Labels) < meta.MaxLabels {
		t.Metadata.Labels[CronJobLabel] = cronJob
	}
	copyTaskAnnotations(&t.Metadata, &j.Metadata)
	t.Spec = TaskSpec{Service: JobService(name), Job: name, Slot: number, TaskTemplate: *meta.CloneOf(&j.Spec.TaskTemplate),
		Networks: slices.Clone(j.Spec.Networks), ImageDigest: cmp.Or(ImageDigest(j.Spec.Image), j.Status.ImageDigest), Platforms: j.Status.Platforms}
	t.Spec.DependsOn, t.Spec.Priority = OnServices(j.Spec.DependsOn), j.Spec.Priority
	t.Spec.Eviction = j.Spec.Eviction
	if j.Spec.Egress != nil {
		t.Spec.Egress = meta.CloneOf(j.Spec.Egress)
	}
	if target := j.Spec.Debug; target != nil {
		t.Spec.Debug = new(*target)
		t.Spec.OnlyNode, t.Spec.NetworkTask = target.Node, target.Task
	}
	t.Spec.TemplateHash = templateHash(&j.Spec.TaskTemplate)
	t.Spec.Hostname = cmp.Or(t.Spec.Hostname, fmt.Sprintf("%s-%d", name, number)) // many programs reject a name that ends in a numeric label
	if r := &t.Spec.Restart; r.Policy == RestartOnFailure {                       // the node retries by itself, also when it is cut off
		if r.MaxAttempts = max(0, *j.Spec.BackoffLimit-j.Status.Failed); r.MaxAttempts == 0 {
			r.Policy = RestartNever
		}
	}
	return t
}

// copyTaskAnnotations copies the annotations that say how tasks get their images and host paths.
func copyTaskAnnotations(to, from *meta.Metadata) {
	for key, value := range from.Annotations {
		if strings.HasPrefix(key, AnnotationPullPolicy) || key == AnnotationCreateHostPaths {
			to.Annotate(key, value)
		}
	}
}

// JobFromCronJob returns a job with the template of a CronJob, and without an owner.
func JobFromCronJob(c *CronJob, name string) *Job {
	j := meta.New[Job](name)
	j.Metadata.Labels = map[string]string{CronJobLabel: c.Metadata.Name}
	copyTaskAnnotations(&j.Metadata, &c.Metadata)
	j.Spec = *meta.CloneOf(&c.Spec.JobTemplate)
	if c.Spec.Node != "" {
		j.Spec.Placement.Constraints = []string{"node.name == " + c.Spec.Node}
	}
	return j
}

// HeldByNode reports whether the node of a task has accepted it, and has not reported yet that nothing of it is left.
func HeldByNode(t *Task) bool {
	return slices.ContainsFunc(t.Metadata.Finalizers, func(f string) bool { return f != WriterFinalizer && f != JobFinalizer })
}
