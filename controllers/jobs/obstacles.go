package jobs

import (
	"cmp"
	"slices"

	"warren.io/warren/apis/meta"
	v1 "warren.io/warren/apis/v1"
	"warren.io/warren/controllers/internal/jobplan"
	"warren.io/warren/controllers/internal/placement"
	"warren.io/warren/runtime/control"
	"warren.io/warren/runtime/policy"
)

// volumeElsewhere describes a volume of the template that belongs on another node than the bound one, or returns "".
func (p *cronPass) volumeElsewhere() string {
	for m := range p.cronJob.Spec.JobTemplate.AllMounts() {
		v, ok := control.Get[v1.Volume](p.tx, m.Volume)
		if !ok || v.Spec.Remote() {
			continue
		}
		if node := cmp.Or(placement.VolumeNode(v, ""), v.Status.Node); node != "" && node != p.cronJob.Spec.Node {
			return "volume " + m.Volume + " belongs on node " + node + "; move it to node " + p.cronJob.Spec.Node + ", or change spec.node"
		}
	}
	return ""
}

// otherWriter describes a volume of the template for whose single writer, a service, each run would wait. Otherwise it returns "".
func (p *cronPass) otherWriter() string {
	mounts := p.cronJob.Spec.JobTemplate.Volumes()
	for _, name := range meta.SortedKeys(mounts) {
		if v, ok := control.Get[v1.Volume](p.tx, name); !ok || !mounts[name] || v.Spec.Access != v1.SingleWriter {
			continue
		}
		for _, s := range control.List[v1.Service](p.tx) {
			if s.Spec.Volumes()[name] && keepsRunning(s) {
				return "its jobs wait for service " + s.Metadata.Name + ", the single writer of volume " + name + "; if they only read, write readOnly: true at the mount"
			}
		}
	}
	return ""
}

func keepsRunning(s *v1.Service) bool {
	return !policy.IsTurnedOff(s) && s.Status.Completed == 0 && !v1.HasToComplete(s)
}

// writerOfRunChanged triggers a run if a service may have begun or ceased to write a volume.
func writerOfRunChanged(old, new *v1.Service) []string {
	writes := func(s *v1.Service) bool { return s != nil && keepsRunning(s) && len(s.Spec.Volumes()) > 0 }
	was, is := writes(old), writes(new)
	specChanged := was && is && old.Metadata.Generation != new.Metadata.Generation
	if was != is || specChanged {
		return control.All
	}
	return nil
}

// isOutdated reports whether a job has an earlier template, and has certainly not started.
func (p *cronPass) isOutdated(j *v1.Job) bool {
	tasks := control.Where[v1.Task](p.tx, v1.ByService, v1.JobService(j.Metadata.Name))
	if !jobplan.NeverStarted(j, tasks) || slices.ContainsFunc(tasks, func(t *v1.Task) bool {
		n, ok := control.Get[v1.Node](p.tx, t.Spec.Node)
		return ok && n.Status.State != v1.NodeReady
	}) {
		return false
	}
	now := meta.CloneOf(j)
	now.Spec = v1.JobFromCronJob(p.cronJob, j.Metadata.Name).Spec
	now.SetDefaults()
	return len(meta.Diff(j, now)) > 0
}
