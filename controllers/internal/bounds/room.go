package bounds

import (
	"warren.io/warren/apis/meta"
	v1 "warren.io/warren/apis/v1"
	"warren.io/warren/runtime/control"
	"warren.io/warren/runtime/policy"
	"warren.io/warren/runtime/policy/projects"
)

// Room is what the ceiling leaves for the new tasks of one reconcile. It is nil without a ceiling. Guard keeps two
// workloads from both taking the last of it.
type Room struct {
	*Bounds
	template  *v1.TaskTemplate
	usage     *projects.Usage
	hasOthers bool // they are counted only for a task that is no mere replacement
}

// Room returns the room for tasks of the workload's template.
func (b *Bounds) Room() *Room {
	if b == nil || b.settings == nil {
		return nil
	}
	r := &Room{Bounds: b, template: v1.TemplateOf(b.workload)}
	holder := b.holder
	if stored := get(b.tx, holder.Key()); stored != nil { // a rollback gives the workload another template
		holder = stored
	}
	if r.usage = projects.NewUsage(b.settings, holder, r.template); r.usage == nil {
		return nil
	}
	r.addTasks(b.workload)
	return r
}

// Refusal returns why a slot of the workload cannot get a task, or "". Only that of a global service has a node.
func (r *Room) Refusal(number int, node string) string {
	if r == nil {
		return ""
	}
	slot := projects.Slot{Workload: r.workload.Key(), Number: number, Node: node}
	if !r.usage.Grows(slot, r.template) {
		return ""
	}
	if !r.hasOthers {
		r.hasOthers = true
		r.addOthers()
	}
	return r.usage.Refusal(slot, r.template)
}

// Take counts a new task.
func (r *Room) Take(number int, node string) {
	if r != nil {
		r.usage.Add(projects.Slot{Workload: r.workload.Key(), Number: number, Node: node}, r.template)
	}
}

// TakeUpTo counts new tasks of a job or a CronJob. It returns how many fit, and why no more do.
func (r *Room) TakeUpTo(wanted int) (int, string) {
	for i := 0; r != nil && i < wanted; i++ {
		if why := r.Refusal(unmade(i), ""); why != "" {
			return i, why
		}
		r.Take(unmade(i), "")
	}
	return wanted, ""
}

// unmade returns the number of a slot that no task has.
func unmade(i int) int { return -1 - i }

// IsFreedByUpdates reports whether the project has services whose older tasks will leave room when they are replaced.
func (r *Room) IsFreedByUpdates() bool {
	for _, s := range control.Where[v1.Service](r.tx, v1.ByProject, r.project) {
		rollout := s.Status.Rollout
		isNews := s.Status.ObservedGeneration < s.Metadata.Generation
		if !isNews && (rollout == nil || rollout.Phase != v1.RolloutProgressing) {
			continue
		}
		if isNews && s.Key() != r.workload.Key() {
			return true
		}
		for _, t := range control.Where[v1.Task](r.tx, v1.ByService, s.Metadata.Name) {
			if counts(t) && r.usage.Exceeds(&t.Spec.TaskTemplate, &s.Spec.TaskTemplate) {
				return true
			}
		}
	}
	return false
}

func (r *Room) addOthers() {
	for _, s := range control.Where[v1.Service](r.tx, v1.ByProject, r.project) {
		r.addTasks(s)
	}
	for _, j := range control.Where[v1.Job](r.tx, v1.ByProject, r.project) {
		r.addTasks(j)
	}
	for _, c := range control.Where[v1.CronJob](r.tx, v1.ByProject, r.project) {
		r.addRuns(c)
	}
}

// addRuns counts the jobs of a CronJob. A node starts its runs without asking, so their room is set aside.
func (r *Room) addRuns(c *v1.CronJob) {
	planned, binding := v1.TemplateOf(c), &c.Status.Binding
	isOwn := c.Key() == r.workload.Key() // its caller takes the room
	isSetAside := binding.Node != "" && (binding.Awaited == "" || isOwn)
	for i := 0; isSetAside && !isOwn && i < projects.MostTasks(c); i++ {
		r.usage.Add(projects.Slot{Workload: c.Key(), Number: unmade(i)}, planned)
	}
	for _, j := range control.Where[v1.Job](r.tx, v1.ByCronJob, c.Metadata.Name) {
		isOfNode := j.Metadata.Annotations[v1.AnnotationRunBy] != ""
		if !isSetAside || !isOfNode || r.usage.Exceeds(&j.Spec.TaskTemplate, planned) {
			r.addTasks(j)
		}
	}
}

func (r *Room) addTasks(workload meta.Object) {
	name := workload.Key().Name
	switch workload.(type) {
	case *v1.CronJob:
		return
	case *v1.Job:
		name = v1.JobService(name)
	}
	for _, t := range control.Where[v1.Task](r.tx, v1.ByService, name) {
		if counts(t) {
			r.usage.Add(projects.SlotOf(t), &t.Spec.TaskTemplate)
		}
	}
}

// counts leaves out the tasks that are told to stop. A task of a service that has failed keeps the room for its successor.
func counts(t *v1.Task) bool {
	isRetried := t.Spec.Job == "" && t.Status.Phase != v1.TaskComplete && policy.IsRetried(t)
	isWanted := t.Metadata.Deleted.IsZero() && policy.StopOf(t) == ""
	return isWanted && (!t.Status.Phase.Terminal() || isRetried || v1.AwaitsAttempt(t))
}
