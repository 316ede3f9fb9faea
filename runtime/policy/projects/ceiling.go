package projects

import (
	"errors"
	"fmt"
	"slices"

	"warren.io/warren/apis/meta"
	v1 "warren.io/warren/apis/v1"
)

// maxConcurrentRuns is how many jobs a CronJob runs at once with the policy Allow.
const maxConcurrentRuns = 10

// resource is one of those that a ceiling has. The amounts are floats, since a user's numbers could overflow.
type resource struct {
	name    string
	ceiling float64
	of      func(v1.ResourceList) float64
	format  func(float64) string
}

// entry is its name in Bounds.Exempt.
func (r resource) entry() string { return "limits=" + r.name }

func resourcesOf(limits v1.ProjectLimits) []resource {
	const most = 1 << 60
	all := []resource{
		{"cpu", float64(limits.CPU), func(l v1.ResourceList) float64 { return float64(l.CPU) },
			func(n float64) string { return meta.CPU(min(n, most)).String() }},
		{"memory", float64(limits.Memory), func(l v1.ResourceList) float64 { return float64(l.Memory) },
			func(n float64) string { return v1.Size(meta.Bytes(min(n, most))) }},
	}
	return slices.DeleteFunc(all, func(r resource) bool { return r.ceiling == 0 })
}

// checkCeiling refuses writes that take a project further beyond its ceiling. One that is beyond it can still shrink.
func (a admission) checkCeiling(project string, writes []Write) error {
	var problems []error
	for _, r := range resourcesOf(a.next.Settings(project).Limits) {
		var last meta.Key
		for _, w := range writes {
			if w.New == nil || v1.TemplateOf(w.New) == nil || Recorded(w.New) != project {
				continue
			}
			last = w.Key
			isNeeded := func(x *Index) bool {
				o := x.objects[w.Key]
				return o != nil && r.lacksLimit(v1.TemplateOf(o)) && x.tasksOf(o) > 0
			}
			if isNeeded(a.next) && (!isNeeded(a.Index) || a.next.tasksOf(a.next.objects[w.Key]) > a.tasksOf(w.Old)) {
				problems = append(problems, &Refusal{Key: w.Key, At: v1.TemplatePath(w.New) + ".resources.limits." + r.name,
					Problem: fmt.Sprintf("is required, also for each further container, since the project %s has a ceiling", project)})
			}
		}
		if last == (meta.Key{}) {
			continue
		}
		revisions := a.cluster.Revisions()
		before, after := a.usage(project, r, revisions), a.next.usage(project, r, revisions)
		if after > r.ceiling && after > before {
			problems = append(problems, &Refusal{Key: last, Problem: fmt.Sprintf(
				"the limits of the project %s would add up to %s of %s, and its ceiling is %s\n"+
					"try: lower limits or fewer replicas, or ask an administrator to raise spec.limits.%[3]s of project/%[1]s",
				project, r.format(after), r.name, r.format(r.ceiling))})
		}
	}
	return errors.Join(problems...)
}

// usage counts a service with its last good revision if that needs more, since a rollback returns to it, and a CronJob
// with its running jobs, which may be of an earlier template.
func (x *Index) usage(project string, r resource, revisions []*v1.Revision) (sum float64) {
	lastGood := map[meta.Key]*v1.Revision{}
	for _, rev := range revisions {
		k := key(v1.ServiceKind, rev.Spec.Service)
		if rev.Status.Good && (lastGood[k] == nil || rev.Spec.Number > lastGood[k].Spec.Number) {
			lastGood[k] = rev
		}
	}
	planned, running := map[meta.Key]float64{}, map[meta.Key]float64{}
	for k, o := range x.objects {
		if v1.TemplateOf(o) == nil || x.Of(o) != project {
			continue
		}
		if cronJob, isRun := wholeOf(o); isRun && x.objects[cronJob] != nil {
			running[cronJob] += x.planned(o, r)
		} else if planned[k] = x.planned(o, r); lastGood[k] != nil {
			planned[k] = max(planned[k], r.need(&lastGood[k].Spec.Template)*x.tasksOf(o))
		}
	}
	for k, need := range planned {
		sum += max(need, running[k])
	}
	return sum
}

func (x *Index) planned(workload meta.Object, r resource) float64 {
	return r.need(v1.TemplateOf(workload)) * x.tasksOf(workload)
}

func (r resource) need(t *v1.TaskTemplate) float64 {
	sum := max(r.of(t.Resources.Limits.ResourceList), r.of(t.Resources.Reservations))
	for _, c := range slices.Concat(t.InitContainers, t.Sidecars) {
		sum += r.of(c.Limits.ResourceList)
	}
	return sum
}

func (r resource) lacksLimit(t *v1.TaskTemplate) bool {
	lacks := func(c v1.Container) bool { return r.of(c.Limits.ResourceList) == 0 }
	return r.of(t.Resources.Limits.ResourceList) == 0 || slices.ContainsFunc(slices.Concat(t.InitContainers, t.Sidecars), lacks)
}

// tasksOf returns how many tasks a workload may run at once, outside an update.
func (x *Index) tasksOf(o meta.Object) float64 {
	count := func(n *int) float64 {
		if n == nil {
			return 1
		}
		return float64(*n)
	}
	switch o := o.(type) {
	case *v1.Service:
		if o.Spec.Mode == v1.Global && count(o.Spec.Replicas) > 0 {
			return float64(len(all[*v1.Node](x)))
		}
		return count(o.Spec.Replicas)
	case *v1.CronJob:
		if o.Spec.ConcurrencyPolicy == v1.ConcurrencyAllow {
			return maxConcurrentRuns * count(o.Spec.JobTemplate.Parallelism)
		}
		return count(o.Spec.JobTemplate.Parallelism)
	case *v1.Job:
		_, isRun := wholeOf(o) // any other job that has failed counts, since an annotation runs it again
		if (!isRun || !o.Status.Finished()) && o.Status.Conditions.Find(v1.ConditionComplete).Status != meta.True {
			return count(o.Spec.Parallelism)
		}
	}
	return 0
}
