//go:build e2e

package node

import (
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"testing"

	v1 "warren.io/warren/apis/v1"
	"warren.io/warren/e2e/harness"
)

// TestComposeDependencies checks restart and required of depends_on, group_add, and the label of the set on tasks.
func TestComposeDependencies(t *testing.T) {
	t.Parallel()
	w := startNode(t)
	file := func(version int) string {
		return fmt.Sprintf(`name: shop
services:
  db: {image: "warren.io/hello:1", environment: {V: "%d"}}
  seed: {image: "warren.io/hello:1", command: [-exit, "1"], restart: "no"}
  app:
    image: warren.io/hello:1
    user: "1000:1000"
    group_add: [44, "4711"]
    depends_on:
      db: {condition: service_started, restart: true}
      seed: {condition: service_completed_successfully, required: false}
  stranger: {image: "warren.io/hello:1", group_add: [nosuch]}
  plain: {image: "warren.io/hello:1", depends_on: [db]}
  strict: {image: "warren.io/hello:1", depends_on: {seed: {condition: service_completed_successfully}}}
`, version)
	}
	w.Apply(file(1))
	app, plain := w.AwaitTask("shop-app", "runs although seed has failed", ready), w.AwaitTask("shop-plain", "runs", ready)
	w.AwaitTask("shop-strict", "waits", func(t v1.Task) bool { return t.Status.Reason == v1.ReasonDependency })
	w.AwaitTask("shop-stranger", "is rejected", func(t v1.Task) bool { return strings.Contains(t.Status.Message, `group "nosuch" is not in`) })
	status, _ := os.ReadFile(fmt.Sprintf("/proc/%d/status", app.Status.PID))
	contains(t, "status of the process", string(status), "Groups:\t44 1000 4711")
	w.Await("the version of db is known", func() bool {
		for _, s := range harness.Items[v1.Service](w, "services") {
			if d := s.Status.Dependencies; d != nil && d.Versions["shop-db"] != "" {
				return true
			}
		}
		return false
	})

	w.Apply(file(2))
	next := w.AwaitTask("shop-app", "is replaced", func(t v1.Task) bool { return ready(t) && t.Metadata.Name != app.Metadata.Name })
	if db := w.AwaitTask("shop-db", "runs", ready); db.Metadata.Name == "shop-db-1-1" || next.Status.StartedAt.Before(db.Status.StartedAt) {
		t.Errorf("app has started at %s, %s at %s", next.Status.StartedAt, db.Metadata.Name, db.Status.StartedAt)
	}
	if now := w.AwaitTask("shop-plain", "runs", ready); now.Status.PID != plain.Status.PID {
		t.Error("a service without restart was restarted")
	}
}

// TestTasksOfSet checks that tasks get the label of their service's set in place, and are not pruned for it.
func TestTasksOfSet(t *testing.T) {
	t.Parallel()
	w := startNode(t)
	w.Apply(service("web", image) + service("other", image))
	before := w.AwaitTask("web", "runs", ready)
	w.Apply(service("web", image)+service("api", image), "--set", "shop")
	w.AwaitTask("api", "runs", ready)
	w.Await("the tasks are listed", func() bool {
		return strings.Join(strings.Fields(w.Ctl("get", "tasks", "-l", "warren.io/set=shop", "-o", "name")), " ") == "task/api-1-1 task/web-1-1"
	})
	w.Apply(service("web", image)+service("api", image), "--set", "shop", "--prune")
	if now := w.AwaitTask("web", "runs", ready); now.Status.PID != before.Status.PID {
		t.Error("the label has restarted the task")
	}
}

// TestMissingHostPaths checks that a missing directory is created as by Docker, and that apply names the paths that no node allows.
func TestMissingHostPaths(t *testing.T) {
	t.Parallel()
	dir := t.TempDir()
	write(t, dir+"/srv/file", "")
	w := startNode(t, "--allow-host-path", dir+"/srv")
	project := filepath.Join(t.TempDir(), "compose.yaml")
	write(t, project, strings.ReplaceAll(`name: p
services:
  short: {image: "warren.io/hello:1", volumes: ["DIR/srv/a/b:/data"]}
  long: {image: "warren.io/hello:1", volumes: [{type: bind, source: DIR/srv/c, target: /data}]}
  out: {image: "warren.io/hello:1", volumes: ["DIR/x:/x", "DIR/x/y:/y", "DIR/z:/z"]}
`, "DIR", dir))
	w.Await("the node reports its paths", func() bool { return strings.Contains(w.Ctl("get", "nodes", "-o", "yaml"), "hostPaths") })
	said := w.Try("apply", "-f", project).Must().Stderr
	contains(t, "warning", said, strings.ReplaceAll("cluster set allow-host-path=DIR/x allow-host-path=DIR/z\n", "DIR", dir))
	task := w.AwaitTask("p-short", "runs", ready)
	w.Ctl("cp", project, task.Metadata.Name+":/data/copy")
	if _, err := os.Stat(dir + "/srv/a/b/copy"); err != nil {
		t.Error(err)
	}
	w.AwaitTask("p-long", "fails", func(t v1.Task) bool { return strings.Contains(t.Status.Message, "/srv/c does not exist") })
	w.AwaitTask("p-out", "is pending", func(t v1.Task) bool { return len(t.Status.Pending) > 0 })
	for _, name := range []string{"/srv/c", "/x", "/z"} {
		if _, err := os.Stat(dir + name); err == nil {
			t.Errorf("%s was created", name)
		}
	}
}
