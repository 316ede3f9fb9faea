//go:build e2e

package cluster

import (
	"encoding/json"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	v1 "warren.io/warren/apis/v1"
	"warren.io/warren/e2e/artifacts"
	"warren.io/warren/e2e/harness"
)

const cronJobs = `apiVersion: warren.io/v1
kind: Secret
metadata: {name: db}
spec: {stringData: {password: s3cr3t}}
---
apiVersion: warren.io/v1
kind: Volume
metadata: {name: data}
---
apiVersion: warren.io/v1
kind: CronJob
metadata: {name: fails}
spec:
  schedule: "@every 5s"
  node: a
  failedJobsHistoryLimit: 100
  jobTemplate:
    image: warren.io/hello:1
    user: "0"
    args: [-follow, /secret/password, -rows, /data/rows, -fail-after, 200ms]
    backoffLimit: 0
    mounts: [{secret: db, path: /secret}, {volume: data, path: /data}]
---
apiVersion: warren.io/v1
kind: CronJob
metadata: {name: works}
spec:
  schedule: "@every 5s"
  node: a
  successfulJobsHistoryLimit: 2
  jobTemplate: {image: "warren.io/hello:1", args: [-lines, "1", -exit, "0"]}
---
apiVersion: warren.io/v1
kind: CronJob
metadata: {name: anywhere}
spec:
  schedule: "@every 5s"
  timeZone: Europe/Berlin
  jobTemplate: {image: "warren.io/hello:1", args: [-lines, "1", -exit, "0"], placement: {constraints: [node.name == m]}}
`

// TestCronJobWhileCutOff: a worker runs its CronJobs without a manager, also after a reboot, and the cluster shows the runs afterwards.
func TestCronJobWhileCutOff(t *testing.T) {
	t.Parallel()
	c := harness.New(t)
	m, a := c.Add("m"), c.Add("a")
	m.StartCluster()
	a.Join(m)
	testCronJobs(c, m, a)
}

// TestCronJobWithoutQuorum: so does a manager without a majority.
func TestCronJobWithoutQuorum(t *testing.T) {
	t.Parallel()
	c := harness.New(t)
	m, a, b := c.Add("m"), c.Add("a"), c.Add("b")
	m.StartCluster()
	a.JoinAs("manager", m)
	b.JoinAs("manager", m)
	m.AwaitQuorum(m, a, b)
	testCronJobs(c, m, a)
}

func testCronJobs(c *harness.Cluster, m, a *harness.Node) {
	m.AwaitNodes(v1.NodeReady, "a")
	m.Ctl("image", "import", artifacts.HelloTar)        // the node has to fetch it from there
	for _, suspend := range []string{"true", "false"} { // the node prepares before any run needs it
		m.Apply(strings.ReplaceAll(cronJobs, "  node: a\n", "  node: a\n  suspend: "+suspend+"\n"))
		m.Ctl("wait", "cronjob/fails", "cronjob/works", "cronjob/anywhere", "--for", "condition=Ready", "--timeout", "60s")
	}
	if err := a.Cut(); err != nil {
		c.T.Fatal(err)
	}
	alone := []string{awaitFinishedRun(a, time.Now())}
	a.CutPower()
	if err := a.Cut(); err != nil {
		c.T.Fatal(err)
	}
	a.Start("run")
	alone = append(alone, awaitFinishedRun(a, time.Now()))
	m.AwaitOutput("node a is not responding", "why", "cronjob/fails")
	if err := a.Heal(); err != nil {
		c.T.Fatal(err)
	}
	for _, job := range alone {
		c.Await("the cluster shows "+job+" with its exit code and log", func() bool {
			return strings.Count(m.Try("logs", job+".1").Out, "s3cr3t") == 1 && slices.ContainsFunc(harness.Items[v1.Task](m, "tasks"), func(t v1.Task) bool {
				return t.Spec.Job == job && t.Spec.Node == "a" && t.Status.ExitCode != nil && *t.Status.ExitCode == 1
			})
		})
	}
	checkAllRunsAreKnown(c, m)
	c.Await("the logs outlast the node's record of the run", func() bool {
		return strings.Contains(m.Try("logs", alone[0]+".1").Out, "s3cr3t") && !slices.ContainsFunc(ledger(a), func(r ledgerRun) bool { return r.Job.Metadata.Name == alone[0] })
	})
	c.T.Log("\n" + m.Ctl("get", "cronjobs,jobs,tasks") + m.Ctl("describe", "cronjob", "fails") + m.Ctl("why", "cronjob/works"))
	m.Ctl("delete", "cronjobs", "--all")
	c.Await("nothing is left", func() bool {
		return len(harness.Items[v1.Job](m, "jobs"))+len(harness.Items[v1.Task](m, "tasks"))+len(harness.Items[v1.Delivery](m, "deliveries"))+len(ledger(a)) == 0
	})
	if out := m.Ctl("logs", "cronjob/fails"); !strings.Contains(out, alone[0]+".1 | ") {
		c.T.Errorf("logs of the deleted CronJob = %q, want those of %s from the worker", out, alone[0])
	}
}

// checkAllRunsAreKnown checks that each scheduled time has a job or counts as missed, and that the histories are bounded.
func checkAllRunsAreKnown(c *harness.Cluster, m *harness.Node) {
	c.Await("each run has a job or a record, and old ones are pruned", func() bool {
		jobs, complete := map[string]int64{}, map[string]int{}
		for _, j := range harness.Items[v1.Job](m, "jobs") {
			name := j.Metadata.Labels[v1.CronJobLabel]
			if jobs[name]++; v1.JobSummary(&j) == v1.ConditionComplete {
				complete[name]++
			}
		}
		return complete["works"] == 2 && complete["anywhere"] == 3 && slices.ContainsFunc(harness.Items[v1.CronJob](m, "cronjobs"), func(x v1.CronJob) bool {
			return x.Metadata.Name == "fails" && jobs["fails"]+x.Status.MissedTotal == x.Status.Cursor.Unix()/5-x.Metadata.Created.Unix()/5
		})
	})
}

type ledgerRun struct {
	Scheduled time.Time
	Job       v1.Job
}

// ledger returns the runs of the CronJob fails that the machine has on its disk.
func ledger(m *harness.Node) []ledgerRun {
	var entry struct{ Runs []ledgerRun }
	data, _ := os.ReadFile(filepath.Join(m.DataDir, "cronjobs", "fails.json"))
	_ = json.Unmarshal(data, &entry)
	return entry.Runs
}

// awaitFinishedRun returns the job of a run that was scheduled after a time, once the machine has finished it.
func awaitFinishedRun(m *harness.Node, after time.Time) (job string) {
	m.Await(m.Name+" has finished a run", func() bool {
		return slices.ContainsFunc(ledger(m), func(r ledgerRun) bool {
			job = r.Job.Metadata.Name
			return r.Scheduled.After(after) && r.Job.Status.Finished()
		})
	})
	return job
}
