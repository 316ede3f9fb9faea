//go:build e2e

// Package secrets tests on several machines that secrets and configs reach the tasks that use them, and nobody else.
package secrets

import (
	"crypto/rand"
	"os"
	"slices"
	"strings"
	"testing"

	v1 "warren.io/warren/apis/v1"
	"warren.io/warren/e2e/harness"
)

// cluster has nodes, of which the first is the manager.
type cluster struct {
	*harness.Cluster
	canary string // is in every secret value, and in nothing else
	tmp    string // for the temporary files of all programs
}

// start makes a manager and workers, and waits until all can run tasks.
func start(t *testing.T, names ...string) *cluster {
	t.Helper()
	c := &cluster{Cluster: harness.New(t), canary: "c4nary" + strings.ToLower(rand.Text()[:12]), tmp: t.TempDir()}
	for _, name := range names {
		c.Add(name).Env = []string{"TMPDIR=" + c.tmp}
	}
	c.Nodes[0].StartCluster(c.Nodes[1:]...)
	for _, m := range c.Nodes {
		m.ImportImage(c.Nodes[0])
	}
	return c
}

// crashAndStart kills warren and starts it again.
func crashAndStart(m *harness.Node) {
	m.T.Helper()
	m.KillWarren()
	m.Start("run")
}

// awaitTasks waits until a service has exactly count tasks, all ready and none being stopped, and returns them ordered by node.
func awaitTasks(m *harness.Node, service string, count int) (tasks []v1.Task) {
	m.T.Helper()
	m.Await("tasks of "+service+" run", func() bool {
		tasks = slices.DeleteFunc(harness.Items[v1.Task](m, "tasks"), func(t v1.Task) bool { return t.Spec.Service != service })
		return len(tasks) == count && !slices.ContainsFunc(tasks, func(t v1.Task) bool { return !t.Status.Ready || !t.Metadata.Deleted.IsZero() || !isAlive(t) })
	})
	slices.SortFunc(tasks, func(a, b v1.Task) int { return strings.Compare(a.Spec.Node, b.Spec.Node) })
	return tasks
}

// isAlive reports whether a task's process exists: a manager that was away first reports what it knew before.
func isAlive(t v1.Task) bool {
	_, err := os.Stat(procPath(t, "/hello"))
	return err == nil
}

// awaitReplaced waits until all of these tasks are gone and as many others run.
func awaitReplaced(m *harness.Node, before []v1.Task) (now []v1.Task) {
	m.T.Helper()
	m.Await("tasks of "+before[0].Spec.Service+" are replaced", func() bool {
		now = awaitTasks(m, before[0].Spec.Service, len(before))
		return !slices.ContainsFunc(now, func(t v1.Task) bool {
			return slices.ContainsFunc(before, func(b v1.Task) bool { return b.Metadata.UID == t.Metadata.UID })
		})
	})
	return now
}
