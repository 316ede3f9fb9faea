//go:build e2e

package node

import (
	"encoding/json"
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"testing"

	v1 "warren.io/warren/apis/v1"
	"warren.io/warren/e2e/artifacts"
	"warren.io/warren/e2e/harness"
	"warren.io/warren/runtime/manifest"
)

// checkResult checks the exit code of a command and words in its output.
func checkResult(t *testing.T, what string, r harness.Result, code int, out, err string) {
	t.Helper()
	if r.Code != code || !strings.Contains(r.Out, out) || !strings.Contains(r.Stderr, err) {
		t.Errorf("%s: exit %d, want %d with %q and %q\nstdout: %s\nstderr: %s", what, r.Code, code, out, err, r.Out, r.Stderr)
	}
	if out == "" && r.Out != "" {
		t.Errorf("%s prints %q", what, r.Out)
	}
}

// TestVerbs follows somebody who works with a single node for a day.
func TestVerbs(t *testing.T) {
	t.Parallel()
	w := startNode(t)
	dir := t.TempDir()
	one, more := filepath.Join(dir, "one.yaml"), filepath.Join(dir, "more")
	write(t, one, service("one", image))
	write(t, filepath.Join(more, "two.yaml"), service("two", image+"env: {A: b}\nlabels: {app: shop}"))
	write(t, filepath.Join(more, "deep", "three.yaml"), service("three", image))

	// apply and diff
	checkResult(t, "diff of what is new", w.Try("diff", "-f", one), 3, "+ service/one", "")
	checkResult(t, "dry run", w.Try("apply", "-f", one, "--dry-run"), 0, "service/one created (dry run)\n", "")
	if n := len(harness.Items[json.RawMessage](w, "services")); n != 0 {
		t.Errorf("a dry run made %d services", n)
	}
	r := w.Feed(service("stdin", image), "apply", "-f", one, "-f", more, "-f", "-", "--wait")
	checkResult(t, "apply", r, 0, "service/two created\n", "service/one: ")
	for _, name := range []string{"one", "two", "stdin"} {
		if s := w.Service(name).Status; s.Ready != 1 || s.Desired != 1 {
			t.Errorf("after --wait %s has %+v", name, s)
		}
	}
	checkResult(t, "diff of what is there", w.Try("diff", "-f", one), 0, "", "")
	checkResult(t, "apply again", w.Try("apply", "-f", one, "--wait"), 0, "service/one unchanged\n", "")
	checkResult(t, "wait in vain", w.Feed(service("big", image+"resources: {reservations: {memory: 900Gi}}"), "apply", "-f", "-", "--wait", "--timeout", "5s"),
		4, "service/big created\n", "lacks memory")
	w.Ctl("delete", "service/big")

	// get
	checkResult(t, "table", w.Try("get", "services"), 0, "NAME", "")
	checkResult(t, "wide", w.Try("get", "tasks", "-o", "wide"), 0, "PID", "")
	checkResult(t, "names", w.Try("get", "svc", "-o", "name"), 0, "service/one\nservice/stdin\n", "")
	checkResult(t, "one", w.Try("get", "service/one", "service/two", "-o", "name"), 0, "service/one\nservice/two\n", "")
	checkResult(t, "selector", w.Try("get", "tasks", "-l", "app=shop", "-o", "name"), 0, "task/two-1-", "")
	checkResult(t, "nodes", w.Try("get", "nodes"), 0, "Ready", "")
	checkResult(t, "all", w.Try("get", "all"), 0, "service/one", "")
	checkResult(t, "nothing of that name", w.Try("get", "service/none"), 1, "", `warrenctl: service "none": not found`)
	checkResult(t, "nothing of that kind", w.Try("get", "servces"), 2, "", "did you mean")
	checkResult(t, "no such flag", w.Try("get", "services", "--sort"), 2, "", "unknown flag --sort")
	var svc v1.Service
	if err := json.Unmarshal([]byte(w.Ctl("get", "service/one", "-o", "json")), &svc); err != nil || svc.Metadata.Name != "one" || svc.Status.Ready != 1 {
		t.Errorf("json: %+v %v", svc, err)
	}
	yaml := filepath.Join(dir, "again.yaml")
	write(t, yaml, w.Ctl("get", "services", "-o", "yaml"))
	checkResult(t, "what get prints is applied without a change", w.Try("diff", "-f", yaml), 0, "", "")

	// scale, describe, logs, graph, version, image
	checkResult(t, "scale", w.Try("scale", "service/one=3"), 0, "service/one scaled to 3\n", "")
	w.Await("three run", func() bool { return w.Service("one").Status.Ready == 3 })
	checkResult(t, "scale", w.Try("scale", "service/one", "--replicas", "1"), 0, "service/one scaled to 1\n", "")
	w.Await("one is left, the oldest", func() bool { return w.Service("one").Status.Tasks == 1 && len(w.Tasks("one")) == 1 })
	task := w.AwaitTask("one", "is the first", func(t v1.Task) bool { return t.Spec.Slot == 1 && ready(t) })
	checkResult(t, "describe", w.Try("describe", "task/"+task.Metadata.Name), 0, task.Status.Address, "")
	checkResult(t, "describe", w.Try("describe", "service/one"), 0, task.Metadata.Name, "")
	checkResult(t, "logs", w.Try("logs", task.Metadata.Name), 0, "hello: listening on", "")
	checkResult(t, "logs of a service", w.Try("logs", "service/one", "--tail", "1"), 0, task.Metadata.Name+" | ", "")
	checkResult(t, "logs of nobody", w.Try("logs", "none"), 1, "", "not found")
	checkResult(t, "graph", w.Try("graph"), 0, "scheduler", "")
	checkResult(t, "version", w.Try("version"), 0, "on node n1\n", "")
	contains(t, "images", w.Ctl("image", "list"), "warren.io/hello:1", "linux/")
	checkResult(t, "removing an image in use", w.Try("image", "rm", "warren.io/hello:1"), 1, "", "uses it")
	checkResult(t, "removing none", w.Try("image", "rm", "warren.io/none:1"), 1, "", "not found")
	checkResult(t, "importing what is no image", w.Try("image", "import", one), 1, "", "not an image archive")
	checkResult(t, "importing half a copy", w.Try("image", "import", partialFile(t, artifacts.HelloTar)), 1, "", "the archive is truncated;")

	// delete
	checkResult(t, "delete", w.Try("delete", "service/one", "service/none"), 1, "", "not found")
	checkResult(t, "delete", w.Try("delete", "-f", one, "-f", more), 0, "service/one deleted\n", "")
	checkResult(t, "delete", w.Try("delete", "service/stdin"), 0, "service/stdin deleted\n", "")
	w.Await("no task is left", func() bool { return len(harness.Items[json.RawMessage](w, "tasks")) == 0 })
	checkResult(t, "removing an image", w.Try("image", "rm", "warren.io/hello:1"), 0, "image warren.io/hello:1 removed\n", "")
	awaitNoOrphans(w)
	elsewhere := w.Try("--server", "unix:///tmp/nowhere.sock", "get", "all")
	checkResult(t, "no node there", elsewhere, 1, "", "try: ")
}

// partialFile returns an incomplete copy of a file.
func partialFile(t *testing.T, path string) string {
	t.Helper()
	whole, err := os.ReadFile(path)
	if err != nil {
		t.Fatal(err)
	}
	path = filepath.Join(t.TempDir(), "half.tar")
	if err := os.WriteFile(path, whole[:len(whole)/2], 0o600); err != nil {
		t.Fatal(err)
	}
	return path
}

func TestStreams(t *testing.T) {
	t.Parallel()
	w := startNode(t)
	tasks, events := w.Begin("get", "tasks", "-w"), w.Begin("events", "-w")
	w.Apply(service("web", image+"dependsOn: [{service: gate}]"))
	tasks.AwaitLine(`^web-1-1 +Dependency`)
	w.Apply(service("gate", image))
	tasks.AwaitLine(`^web-1-1 +Running`)
	task := w.AwaitTask("web", "runs", ready)
	visit(w, task)
	logs, top := w.Begin("logs", "-f", "service/web"), w.Begin("top", "tasks", "-w", "--interval", "200ms")
	logs.AwaitLine(`web-1-1 +\| hello: listening on`)
	if err := w.Visit("http://" + task.Status.Address + ":8080/env?here").Err; err != nil {
		t.Error(err)
	}
	logs.AwaitLine(`GET /env\?here from`)
	w.Visit("http://" + task.Status.Address + ":8080/crash") // no time to answer
	logs.AwaitLine(`hello: crashing as told`)
	tasks.AwaitLine(`^web-1-1 +Running +1 `)
	logs.AwaitLine(`hello: listening on`)

	// The node ends, by a signal and by a kill, and returns: watches continue.
	for i, end := range []func(){w.Terminate, w.KillWarren} {
		end()
		w.StartAlone()
		w.AwaitReady()
		if err := w.Visit(fmt.Sprintf("http://%s:8080/env?there%d", task.Status.Address, i)).Err; err != nil {
			t.Error(err)
		}
		logs.AwaitLine(fmt.Sprintf(`GET /env\?there%d from`, i))
		w.Apply(service("web", image+fmt.Sprintf("env: {B: c%d}", i)), "--wait")
		events.AwaitLine(`service/web +Updating`)
		tasks.AwaitLine(fmt.Sprintf(`^web-1-%d +Running`, i+2))
		top.AwaitLine(fmt.Sprintf(`^web-1-%d `, i+2))
		task = w.AwaitTask("web", "runs", ready)
	}
	for _, s := range []*harness.Process{tasks, events, logs, top} {
		s.Stop(os.Interrupt).Want(130, "")
	}
}

// TestExamples checks every example, and applies all of them at once.
func TestExamples(t *testing.T) {
	t.Parallel()
	w := startNode(t)
	docs, err := manifest.Read(nil, "../../manifests/examples")
	if err != nil {
		t.Fatal(err)
	}
	w.Ctl("apply", "-f", "../../manifests/examples/site", "--dry-run") // these need a network and a domain of one's own
	w.Ctl("apply", "-f", "../../manifests/examples", "--wait")
	for _, d := range docs {
		if d.Object.Key().Kind != v1.ServiceKind.Name {
			continue
		}
		if s := w.Service(d.Object.Meta().Name).Status; s.Ready == 0 || s.Ready != s.Desired {
			t.Errorf("%s: %+v", d.Object.Key(), s)
		}
	}
	expectNames := w.Ctl("get", "services", "-l", "app=shop", "-o", "name")
	if expectNames != "service/orders\nservice/stock\nservice/web\n" {
		t.Errorf("app=shop finds %q", expectNames)
	}
}
