package reconciler

import (
	"fmt"
	"strings"

	v1 "warren.io/warren/apis/v1"
)

// cause is why a task is created or removed: asked is set if somebody requested it, not if something happened to the task.
type cause struct {
	text      string
	asked     bool
	successor *v1.Task // that has taken the place of a removed task
}

func asked(format string, args ...any) cause {
	return cause{text: fmt.Sprintf(format, args...), asked: true}
}

func happened(format string, args ...any) cause { return cause{text: fmt.Sprintf(format, args...)} }

// replacedBy returns the cause for which a task makes way. The text follows the name of its successor.
func replacedBy(successor *v1.Task, text string) cause {
	return cause{text: successor.Metadata.Name + " " + text, successor: successor}
}

func (w *observed) surplus(s slot) cause {
	switch {
	case s.node != "" && w.svc.Spec.Mode == v1.Global && w.drain(s.node) != "":
		return asked("node %s is drained", s.node)
	case s.node != "" && w.svc.Spec.Mode == v1.Global && w.unfit[s.node] != "":
		return asked("%s", w.unfit[s.node])
	case s.node != "" && w.svc.Spec.Mode == v1.Global:
		return happened("node %s is gone", s.node)
	case w.svc.Spec.Mode == v1.Global:
		return asked("service %s runs one task on every node now", w.svc.Metadata.Name)
	case s.node != "":
		return asked("service %s has a number of replicas now", w.svc.Metadata.Name)
	}
	return asked("service %s wants %s", w.svc.Metadata.Name, count(*w.svc.Spec.Replicas, "replica"))
}

// reportScaledDown names the removed tasks in an event: the tasks themselves are gone when people ask.
func (p *plan) reportScaledDown(gone []*v1.Task) {
	var names []string
	for _, t := range gone {
		if len(names) == 3 && len(gone) > 4 {
			names = append(names, fmt.Sprintf("%d more", len(gone)-3))
			break
		}
		names = append(names, t.Metadata.Name)
	}
	if len(names) > 0 {
		p.event(false, "ScaledDown", "removed %s: %s", strings.Join(names, ", "), p.causes[gone[0].Metadata.Name].text)
	}
}

func count(n int, thing string) string {
	if n == 1 {
		return "1 " + thing
	}
	return fmt.Sprintf("%d %ss", n, thing)
}

func (w *observed) vacant(s slot) cause {
	if s.node != "" {
		return asked("service %s runs one task on every node, and %s had none", w.svc.Metadata.Name, s.node)
	}
	return asked("service %s wants %s, and slot %d was empty", w.svc.Metadata.Name, count(*w.svc.Spec.Replicas, "replica"), s.number)
}

func (w *observed) stateOf(node string) string {
	if n := w.named[node]; n != nil {
		return strings.ToLower(string(n.Status.State))
	}
	return "gone"
}

// blockedBy returns which new task blocks an update because it is not ready, or "".
func (d *planner) blockedBy(wanted []slot) string {
	for _, s := range wanted {
		if t := d.tasks[s]; t != nil && !d.outdated(t) && t.Status.Reason == v1.ReasonNotReady {
			return fmt.Sprintf("; it waits for %s, which is not ready: %s", t.Metadata.Name, t.Status.Message)
		}
	}
	return ""
}

// explain adds an explanation about a task, or about the service.
func (p *plan) explain(t *v1.Task, format string, args ...any) {
	if w := (explanation{t, fmt.Sprintf(format, args...)}); len(p.explanations) == 0 || p.explanations[len(p.explanations)-1] != w {
		p.explanations = append(p.explanations, w)
	}
}
