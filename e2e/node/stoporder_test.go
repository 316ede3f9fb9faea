//go:build e2e

package node

import (
	"encoding/json"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"strings"
	"testing"

	v1 "warren.io/warren/apis/v1"
	"warren.io/warren/e2e/harness"
)

// lifecycleDir returns a directory with the program testdata/lifecycle.
func lifecycleDir(t *testing.T) string {
	t.Helper()
	dir := t.TempDir()
	cmd := exec.Command("go", "build", "-o", dir, "./testdata/lifecycle")
	cmd.Env = append(os.Environ(), "CGO_ENABLED=0")
	if text, err := cmd.CombinedOutput(); err != nil {
		t.Fatalf("build: %v\n%s", err, text)
	}
	return dir
}

func TestClientStopsBeforeItsDependency(t *testing.T) {
	t.Parallel()
	dir, file := lifecycleDir(t), t.TempDir()+"/compose.yaml"
	w := startNode(t, "--allow-host-path", dir)
	write(t, file, fmt.Sprintf(`name: shop
services:
  db: {image: "warren.io/hello:1", ports: ["8088:8080"]}
  till:
    image: warren.io/hello:1
    user: root
    entrypoint: [/t/lifecycle, till, "db:8080", /t/result]
    healthcheck: {disable: true}
    depends_on: [db]
    stop_grace_period: 30s
    volumes: ["%s:/t"]
`, dir))
	stopTasks := func() { w.Warren("stop", "--tasks").Want(0, "") }
	start := func() { w.StartAlone("--allow-host-path", dir); w.AwaitReady() }
	const renamed = `{name: shop, services: {web: {image: "warren.io/hello:1", ports: ["8088:8080"]}}}`
	lastPID := 0
	for _, way := range []struct {
		name string
		stop func()
	}{
		{"stop --tasks", func() { stopTasks(); harness.Must(w.T, w.AwaitExit()); start() }},
		{"stop --tasks after kill -9", func() { w.KillWarren(); stopTasks(); start() }},
		{"delete -f", func() { w.Ctl("delete", "-f", file, "--wait") }},
		{"delete --set, and apply", func() { w.Ctl("delete", "--set", "shop"); w.Ctl("apply", "-f", file) }},
		{"prune", func() { w.Apply(renamed, "--prune", "--force") }},
	} {
		w.Ctl("apply", "-f", file)
		isNew := func(t v1.Task) bool { return ready(t) && t.Status.PID != lastPID }
		lastPID = w.AwaitTask("shop-till", "runs", isNew).Status.PID
		w.AwaitCtl("exec", "service/shop-till", "--", "/hello", "-connect", "db:8080", "-exit", "0")
		way.stop()
		var result []byte
		w.Await("the till has stopped", func() bool {
			result, _ = os.ReadFile(dir + "/result")
			return len(result) > 0
		})
		if string(result) != "saved" {
			t.Errorf("%s: %s", way.name, result)
		}
		os.Remove(dir + "/result")
	}
	w.Await("only web is left", func() bool {
		return len(harness.Items[json.RawMessage](w, "tasks")) == 1 && len(harness.Items[json.RawMessage](w, "vips")) == 1
	})
}

func TestComposePollerNeverRunsTwice(t *testing.T) {
	t.Parallel()
	dir := lifecycleDir(t)
	w := startNode(t, "--allow-host-path", dir)
	file := t.TempDir() + "/compose.yaml"
	apply := func(version int) harness.Result {
		write(t, file, fmt.Sprintf(`name: site
x-tool: &tool {image: "warren.io/hello:1", user: root, restart: always, volumes: ["%s:/t:ro"], healthcheck: {disable: true}}
services:
  plc: {<<: *tool, entrypoint: [/t/lifecycle, plc]}
  poller: {<<: *tool, entrypoint: [/t/lifecycle, poller, "plc:502"], depends_on: [plc], environment: [V=%d]}
  backend: {image: "warren.io/hello:1", container_name: backend, environment: [V=%[2]d]}
`, dir, version))
		return w.Try("apply", "-f", file)
	}
	expectConnections := func(want ...string) {
		t.Helper()
		var got []string
		w.Await("the poller connects", func() bool {
			got = regexp.MustCompile("opened|closed").FindAllString(w.Try("logs", "service/site-plc").Out, -1)
			return len(got) >= len(want)
		})
		if fmt.Sprint(got) != fmt.Sprint(want) {
			t.Fatalf("the PLC has seen %v, want %v", got, want)
		}
	}
	if r := apply(1); r.Code != 0 || strings.Contains(r.Stderr, "unlike with Docker") {
		t.Fatalf("the first apply: %+v", r)
	}
	expectConnections("opened")
	visit(w, w.AwaitTask("site-backend", "runs", ready))

	contains(t, "the note of apply", apply(2).Stderr, "site-backend, site-poller: unlike with Docker", "warrenctl help compose")
	w.Await("the backend runs beside its successor", func() bool {
		all := w.CurrentTasks("site-backend")
		return len(all) == 2 && ready(all[0]) && ready(all[1])
	})
	expectConnections("opened", "closed", "opened")
	w.Ctl("delete", "task", w.AwaitTask("site-poller", "runs", ready).Metadata.Name)
	expectConnections("opened", "closed", "opened", "closed", "opened")
}

func TestComposeTaskKeepsItsFilesOverShutdown(t *testing.T) {
	t.Parallel()
	w := startNode(t)
	w.Apply(`{name: shop, services: {web: {image: "warren.io/hello:1"}}}`)
	pid := w.AwaitTask("shop-web", "runs", ready).Status.PID
	write(t, fmt.Sprintf("/proc/%d/root/note", pid), "kept")
	copies := func() int {
		found, _ := filepath.Glob(w.DataDir + "/containerd/*/snapshots/*/fs/note")
		return len(found)
	}
	for _, flag := range []string{"--tasks", "--all"} {
		w.Warren("stop", flag).Want(0, "")
		harness.Must(w.T, w.AwaitExit())
		w.StartAlone()
		w.AwaitReady()
		pid = w.AwaitTask("shop-web", "runs", func(t v1.Task) bool { return ready(t) && t.Status.PID != pid }).Status.PID
		if _, err := os.Stat(fmt.Sprintf("/proc/%d/root/note", pid)); err != nil || copies() != 1 {
			t.Fatalf("after stop %s: %d copies, %v", flag, copies(), err)
		}
	}
	w.Ctl("delete", "--set", "shop", "--wait")
	if copies() > 0 {
		t.Error("the files of a deleted task are left")
	}
}
