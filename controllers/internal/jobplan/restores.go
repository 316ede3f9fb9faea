package jobplan

import (
	"cmp"
	"fmt"
	"slices"
	"strings"
	"time"

	v1 "warren.io/warren/apis/v1"
	"warren.io/warren/runtime/control"
	"warren.io/warren/runtime/policy"
)

// RestoresOf returns the last restores of a volume, and its last failover.
func RestoresOf(v *v1.Volume) []v1.VolumeRestore {
	all := []v1.VolumeRestore{v.Status.Replaced, v.Status.Restored, policy.FailoverAsRestore(v)}
	return slices.DeleteFunc(all, func(r v1.VolumeRestore) bool { return r.ID == "" })
}

// VolumesOf is MigratedVolumes for a job.
func VolumesOf(tx *control.Tx, j *v1.Job) []*v1.Volume {
	return MigratedVolumes(tx, &j.Spec.TaskTemplate, j.Spec.DependsOn)
}

// MigratedVolumes returns the volumes that a migration may change: its own, and those of the services that it depends
// on. The contract of tx has to read Volume and Service.
func MigratedVolumes(tx *control.Tx, own *v1.TaskTemplate, dependsOn []v1.Dependency) []*v1.Volume {
	templates, services := []*v1.TaskTemplate{own}, map[string]bool{}
	for _, on := range v1.OnServices(dependsOn) {
		if svc, ok := control.Get[v1.Service](tx, on.Service); ok {
			templates, services[on.Service] = append(templates, &svc.Spec.TaskTemplate), true
		}
	}
	if len(services) == 0 && len(own.Volumes()) == 0 {
		return nil
	}
	return slices.DeleteFunc(slices.Clone(control.List[v1.Volume](tx)), func(v *v1.Volume) bool {
		writes := func(t *v1.TaskTemplate) bool {
			return t.Volumes()[cmp.Or(v.Spec.SlotOf, v.Metadata.Name)] || t.Volumes()[v.Metadata.Name]
		}
		return !services[v.Metadata.Annotations[v1.AnnotationImageVolumeOf]] && !slices.ContainsFunc(templates, writes)
	})
}

// UndoneIn returns a volume that lacks the work of a job since a restore or a failover, or "". It does not wait for the job's
// controller to say so.
func UndoneIn(tx *control.Tx, j *v1.Job) string {
	if j.Status.UndoneIn != "" || v1.JobResult(j).Type != v1.ConditionComplete {
		return j.Status.UndoneIn
	}
	return Run{Job: j.Metadata.Name, Seen: j.Status.Restores, End: j.Status.CompletionTime}.UndoneIn(VolumesOf(tx, j))
}

// RestoreIDs returns the IDs of RestoresOf some volumes.
func RestoreIDs(volumes []*v1.Volume) (ids []string) {
	for _, v := range volumes {
		for _, r := range RestoresOf(v) {
			ids = append(ids, r.ID)
		}
	}
	return ids
}

// Run is a migration that has completed.
type Run struct {
	// Job is "" for a service, whose rollback is its own.
	Job string
	// Seen are the RestoreIDs from before it.
	Seen []string
	End  time.Time
}

// UndoneIn returns the first of some volumes that has got data from before the run, or "".
func (run Run) UndoneIn(volumes []*v1.Volume) string {
	for _, v := range volumes {
		if slices.ContainsFunc(RestoresOf(v), func(r v1.VolumeRestore) bool { return run.isUndoneBy(v, r) }) {
			return v.Metadata.Name
		}
	}
	return ""
}

func (run Run) isUndoneBy(v *v1.Volume, r v1.VolumeRestore) bool {
	switch {
	case slices.Contains(run.Seen, r.ID):
		return false
	case r == policy.FailoverAsRestore(v) && run.End.After(v.Status.Standby.Failover.Time):
		return false // a leader of the last release has not noted that the run has seen it
	case r.Rollback:
		return run.Job != "" && slices.Contains(strings.Split(r.Jobs, ","), run.Job)
	}
	return r.DataTime.Before(run.End)
}

// VolumeRestored is an input that triggers all items when a volume gets other data, which is rare.
func VolumeRestored(old, new *v1.Volume) []string {
	if old == nil || new == nil || slices.Equal(RestoresOf(old), RestoresOf(new)) {
		return nil
	}
	return control.All
}

// AwaitedMigration is AwaitedJob, but also waits for a job that a restore has undone.
func AwaitedMigration(tx *control.Tx, on v1.Dependency) string {
	j, ok := control.Get[v1.Job](tx, on.Job)
	if why := AwaitedJob(tx, on); why != "" || !ok || v1.JobResult(j).Type != v1.ConditionComplete {
		return why
	}
	if volume := UndoneIn(tx, j); volume != "" {
		return fmt.Sprintf("waits until job %s has run again, since volume %s has got older data", on.Job, volume)
	}
	return ""
}

// IsRunnable reports whether an undone job may run again for a service that awaits some jobs. It may not while another
// one has failed: the earlier version would get the data, and the restore for that would undo the job again.
func IsRunnable(tx *control.Tx, job string, awaited []string) bool {
	return slices.Contains(awaited, job) && !slices.ContainsFunc(awaited, func(name string) bool {
		other, ok := control.Get[v1.Job](tx, name)
		return name != job && ok && v1.JobResult(other).Type == v1.ConditionFailed
	})
}
