//go:build e2e

package node

import (
	"net/http"
	"os"
	"strings"
	"testing"

	v1 "warren.io/warren/apis/v1"
	"warren.io/warren/e2e/harness"
)

const frequentCronJob = `
apiVersion: warren.io/v1
kind: CronJob
metadata: {name: report}
spec:
  schedule: "@every 5s"
  successfulJobsHistoryLimit: 1
  jobTemplate: {image: "warren.io/hello:1", args: [-lines, "1", -exit, "0"]}
`

// TestKeptLogs reads the logs of a rejected revision, of a service that a rollback has pruned, and of a CronJob's
// deleted run, after warren was killed.
func TestKeptLogs(t *testing.T) {
	t.Parallel()
	const crashes = `args: [-lines, "3", -exit, "1"]`
	dir := t.TempDir()
	w := startNode(t)
	w.Terminate() // it has the image now
	write(t, dir+"/till.yaml", service("till", image)+portSecret("8080", ""))
	w.StartAlone("--manifests", dir)
	w.AwaitReady()
	w.Apply(frequentCronJob)
	var run string
	w.Await("the CronJob runs", func() bool {
		for _, j := range harness.Items[v1.Job](w, "jobs") {
			run = j.Metadata.Name
		}
		return run != ""
	})
	follow := w.Begin("logs", "-f", "cronjob/report")
	follow.AwaitLine(`report-\d+\.1 \| line 1`)
	follow.Stop(os.Interrupt).Want(130, "")
	w.Apply(checkedWeb("1", ""), "--wait")
	w.Await("the directory is healthy", func() bool {
		return harness.First[v1.Set](w, "sets").Status.Conditions.Find(v1.ConditionHealthy).Reason == "Running"
	})

	w.Apply(checkedWeb("2", crashes))
	write(t, dir+"/sign.yaml", service("sign", image+quickRestarts+crashes))
	w.Await("web is rolled back", func() bool {
		r := w.Service("web").Status.Rollout
		return r != nil && r.Phase == v1.RolledBack
	})
	awaitVersion(w, "1")
	w.Await("the directory is rolled back", func() bool {
		return len(harness.First[v1.Set](w, "sets").Status.Failed) > 0 && len(w.Tasks("sign")) == 0
	})
	w.Await("the run is pruned", func() bool { return len(w.Tasks(v1.JobService(run))) == 0 })
	w.KillWarren()
	w.StartAlone("--kept-logs-size", "1Mi", "--manifests", dir)
	w.Await("containers are up", func() bool { ok, _ := w.Check("containers"); return ok })

	rejected := w.Ctl("logs", "web", "--revision", "2")
	task, _, _ := strings.Cut(rejected, " ")
	for command, want := range map[string]string{
		"logs web --revision 2 --tail 1": task + " | line 3",
		"logs " + task:                   "\nline 3",
		"logs sign":                      " | line 3",
		"logs cronjob/report":            run + ".1 | line 1",
		"logs -f job/" + run:             "line 1",
		"why service/web":                task + " wrote: line 3",
		"why set/manifests":              " wrote: line 3",
	} {
		contains(t, command, w.Ctl(strings.Fields(command)...), want)
	}
	history := w.Try("rollout", "history", "web")
	contains(t, "stderr of rollout history", history.Stderr, task+" | line 3")
	if rows := strings.Split(strings.TrimSpace(history.Out), "\n"); len(rows) != 3 {
		t.Errorf("rollout history = %q, want only a header and two revisions", rows)
	}
	contains(t, "all logs", w.Ctl("logs", "web", "--all"), task+" | line 3", w.CurrentTasks("web")[0].Metadata.Name)
	contains(t, "the list", w.Ctl("logs", "web", "--list"), task, "yes")
	for _, path := range []string{"web", "web?revision=2", "service/sign", "cronjobs/report", task} {
		body := w.Get("/v1/logs/" + path).Body
		contains(t, path, body, "line 1")
	}
	if a := w.Get("/v1/logs/none"); a.Code != http.StatusNotFound {
		t.Errorf("logs of an unknown name = %d %s, want 404", a.Code, a.Body)
	}
	if current := w.Ctl("logs", "web"); strings.Contains(current, "line 3") {
		t.Errorf("logs of the service = %q, want only those of its current task", current)
	}

	w.Terminate()
	w.StartAlone("--kept-logs-age", "1s")
	w.AwaitReady()
	w.Await("the log has expired", func() bool { return strings.Contains(w.Try("logs", task).Stderr, "not found") })
}
