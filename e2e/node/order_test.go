//go:build e2e

package node

import (
	"encoding/json"
	"fmt"
	"path/filepath"
	"strings"
	"testing"

	v1 "warren.io/warren/apis/v1"
	"warren.io/warren/e2e/harness"
)

// TestMigrationInOrder changes a database, its migration and an application together, by a kiosk's directory and by apply. The database
// gets another port each time, so the migration reaches only the version that belongs to it. It works for 4s after that.
func TestMigrationInOrder(t *testing.T) {
	t.Parallel()
	shop := func(port, code int) string {
		return service("db", image+fmt.Sprintf("env: {PORT: '%d'}\nreadiness: {tcp: {port: %[1]d}}\nupdate: {order: StopFirst, minHealthyTime: 500ms}", port)) +
			service("migrate", image+fmt.Sprintf("args: [-connect, 'db:%d', -lines, '8', -rate, '2', -exit, '%d']\n", port, code)+
				"restart: {policy: Never}\nupdate: {minHealthyTime: 500ms}\ndependsOn: [{service: db}]") +
			service("web", image+fmt.Sprintf("env: {VERSION: '%d'}\nupdate: {minHealthyTime: 500ms}\n", port)+
				"dependsOn: [{service: migrate, condition: Completed}]")
	}
	file := filepath.Join(t.TempDir(), "boot", "shop.yaml")
	write(t, file, shop(8001, 0))
	w := startNode(t, "--manifests", filepath.Dir(file))
	set := func() v1.SetStatus { return harness.First[v1.Set](w, "sets").Status }
	healthy := func() bool { return set().Conditions.Find(v1.ConditionHealthy).Reason == "Running" }
	migrated := func() v1.Task {
		t.Helper()
		all := w.Tasks("migrate")
		last := all[len(all)-1]
		if last.Status.Phase != v1.TaskComplete {
			t.Fatalf("the migration has not completed: %s", w.Ctl("get", "tasks", "-o", "wide"))
		}
		return last
	}
	w.Await("the shop runs", func() bool { return len(harness.Items[json.RawMessage](w, "sets")) == 1 && healthy() })

	write(t, file, shop(8002, 0))
	web := awaitVersion(w, "8002")
	if m := migrated(); len(set().Failed) > 0 || m.Metadata.Name != "migrate-1-2" || web.Status.StartedAt.Before(m.Status.FinishedAt) {
		t.Fatalf("web has started at %s; %s: %+v; %+v", web.Status.StartedAt, m.Metadata.Name, m.Status, set())
	}

	// This one runs for longer than a set needs to become healthy, and fails. The rollback changes the database again.
	write(t, file, strings.Replace(shop(8002, 3), "'8'", "'24'", 1))
	w.Await("the set names the migration", func() bool {
		return strings.Contains(set().Conditions.Find(v1.ConditionHealthy).Message, "service migrate: 0 of 1 tasks have completed")
	})
	w.Await("it is rolled back", func() bool {
		st := set()
		if len(st.Failed) == 0 && st.Conditions.Find(v1.ConditionHealthy).Reason == "Running" {
			t.Fatal("the set is healthy while its migration runs")
		}
		return len(st.Failed) == 1
	})
	awaitVersion(w, "8001")
	if m := migrated(); !m.Status.StartedAt.IsZero() {
		t.Errorf("the rollback has run the earlier migration again, as %s", m.Metadata.Name)
	}

	job := service("job", image+"args: [-lines, '8', -rate, '2', -exit, '3']\nrestart: {policy: Never}\nupdate: {minHealthyTime: 500ms}")
	w.Apply(service("report", image+"dependsOn: [{service: job, condition: Completed}]"))
	if r := w.Feed(job, "apply", "-f", "-", "--wait"); r.Code != 3 || !strings.Contains(r.Stderr, "it has not completed yet") {
		t.Errorf("apply --wait of a job that fails: %+v", r)
	}
}
