//go:build e2e

package network

import (
	"fmt"
	"slices"
	"strings"
	"testing"

	v1 "warren.io/warren/apis/v1"
	"warren.io/warren/e2e/harness"
)

// composeService returns a service of a Compose file that runs the demo image on a node.
func composeService(name, node, more string) string {
	return fmt.Sprintf("  %s: {image: 'warren.io/hello:1', deploy: {placement: {constraints: [node.name == %s]}}, %s}\n", name, node, more)
}

// tasksOf returns the tasks of the services with a prefix that are not being deleted.
func tasksOf(m *harness.Node, prefix string) []v1.Task {
	return slices.DeleteFunc(harness.Items[v1.Task](m, "tasks"), func(t v1.Task) bool {
		return !strings.HasPrefix(t.Spec.Service, prefix) || !t.Metadata.Deleted.IsZero()
	})
}

// awaitOnly waits until a service has a single task, which is ready and meets a condition. That may be nil.
func awaitOnly(m *harness.Node, service, what string, ok func(v1.Task) bool) (task v1.Task) {
	m.T.Helper()
	m.Await(service+" "+what, func() bool {
		all := slices.DeleteFunc(tasksOf(m, service), func(t v1.Task) bool { return t.Spec.Service != service })
		if len(all) != 1 {
			return false
		}
		task = all[0]
		return task.Status.Ready && (ok == nil || ok(task))
	})
	return task
}

// refusedStarts starts a server and clients that connect once, as soon as their process starts, and returns what those said that failed.
func refusedStarts(m *harness.Node, project, serverNode, clientNode string, clients int) (failures []string) {
	m.T.Helper()
	file := "name: " + project + "\nservices:\n" +
		composeService("srv", serverNode, `healthcheck: {test: [CMD, /hello, -ask, "8080"], start_period: 1m, start_interval: 100ms}`)
	for i := range clients {
		file += composeService(fmt.Sprint("c", i), clientNode,
			`command: [-connect, "srv:8080", -exit, "0"], restart: "no", depends_on: {srv: {condition: service_healthy}}`)
	}
	m.Apply(file)
	var tasks []v1.Task
	m.Await("the clients have ended", func() bool {
		tasks = tasksOf(m, project+"-c")
		return len(tasks) == clients && !slices.ContainsFunc(tasks, func(t v1.Task) bool { return !t.Status.Phase.Terminal() || t.Status.ExitCode == nil })
	})
	for _, t := range tasks {
		if *t.Status.ExitCode != 0 {
			failures = append(failures, m.Ctl("logs", "task/"+t.Metadata.Name)+m.Ctl("describe", "task/"+t.Metadata.Name))
		}
	}
	return failures
}

// TestFirstConnection checks that the network of a task is complete when its process starts, and that no node which is away holds it up.
func TestFirstConnection(t *testing.T) {
	c := harness.New(t)
	m := c.Start("m")[0]
	measure := func(project, serverNode, clientNode string) {
		if failures := refusedStarts(m, project, serverNode, clientNode, 8); len(failures) > 0 {
			t.Errorf("%s: first connections have failed: %s", project, failures)
		}
	}
	measure("alone", "m", "m")

	w := c.Add("w")
	w.Join(m)
	m.AwaitNodes(v1.NodeReady, "m", "w")
	w.ImportImage(m)
	m.Apply("name: stay\nservices:\n" + composeService("far", "m", "restart: always") + composeService("srv", "w", "restart: always") +
		composeService("client", "w", `restart: always, command: [-connect, "srv:8080"], depends_on: [srv]`))
	far, before := awaitOnly(m, "stay-far", "runs", nil), awaitOnly(m, "stay-client", "runs", nil)
	c.Await("the mesh is up", func() bool { return connects(c, before, far.Status.Address+":8080") == nil })
	measure("across", "w", "m")
	measure("back", "m", "w")
	announced := slices.DeleteFunc(tasksOf(m, "back"), func(t v1.Task) bool { return t.Status.Announced != t.Status.Address })
	if t.Logf("back: %d of %d tasks were announced", len(announced), len(tasksOf(m, "back"))); len(announced) == 0 {
		t.Error("tasks only start because they have waited long enough")
	}

	if err := w.Cut(); err != nil {
		t.Fatal(err)
	}
	if failures := refusedStarts(m, "peerdown", "m", "m", 2); len(failures) > 0 {
		t.Errorf("while a node is away: %q", failures)
	}
	w.CutPower()
	if err := w.Cut(); err != nil {
		t.Fatal(err)
	}
	w.Start("run")
	awaitOnly(w, "stay-client", "runs again after a power cut, without a manager", func(t v1.Task) bool {
		return t.Status.PID != before.Status.PID && connects(c, t, t.Status.Address+":8080") == nil
	})
}
