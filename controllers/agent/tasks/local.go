package tasks

import (
	"slices"
	"strings"

	"warren.io/warren/apis/meta"
	v1 "warren.io/warren/apis/v1"
	"warren.io/warren/runtime/control"
	"warren.io/warren/runtime/host"
)

// Local has the tasks that a node starts by itself. The store gets a Task for each of them later, which only shows it.
type Local interface {
	// Pinned returns the tasks, with the versions of Secrets and Configs that the leader holds them to. The caller does
	// not change them.
	Pinned(tx *control.Tx) []*v1.Task
	// Update takes the new status, deletion time and finalizers of a task.
	Update(t *v1.Task)
	// Prefetch takes the states on the host, and returns containers that only fetch an image.
	Prefetch(seen []host.State) []host.Task
}

// localTasks joins the local tasks and the stored ones for one run of the controller.
type localTasks struct {
	source Local
	own    map[string]*v1.Task // by name
	shown  map[string]*v1.Task // the stored tasks that show a local one, or did
}

// withLocal returns the tasks of this node as the host knows them, sorted by name.
func (c *Controller) withLocal(tx *control.Tx) ([]*v1.Task, localTasks) {
	all, l := control.Where[v1.Task](tx, v1.ByNode, c.Node), localTasks{source: c.Local}
	if c.Local == nil {
		return all, l
	}
	l.own, l.shown = map[string]*v1.Task{}, map[string]*v1.Task{}
	for _, t := range c.Local.Pinned(tx) {
		l.own[t.Metadata.Name] = t
	}
	for i, t := range all {
		if name := t.Metadata.Name; v1.ContainerUID(t) == t.Metadata.UID {
			delete(l.own, name)
		} else {
			l.shown[name], all[i] = t, joined(tx, l.own[name], t)
		}
	}
	stored := len(all)
	for name, t := range l.own {
		if l.shown[name] == nil {
			all = append(all, t)
		}
	}
	if len(all) > stored {
		slices.SortFunc(all, func(a, b *v1.Task) int { return strings.Compare(a.Metadata.Name, b.Metadata.Name) })
	}
	return all, l
}

// joined returns a local task, which may be nil, with what the cluster says about it. Without a local one nothing may run.
func joined(tx *control.Tx, own, shown *v1.Task) *v1.Task {
	if own == nil {
		t := *shown
		if t.Metadata.UID = v1.ContainerUID(shown); !t.Status.Phase.Terminal() && t.Metadata.Deleted.IsZero() {
			t.Metadata.Deleted = tx.Now()
		}
		return &t
	}
	t := *own
	if shown.Status.Phase.Terminal() && !t.Status.Phase.Terminal() { // the power failed before its end was on disk here
		t.Status = shown.Status
	}
	if t.Status.Announced = shown.Status.Announced; t.Metadata.Deleted.IsZero() {
		t.Metadata.Deleted = shown.Metadata.Deleted
	}
	return &t
}

// report passes a decision on to where the task is kept, and to the Task that shows it.
func (l localTasks) report(tx *control.Tx, t *v1.Task, d decision) {
	own, shown := l.own[t.Metadata.Name], l.shown[t.Metadata.Name]
	if own == nil && shown == nil {
		report(tx, t, d)
		return
	}
	if own != nil {
		next := *t
		if next.Status, next.Metadata.Finalizers = d.status, nil; !d.gone {
			next.Metadata.Finalizers = []string{Name}
		}
		if len(meta.Diff(own, &next)) > 0 {
			l.source.Update(&next)
		}
	}
	if shown == nil {
		return
	}
	if d.gone && shown.Metadata.Deleted.IsZero() {
		d.gone, d.status.PID = false, 0
		d.end(v1.TaskFailed, host.ReasonLost, "its node has replaced it, or has forgotten it", tx.Now())
	}
	d.status.Released, d.status.Announced, d.status.Pending = shown.Status.Released, shown.Status.Announced, shown.Status.Pending
	d.status.DisplacedBy = shown.Status.DisplacedBy
	report(tx, shown, d)
}

func (l localTasks) prefetch(seen []host.State) []host.Task {
	if l.source == nil {
		return nil
	}
	return l.source.Prefetch(seen)
}
