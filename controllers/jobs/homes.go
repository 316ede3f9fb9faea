package jobs

import (
	"cmp"
	"slices"

	"warren.io/warren/apis/meta"
	v1 "warren.io/warren/apis/v1"
	"warren.io/warren/controllers/internal/jobplan"
	"warren.io/warren/controllers/internal/placement"
	"warren.io/warren/runtime/control"
)

// homeOf returns the node that has the data at the host paths of a job's task, or "" if they tie it to none. Tasks that
// have not run have no bearing on it, so replacing one does not change the result.
func homeOf(tx *control.Tx, j *v1.Job, t *v1.Task) string {
	paths := t.Spec.DataPaths()
	if len(paths) == 0 || runsInParallel(j) || followsVolume(tx, t) {
		return ""
	}
	last := nodeOfLastWriter(tx, j, paths)
	rules := j.Spec.Placement.ParseConstraints()
	isServiceData := func(data v1.HostData) bool { return slices.Contains(paths, data.Path) && isInUse(tx, data) }
	var available, unavailable, own string
	for _, n := range control.List[v1.Node](tx) {
		if rules.FirstUnmet(n) != "" || !placement.FitsPlatform(t, n) || v1.LacksDevice(n, t, nil) != nil {
			continue
		}
		name := n.Metadata.Name
		switch hasService := slices.ContainsFunc(n.Status.HostData, isServiceData); {
		case hasService && name == last:
			return name
		case hasService && isSchedulable(n):
			available = cmp.Or(available, name)
		case hasService:
			unavailable = cmp.Or(unavailable, name)
		case name == last:
			own = name
		}
	}
	return cmp.Or(available, unavailable, own)
}

func runsInParallel(j *v1.Job) bool {
	runsOnce := j.Spec.Completions != nil && *j.Spec.Completions == 1
	return !runsOnce && *j.Spec.Parallelism > 1
}

// followsVolume reports whether a volume already ties a task to a node.
func followsVolume(tx *control.Tx, t *v1.Task) bool {
	return slices.ContainsFunc(meta.SortedKeys(t.Spec.Volumes()), func(name string) bool {
		v, ok := control.Get[v1.Volume](tx, name)
		return ok && !v.Spec.Remote() && cmp.Or(v.Status.Node, v.Spec.Node) != ""
	})
}

func isSchedulable(n *v1.Node) bool {
	return n.Status.State == v1.NodeReady && !n.Spec.Unschedulable && !v1.DiskFaultOf(n).PreventsTasks()
}

// isInUse reports whether the service of a record still has that path and slot. The first slot always counts, since a
// service is often scaled to 0 so that a job can work on its files.
func isInUse(tx *control.Tx, data v1.HostData) bool {
	svc, ok := control.Get[v1.Service](tx, data.Service)
	if !ok || !slices.Contains(svc.Spec.DataPaths(), data.Path) {
		return false
	}
	return svc.Spec.Replicas == nil || data.Slot <= max(*svc.Spec.Replicas, 1)
}

// nodeOfLastWriter returns where a job, or any run of its CronJob, has last run with one of the paths, or "".
func nodeOfLastWriter(tx *control.Tx, j *v1.Job, paths []string) string {
	runs := []*v1.Job{j}
	if name := j.Metadata.Labels[v1.CronJobLabel]; name != "" {
		runs = control.Where[v1.Job](tx, v1.ByCronJob, name)
	}
	isWanted := func(path string) bool { return slices.Contains(paths, path) }
	last := &v1.Task{}
	for _, run := range runs {
		for _, t := range control.Where[v1.Task](tx, v1.ByService, v1.JobService(run.Metadata.Name)) {
			hasRun := !t.Status.StartedAt.IsZero() || t.Status.Phase == v1.TaskComplete
			hasWritten := hasRun && slices.ContainsFunc(t.Spec.DataPaths(), isWanted)
			if hasWritten && jobplan.Owns(run, t) && t.Metadata.UID > last.Metadata.UID {
				last = t
			}
		}
	}
	return last.Spec.Node
}

// writerChanged returns all jobs if a service may have begun or ceased to write a host path.
func writerChanged(old, new *v1.Service) []string {
	isUpdate := old != nil && new != nil
	if isUpdate && old.Metadata.Generation == new.Metadata.Generation {
		return nil
	}
	writes := func(s *v1.Service) bool { return s != nil && len(s.Spec.DataPaths()) > 0 }
	if writes(old) || writes(new) {
		return control.All
	}
	return nil
}

// activeWriters returns the unfinished runs of a CronJob that writes a host path. Their home follows its other runs.
func activeWriters(_, new *v1.CronJob) []string {
	if new != nil && len(new.Spec.JobTemplate.DataPaths()) > 0 {
		return new.Status.Active
	}
	return nil
}
