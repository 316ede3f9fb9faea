//go:build e2e

package cluster

import (
	"errors"
	"fmt"
	"os/exec"
	"slices"
	"strings"
	"testing"

	v1 "warren.io/warren/apis/v1"
	"warren.io/warren/e2e/harness"
)

// jobOn returns the manifest of a job on a node.
func jobOn(node, name, more string) string {
	return fmt.Sprintf("apiVersion: warren.io/v1\nkind: Job\nmetadata: {name: %s}\n"+
		"spec: {image: 'warren.io/hello:1', placement: {constraints: [node.name == %s]}, %s}\n---\n", name, node, more)
}

// backend is a service on a network of its own, with the name of one of the jobs.
const backend = `apiVersion: warren.io/v1
kind: Service
metadata: {name: reach}
spec: {image: "warren.io/hello:1", networks: [back], ports: [{port: 8080}], placement: {constraints: [node.name == m]}}
---
apiVersion: warren.io/v1
kind: Secret
metadata: {name: login}
spec: {stringData: {password: swordfish}}
`

// TestJobs runs jobs on a worker, and reads their results after it was switched off.
func TestJobs(t *testing.T) {
	t.Parallel()
	c := harness.New(t)
	m, w := c.Add("m"), c.Add("w")
	m.Start("run", "--node-name", "m", "--listen", "0.0.0.0:7070")
	m.AwaitNodes(v1.NodeReady, "m")
	w.Join(m)
	m.AwaitNodes(v1.NodeReady, "m", "w")
	m.ImportImage(m)
	w.ImportImage(m)
	m.Apply(backend)
	m.Ctl("wait", "service/reach", "--for", "condition=Available")
	want := func(code int, stdin, args string, texts ...string) string {
		t.Helper()
		r := m.Feed(stdin, strings.Fields(args)...)
		got := 0
		if exit := new(exec.ExitError); errors.As(r.Err, &exit) {
			got = exit.ExitCode()
		}
		if got != code || slices.ContainsFunc(texts, func(text string) bool { return !strings.Contains(r.Text(), text) }) {
			t.Fatalf("warrenctl %s: exit code %d, want %d and %q\n%s%s", args, got, code, texts, r.Out, r.Stderr)
		}
		return r.Out
	}

	good := jobOn("w", "reach", `networks: [back], args: [-connect, "reach:8080", -lines, "1", -exit, "0"], completions: 3, parallelism: 2, backoffLimit: 0`) +
		jobOn("w", "side", `args: [-lines, "1", -exit, "0"], env: {P: {secret: login, key: password}}, sidecars: [{name: web, args: [-lines, "2"]}]`)
	m.Apply(jobOn("w", "outside", `args: [-connect, "reach:8080", -exit, "0"], backoffLimit: 0`) +
		jobOn("w", "late", `args: [-lines, "1"], activeDeadlineSeconds: 3600`) +
		jobOn("w", "cut", `args: [-lines, "1"], backoffLimit: 0`))
	want(0, good, "apply -f - --wait", "job/reach is complete", "job/side is complete")
	want(0, "", "get jobs", "3/3")
	want(0, "", "logs job/reach", "reach.1", "reach.3")
	want(0, "", "logs job/side -c web", "line 2")
	want(3, "", "wait job/outside --for condition=Complete", "job/outside has failed", "outside.1 exited with code 1")
	want(0, "", "delete secret login")

	retried := jobOn("w", "retried", `args: [-lines, "1", -exit, "7"], backoffLimit: 1, restart: {delay: 1s}`)
	m.Apply(retried)
	if out := want(0, "", "logs -f job/retried"); strings.Count(out, "line 1") != 2 {
		t.Errorf("the logs of two attempts are %q", out)
	}
	want(3, retried, "apply -f - --wait", "job/retried has failed: 2 attempts have failed")
	want(0, "", "why job/retried", "retried.2 exited with code 7")
	want(0, "", "describe job/retried", "EXIT", "task/retried.1")
	want(0, strings.Replace(retried, `"7"`, `"0"`, 1), "apply -f - --wait", "job/retried is complete")
	want(1, retried, "apply -f -", "give the job a new name")

	// The program exits with 0 at the stop signal, which is no success.
	m.Ctl("wait", "task/late.1", "task/cut.1", "--for", "condition=Ready")
	m.Apply(jobOn("w", "late", `args: [-lines, "1"], activeDeadlineSeconds: 1`))
	want(3, "", "wait job/late --for condition=Complete", "did not finish within 1s")
	want(0, "", "logs job/late", "line 1")
	if body := m.Get("/metrics").Body; !strings.Contains(body, `warren_job_failed{job_name="late",reason="DeadlineExceeded"} 1`) {
		t.Error("the metrics do not name the failed job")
	}
	m.Await("only the running task has a link", func() bool {
		out := w.Run("", "ip", "-o", "link", "show", "type", "veth").Out
		return strings.Count(out, " master ") == 1
	})

	w.CutPower()
	w.Start("run")
	want(3, "", "wait job/cut --for condition=Complete", "cut.1 lost")
	want(0, good, "apply -f - --wait", "job/reach unchanged")
	m.Await("the worker serves the logs again", func() bool {
		return strings.Count(m.Try("logs", "job/reach").Out, "line 1") == 3
	})
	for _, task := range harness.Items[v1.Task](m, "tasks") {
		if task.Spec.Job != "" && (!task.Status.Phase.Terminal() || task.Status.Restarts > 0) {
			t.Errorf("%s has run again: %+v", task.Key(), task.Status)
		}
	}
	m.Ctl("delete", "jobs", "--all")
	m.Await("only the task of the service is left", func() bool { return len(harness.Items[v1.Task](m, "tasks")) == 1 })
}
