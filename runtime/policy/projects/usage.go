package projects

import (
	"fmt"
	"math"
	"slices"

	"warren.io/warren/apis/meta"
	v1 "warren.io/warren/apis/v1"
)

// Slot is the place of a task. The two tasks that it has during a replacement count as the larger one.
type Slot struct {
	Workload meta.Key
	Number   int
	Node     string
}

// SlotOf returns the place of a task.
func SlotOf(t *v1.Task) Slot { return Slot{v1.WorkloadOf(t), t.Spec.Slot, t.Spec.OnlyNode} }

// Usage adds up the limits of the tasks of a project.
type Usage struct {
	project string
	tallies []*tally
}

type tally struct {
	resource
	sum   float64
	slots map[Slot]size
}

// size is what a task counts for. Without a limit that is what it reserves, but it is larger than any task with one.
type size struct{ counted, most float64 }

func (r resource) sizeOf(t *v1.TaskTemplate) size {
	if r.lacksLimit(t) {
		return size{r.need(t), math.Inf(1)}
	}
	return size{r.need(t), r.need(t)}
}

// NewUsage returns an empty sum, in which a workload is to make tasks of a template. It returns nil if no ceiling binds
// them. An exemption is for the template of the spec, and does not cover a larger one that a rollback returns to.
func NewUsage(p *v1.Project, workload meta.Object, template *v1.TaskTemplate) *Usage {
	b, _ := BoundsOf(workload)
	u := &Usage{project: p.Metadata.Name}
	for _, r := range resourcesOf(p.Spec.Limits) {
		if !slices.Contains(b.Exempt, r.entry()) || r.sizeOf(template).most > r.sizeOf(v1.TemplateOf(workload)).most {
			u.tallies = append(u.tallies, &tally{resource: r, slots: map[Slot]size{}})
		}
	}
	if len(u.tallies) == 0 {
		return nil
	}
	return u
}

// Add counts a task.
func (u *Usage) Add(s Slot, t *v1.TaskTemplate) {
	for _, x := range u.tallies {
		was, is := x.slots[s], x.sizeOf(t)
		x.sum += max(0, is.counted-was.counted)
		x.slots[s] = size{max(was.counted, is.counted), max(was.most, is.most)}
	}
}

// Grows reports whether a task would be larger than those of its slot.
func (u *Usage) Grows(s Slot, t *v1.TaskTemplate) bool {
	return slices.ContainsFunc(u.tallies, func(x *tally) bool { return x.sizeOf(t).most > x.slots[s].most })
}

// Exceeds reports whether a task is larger than those of another template.
func (u *Usage) Exceeds(t, other *v1.TaskTemplate) bool {
	return slices.ContainsFunc(u.tallies, func(x *tally) bool { return x.sizeOf(t).most > x.sizeOf(other).most })
}

// Refusal returns why a slot cannot get a task, or "". A project that is above its ceiling can still replace its tasks.
// The text has no present sum, which would change a status with each task.
func (u *Usage) Refusal(s Slot, t *v1.TaskTemplate) string {
	for _, x := range u.tallies {
		switch was, is := x.slots[s], x.sizeOf(t); {
		case is.most <= was.most:
		case x.lacksLimit(t):
			return fmt.Sprintf("the project %s has a ceiling, so each container needs resources.limits.%s; set it", u.project, x.name)
		case x.sum+is.counted-was.counted > x.ceiling:
			return fmt.Sprintf("the project %s would pass its ceiling of %s of %s; lower limits or replicas, or ask an "+
				"administrator to raise spec.limits.%[3]s of project/%[1]s", u.project, x.format(x.ceiling), x.name)
		}
	}
	return ""
}

// MostTasks returns how many tasks a CronJob may run at once.
func MostTasks(c *v1.CronJob) int { return int((&Index{}).tasksOf(c)) }
