//go:build e2e

package harness

import (
	"fmt"
	"slices"
	"syscall"

	v1 "warren.io/warren/apis/v1"
)

// Tasks returns the tasks of a service, ordered by slot.
func (n *Node) Tasks(service string) []v1.Task {
	all := TasksOf(Items[v1.Task](n, "tasks"), service)
	slices.SortStableFunc(all, func(a, b v1.Task) int { return a.Spec.Slot - b.Spec.Slot })
	return all
}

// CurrentTasks is Tasks without those that are being stopped.
func (n *Node) CurrentTasks(service string) []v1.Task {
	return slices.DeleteFunc(n.Tasks(service), func(t v1.Task) bool { return !t.Metadata.Deleted.IsZero() })
}

// ReadyTasks returns all tasks that are ready and not being stopped, ordered by name.
func (n *Node) ReadyTasks() []v1.Task { return slices.DeleteFunc(Items[v1.Task](n, "tasks"), isIdle) }

func isIdle(t v1.Task) bool { return !t.Status.Ready || !t.Metadata.Deleted.IsZero() }

// TasksOf returns those tasks that belong to a service.
func TasksOf(tasks []v1.Task, service string) []v1.Task {
	return slices.DeleteFunc(slices.Clone(tasks), func(t v1.Task) bool { return t.Spec.Service != service })
}

// TasksOn returns those tasks that are on a node.
func TasksOn(tasks []v1.Task, node string) []v1.Task {
	return slices.DeleteFunc(slices.Clone(tasks), func(t v1.Task) bool { return t.Spec.Node != node })
}

// AwaitTasks waits until the cluster has exactly count tasks, all of them ready and, if nodes are named, on those.
// It returns them ordered by name.
func (n *Node) AwaitTasks(count int, on ...string) (tasks []v1.Task) {
	n.T.Helper()
	isAmiss := func(t v1.Task) bool { return isIdle(t) || len(on) > 0 && !slices.Contains(on, t.Spec.Node) }
	n.Await(fmt.Sprint(count, " tasks are ready ", on), func() bool {
		tasks = Items[v1.Task](n, "tasks")
		return len(tasks) == count && !slices.ContainsFunc(tasks, isAmiss)
	})
	return tasks
}

// AwaitTask waits until a service has exactly one task and ok accepts it.
func (n *Node) AwaitTask(service, what string, ok func(v1.Task) bool) v1.Task {
	n.T.Helper()
	var tasks []v1.Task
	n.Await(service+": "+what, func() bool {
		tasks = n.Tasks(service)
		return len(tasks) == 1 && ok(tasks[0])
	})
	return tasks[0]
}

// KillTask kills the process of a task, as a crash does.
func (n *Node) KillTask(t v1.Task) {
	n.T.Helper()
	if t.Status.PID <= 1 { // which would be the test itself
		n.T.Fatalf("task %q has no process", t.Metadata.Name)
	}
	Must(n.T, syscall.Kill(t.Status.PID, syscall.SIGKILL))
}

// CheckUntouched reports tasks that were restarted or replaced.
func (c *Cluster) CheckUntouched(when string, before, after []v1.Task) {
	c.T.Helper()
	for _, b := range before {
		i := slices.IndexFunc(after, func(a v1.Task) bool { return a.Metadata.Name == b.Metadata.Name })
		if i < 0 || after[i].Status.PID != b.Status.PID || after[i].Status.Restarts != b.Status.Restarts {
			c.T.Errorf("%s: %s on %s was touched", when, b.Metadata.Name, b.Spec.Node)
		}
	}
}
