//go:build e2e

package cluster

import (
	"net/http"
	"strings"
	"testing"

	v1 "warren.io/warren/apis/v1"
	"warren.io/warren/e2e/harness"
)

// migrationOfRows works for half a minute on the volume of the database, which waits for it.
const migrationOfRows = `apiVersion: warren.io/v1
kind: Job
metadata: {name: migrate}
spec:
  image: warren.io/hello:1
  args: [-lines, "30", -rate, "1", -exit, "0"]
  mounts: [{path: /data, volume: db}]
  restart: {delay: 1s}
---
apiVersion: warren.io/v1
kind: Service
metadata: {name: db}
spec:
  image: warren.io/hello:1
  args: [-rows, /data/rows]
  env: [{name: VERSION, value: "2"}]
  mounts: [{path: /data, volume: db}]
  dependsOn: [{job: migrate}]
  update: {minHealthyTime: 1s}
`

// TestMigrationFollowsTheStandby takes the power of a node in the middle of a migration. After the promotion, that runs
// on the standby, and then the new version of its service. The old node adds no result when it returns.
func TestMigrationFollowsTheStandby(t *testing.T) {
	t.Parallel()
	m, a, b := startWithStandby(t, "10s")
	requestRows(a, http.MethodPost, onlyTask(a).Status.Address)
	m.Ctl("volume", "promote", "db") // a switchover, after which both nodes have the row
	awaitRowCount(b, "1")
	awaitStandby(m, "a")

	task := func(name string) v1.Task {
		for _, x := range harness.Items[v1.Task](m, "tasks") {
			if x.Metadata.Name == name {
				return x
			}
		}
		return v1.Task{}
	}
	m.Apply(migrationOfRows)
	m.Await("the migration runs", func() bool { return task("migrate.1").Status.PID != 0 })
	b.CutPower()
	m.AwaitNodes(v1.NodeDown, "b")
	if out := m.Try("why", "job/migrate").Out; !strings.Contains(out, "its data is on that node, in volume db") {
		t.Errorf("why does not say what the job waits for:\n%s", out)
	}

	m.Ctl("volume", "promote", "db", "--yes")
	m.Await("the migration runs on a", func() bool {
		next := task("migrate.2")
		return next.Spec.Node == "a" && !next.Status.StartedAt.IsZero()
	})
	if out := m.Try("why", "job/migrate").Out; !strings.Contains(out, "volume db went to node a") || strings.Contains(out, "terminating") {
		t.Errorf("why does not say that the job has followed its volume:\n%s", out)
	}
	m.Await("the migration completes", func() bool { return task("migrate.2").Status.Phase == v1.TaskComplete })
	m.Await("the new version has the row", func() bool {
		for _, x := range harness.Items[v1.Task](m, "tasks") {
			isNewVersion := x.Spec.Service == "db" && len(x.Spec.Env) > 0
			if isNewVersion && x.Status.Ready {
				return requestRows(a, http.MethodGet, x.Status.Address) == "1"
			}
		}
		return false
	})

	b.Start("run")
	m.Await("b has removed its task", func() bool { return task("migrate.1").Metadata.Name == "" })
	st := harness.Items[v1.Job](m, "jobs")[0].Status
	if st.Succeeded != 1 || st.Failed != 1 || st.Count != 2 {
		t.Errorf("status = %+v, want one failure and one success", st)
	}
}
