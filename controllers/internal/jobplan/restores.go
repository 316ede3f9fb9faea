package jobplan

import (
	"cmp"
	"fmt"
	"slices"
	"strings"

	v1 "warren.io/warren/apis/v1"
	"warren.io/warren/runtime/control"
	"warren.io/warren/runtime/policy"
)

// RestoresOf returns the last restores of a volume, and its last failover.
func RestoresOf(v *v1.Volume) []v1.VolumeRestore {
	all := []v1.VolumeRestore{v.Status.Replaced, v.Status.Restored, policy.FailoverAsRestore(v)}
	return slices.DeleteFunc(all, func(r v1.VolumeRestore) bool { return r.ID == "" })
}

// VolumesOf returns the volumes that a job may change: its own, and those of the services that it depends on. The
// contract of tx has to read Volume and Service.
func VolumesOf(tx *control.Tx, j *v1.Job) []*v1.Volume {
	templates, services := []*v1.TaskTemplate{&j.Spec.TaskTemplate}, map[string]bool{}
	for _, on := range v1.OnServices(j.Spec.DependsOn) {
		if svc, ok := control.Get[v1.Service](tx, on.Service); ok {
			templates, services[on.Service] = append(templates, &svc.Spec.TaskTemplate), true
		}
	}
	if len(services) == 0 && len(j.Spec.Volumes()) == 0 {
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
	undoes := func(v *v1.Volume, r v1.VolumeRestore) bool {
		switch {
		case slices.Contains(j.Status.Restores, r.ID):
			return false
		case r == policy.FailoverAsRestore(v) && j.Status.CompletionTime.After(v.Status.Standby.Failover.Time):
			return false // a leader of 0.2.6 has not noted that the job has seen it
		case r.Rollback:
			return slices.Contains(strings.Split(r.Jobs, ","), j.Metadata.Name)
		}
		return r.DataTime.Before(j.Status.CompletionTime)
	}
	for _, v := range VolumesOf(tx, j) {
		if slices.ContainsFunc(RestoresOf(v), func(r v1.VolumeRestore) bool { return undoes(v, r) }) {
			return v.Metadata.Name
		}
	}
	return ""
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
