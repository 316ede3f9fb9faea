//go:build e2e

package cluster

import (
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	v1 "warren.io/warren/apis/v1"
	"warren.io/warren/e2e/harness"
)

func awaitReadyReason(m *harness.Node, node, reason string) {
	m.T.Helper()
	m.Await(node+" has the reason "+reason, func() bool {
		return slices.ContainsFunc(harness.Items[v1.Node](m, "nodes"), func(n v1.Node) bool {
			return n.Metadata.Name == node && n.Status.Conditions.Find(v1.ConditionReady).Reason == reason
		})
	})
}

// TestShortAbsences keeps nodes away for longer than downAfter in ways that must restart nothing.
func TestShortAbsences(t *testing.T) {
	t.Parallel()
	c := harness.New(t)
	m, w := c.Add("m"), c.Add("w")
	m.StartCluster(w)
	m.ImportImage(m)
	w.ImportImage(m)
	setLiveness(m, "1s", "6s", "8s")
	const service = "apiVersion: warren.io/v1\nkind: Service\nmetadata: {name: web}\n" +
		"spec: {image: 'warren.io/hello:1', replicas: 2, placement: {maxPerNode: %d}}\n"
	m.Apply(fmt.Sprintf(service, 1))
	before := m.AwaitTasks(2, "m", "w")
	check := func(fault string) {
		t.Helper()
		m.AwaitNodes(v1.NodeReady, "w")
		c.CheckUntouched(fault, before, m.AwaitTasks(2, "m", "w"))
	}

	harness.Must(c.T, w.Cut())
	m.AwaitNodes(v1.NodeDown, "w")
	c.Await("a stand-in waits", func() bool { return len(harness.Items[v1.Task](m, "tasks")) == 3 })
	harness.Must(c.T, w.Heal())
	check("the link of a task with nowhere to go drops")

	m.Apply(fmt.Sprintf(service, 2))
	w.Warren("stop").Must()
	w.AwaitExit()
	awaitReadyReason(m, "w", v1.ReasonStopped)
	w.Start("run")
	check("warren is stopped")
	c.Await("the stop is forgotten", func() bool { return !strings.Contains(m.Ctl("get", "node/w", "-o", "yaml"), "stopped:") })

	harness.Must(c.T, m.Cut())
	awaitReadyReason(m, "w", v1.ReasonIsolated)
	harness.Must(c.T, m.Heal())
	check("the manager is unplugged")
}

// TestHostDataOnNewMachine replaces the machine that has the host path of a service by one of the same name.
func TestHostDataOnNewMachine(t *testing.T) {
	t.Parallel()
	c := harness.New(t)
	m, w := c.Add("m"), c.Add("w")
	top := t.TempDir()
	data, saved, spool := filepath.Join(top, "data"), filepath.Join(top, "saved"), filepath.Join(top, "spool")
	harness.Must(c.T, errors.Join(os.Mkdir(data, 0o777), os.Mkdir(spool, 0o777)))
	w.Flags = []string{"--allow-host-path", top}
	m.StartManager(w.Flags...)
	m.AwaitNodes(v1.NodeReady, "m")
	w.Join(m)
	m.AwaitNodes(v1.NodeReady, "w")
	m.ImportImage(m)
	setLiveness(m, "1s", "5s", "6s")
	m.Ctl("node", "cordon", "m")
	m.Apply(fmt.Sprintf(`apiVersion: warren.io/v1
kind: Service
metadata: {name: db, annotations: {compose.warren.io/mode: swarm}} # as from a Compose file with replicas: 1
spec:
  image: warren.io/hello:1
  args: [-rows, /data/rows]
  readiness: {tcp: {port: 8080}}
  mounts: [{path: /data, hostPath: %s}, {path: /spool, hostPath: %s}]
`, data, spool), "--wait")
	m.Ctl("node", "uncordon", "m")
	m.Ctl("restart", "service/db", "--wait") // on its own machine a path may be empty
	before := m.AwaitTasks(1, "w")[0]

	// A job joins the service whose path it writes, although the other node is idle.
	m.Apply(fmt.Sprintf(`apiVersion: warren.io/v1
kind: Job
metadata: {name: migrate}
spec: {image: 'warren.io/hello:1', args: [-exit, "0"], mounts: [{path: /data, hostPath: %s}]}
`, data), "--wait")
	ranWithData := func(t v1.Task) bool {
		return t.Spec.Job == "migrate" && t.Spec.Node == "w" && t.Status.Phase == v1.TaskComplete
	}
	if !slices.ContainsFunc(harness.Items[v1.Task](m, "tasks"), ranWithData) {
		t.Fatalf("the job has not completed on w:\n%s", m.Ctl("get", "tasks"))
	}
	m.Ctl("delete", "job/migrate")

	// Old data directories have no marks.
	w.Warren("stop", "--tasks").Must()
	w.AwaitExit()
	harness.Must(c.T, os.RemoveAll(filepath.Join(w.DataDir, "host-paths")))
	w.StartAgain()
	c.Await("the task runs again", func() bool { return m.AwaitTasks(1, "w")[0].Status.PID != before.Status.PID })

	w.CutPower()
	harness.Must(c.T, errors.Join(os.RemoveAll(w.DataDir), os.Rename(data, saved), os.Mkdir(data, 0o777)))
	m.AwaitNodes(v1.NodeDown, "w")
	m.Ctl("node", "rm", "w")
	awaitWhy := func(words string) {
		t.Helper()
		c.Await("why says "+words, func() bool {
			if ready := m.ReadyTasks(); len(ready) > 0 && ready[0].Metadata.Name != "db-1-2" {
				t.Fatalf("%s runs on %s without its data", ready[0].Metadata.Name, ready[0].Spec.Node)
			}
			return strings.Contains(m.Try("why", "service/db").Out, words)
		})
	}
	awaitWhy("its host path is on node w, which is gone")
	w.Join(m)
	awaitWhy("the data of hostPath " + data + " is not on this machine")
	harness.Must(c.T, errors.Join(os.Remove(data), os.Rename(saved, data)))
	awaitWhy("the data of hostPath " + spool + " is not on this machine")
	harness.Must(c.T, os.WriteFile(filepath.Join(spool, "empty"), nil, 0o600))
	m.AwaitTasks(1, "w")
}
