package reconciler

import (
	"fmt"
	"slices"
	"time"

	"warren.io/warren/apis/meta"
	v1 "warren.io/warren/apis/v1"
	"warren.io/warren/controllers/internal/trigger"
	"warren.io/warren/runtime/control"
	"warren.io/warren/runtime/policy"
)

// decision is all that a reconcile has decided. Nothing of it takes effect before commit.
type decision struct {
	plan     *plan
	status   v1.ServiceStatus
	doubtful bool // see progress
}

// plan lists the steps of a decision, each with its reason. Stages add steps, and never take one back.
type plan struct {
	gate           policy.Gate
	create, remove []*v1.Task
	guests         []*v1.Task       // of other services, which go with the tasks whose namespaces they share
	causes         map[string]cause // by task: why it is created or removed
	volumes        []*v1.Volume     // for slots without one, created with their first task
	requests       []passedRequest  // for tasks that stop or start in place
	writesLeft     int              // how many more objects fit into the commit

	holds        []heldTask
	explanations []explanation // about what stays as it is
	events       []control.Event
	newContent   []string      // see noteContent
	after        time.Duration // until the next run, or 0
}

// createTask adds a task and the volumes that it lacks. The caller has made sure of the room.
func (p *plan) createTask(t *v1.Task, volumes []*v1.Volume, why cause) {
	p.writesLeft -= 1 + len(volumes)
	p.volumes = append(p.volumes, volumes...)
	p.create = append(p.create, t)
	p.causes[t.Metadata.Name] = why
}

func (p *plan) removes(t *v1.Task) bool { return slices.Contains(p.remove, t) }

func (p *plan) createsVolume(v *v1.Volume) bool {
	return slices.ContainsFunc(p.volumes, func(x *v1.Volume) bool { return x.Metadata.Name == v.Metadata.Name })
}

func (p *plan) event(reason, format string, args ...any) {
	p.events = append(p.events, control.Event{Reason: reason, Message: fmt.Sprintf(format, args...)})
}

func (p *plan) warn(reason, format string, args ...any) {
	p.events = append(p.events, control.Event{Warning: true, Reason: reason, Message: fmt.Sprintf(format, args...)})
}

// requeue is tx.Requeue for a plan, which may yet be discarded.
func (p *plan) requeue() { p.after = time.Nanosecond }

// requeueAfter is tx.RequeueAfter for a plan.
func (p *plan) requeueAfter(after time.Duration) {
	p.after = trigger.Sooner(p.after, max(after, 0))
}

// writes returns the objects that a plan changes.
func (p *plan) writes(svc *v1.Service) []meta.Object {
	all := []meta.Object{svc}
	for _, t := range slices.Concat(p.create, p.remove, p.guests) {
		all = append(all, t)
	}
	for _, v := range p.volumes {
		all = append(all, v)
	}
	for _, r := range p.requests {
		all = append(all, r.task)
	}
	return all
}

// cause is why a task is created or removed: asked is set if somebody requested it, not if something happened to
// the task.
type cause struct {
	text      string
	asked     bool
	successor *v1.Task // that has taken the place of a removed task
	stop      policy.StopCause
}

// atOnce returns the cause as one for which the gate holds nothing.
func (c cause) atOnce() cause {
	c.stop = policy.Emergency
	return c
}

func asked(format string, args ...any) cause {
	return cause{text: fmt.Sprintf(format, args...), asked: true}
}

func happened(format string, args ...any) cause { return cause{text: fmt.Sprintf(format, args...)} }

// replacedBy returns the cause for which a task makes way. The text follows the name of its successor.
func replacedBy(successor *v1.Task, text string) cause {
	return cause{text: successor.Metadata.Name + " " + text, successor: successor}
}

// explanation is about a task, or about the service if task is nil.
type explanation struct {
	task *v1.Task
	text string
}

// explain adds an explanation about a task, or about the service.
func (p *plan) explain(t *v1.Task, format string, args ...any) {
	e := explanation{t, fmt.Sprintf(format, args...)}
	isRepeated := len(p.explanations) > 0 && p.explanations[len(p.explanations)-1] == e
	if !isRepeated {
		p.explanations = append(p.explanations, e)
	}
}

func count(n int, thing string) string {
	if n == 1 {
		return "1 " + thing
	}
	return fmt.Sprintf("%d %ss", n, thing)
}

func oneIf(is bool) int {
	if is {
		return 1
	}
	return 0
}
