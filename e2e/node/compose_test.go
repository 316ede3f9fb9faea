//go:build e2e

package node

import (
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"golang.org/x/tools/txtar"

	"warren.io/warren/apis/meta"
	v1 "warren.io/warren/apis/v1"
	"warren.io/warren/e2e/harness"
)

// applications are Compose files in the style of well-known ones, which share a node, with the port of each.
var applications = map[string]int{"photos": 2283, "uptime": 3001, "stats": 3000, "social": 3003, "papers": 8000, "login": 9000,
	"visits": 8001, "cloud": 8080, "forge": 3002, "hole": 8053}

// TestCompose runs ten applications as their files say. They find each other by name, and keep their data over applies and power cuts.
func TestCompose(t *testing.T) {
	t.Parallel()
	w := startNode(t)
	dirs := t.TempDir()
	apply := func(more ...string) (said string) {
		for _, name := range meta.SortedKeys(applications) {
			said += w.Ctl(append([]string{"apply", "-f", filepath.Join(dirs, name, "compose.yaml")}, more...)...)
		}
		return said
	}
	for name := range applications {
		unpackProject(t, "../../runtime/compose/testdata/"+name+".txtar", filepath.Join(dirs, name))
	}
	if err := os.WriteFile(filepath.Join(dirs, "visits", ".env"), []byte("BASE_URL=http://visits.example\n"), 0o600); err != nil {
		t.Fatal(err)
	}
	apply()
	awaitAllTasks(w)
	for name, port := range applications {
		w.Await(name+" answers", func() bool { return strings.HasPrefix(answerAt(w, fmt.Sprintf("127.0.0.1:%d", port)), name+"-") })
	}
	probe := taskWithTools(w, "probe", "networks: [visits-default]\ndns: {searches: [visits.warren]}")
	for name, service := range map[string]string{"visits_events_db": "visits-visits-events-db", "visits_db": "visits-visits-db", "db.stats": "stats-db"} {
		w.Await(name+" leads to "+service, func() bool {
			return lookup(w, probe, name) == harness.Item[v1.VIP](w, "vips", service).Spec.AllPortsAddress
		})
	}

	before := map[string]string{}
	for _, s := range servicesWithRows(w) {
		task := w.AwaitTask(s, "runs", ready)
		for range 3 {
			if _, err := w.Browser().Post("http://"+task.Status.Address+":8080/rows", "text/plain", nil); err != nil {
				t.Fatal(err)
			}
		}
		before[s] = countRows(w, task)
	}
	if len(before) < len(applications) {
		t.Errorf("only %d of them keep something: %v", len(before), before)
	}
	for line := range strings.Lines(apply("--prune")) {
		if !strings.HasSuffix(line, " unchanged\n") {
			t.Errorf("applied again: %s", line)
		}
	}
	w.Ctl("restart", "service/stats-db", "service/cloud-app")
	w.CutPower()
	w.StartAlone()
	w.AwaitReady()
	awaitAllTasks(w)
	for s, rows := range before {
		w.Await(s+" has its "+rows+" rows", func() bool { return countRows(w, w.AwaitTask(s, "runs", ready)) == rows })
	}
}

// unpackProject writes the files of an archive to a directory.
func unpackProject(t *testing.T, archive, dir string) {
	t.Helper()
	a, err := txtar.ParseFile(archive)
	if err != nil {
		t.Fatal(err)
	}
	for _, f := range a.Files {
		path := filepath.Join(dir, f.Name)
		if f.Name == "manifests.yaml" || f.Name == "remarks.txt" {
			continue
		}
		if err := errors.Join(os.MkdirAll(filepath.Dir(path), 0o755), os.WriteFile(path, f.Data, 0o600)); err != nil {
			t.Fatal(err)
		}
	}
}

// awaitAllTasks waits until all tasks of all services are ready.
func awaitAllTasks(w *harness.Node) {
	w.T.Helper()
	for _, s := range harness.Items[v1.Service](w, "services") {
		w.Await(s.Metadata.Name+" runs", func() bool {
			status := w.Service(s.Metadata.Name).Status
			return status.Desired > 0 && status.Ready == status.Desired && status.Updated == status.Desired
		})
	}
}

// servicesWithRows returns the services that keep rows.
func servicesWithRows(w *harness.Node) (names []string) {
	for _, s := range harness.Items[v1.Service](w, "services") {
		if slices.Contains(s.Spec.Args, "-rows") {
			names = append(names, s.Metadata.Name)
		}
	}
	return names
}
