//go:build e2e

package node

import (
	"bufio"
	"context"
	"encoding/json"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"strings"
	"syscall"
	"testing"
	"time"

	v1 "warren.io/warren/apis/v1"
	"warren.io/warren/e2e/artifacts"
	"warren.io/warren/e2e/harness"
	"warren.io/warren/runtime/manifest"
)

// checkResult checks the exit code of a command and words in its output.
func checkResult(t *testing.T, what string, r result, code int, out, err string) {
	t.Helper()
	if r.code != code || !strings.Contains(r.out, out) || !strings.Contains(r.err, err) {
		t.Errorf("%s: exit %d, want %d with %q and %q\nstdout: %s\nstderr: %s", what, r.code, code, out, err, r.out, r.err)
	}
	if out == "" && r.out != "" {
		t.Errorf("%s prints %q", what, r.out)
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
	checkResult(t, "diff of what is new", w.try("diff", "-f", one), 3, "+ service/one", "")
	checkResult(t, "dry run", w.try("apply", "-f", one, "--dry-run"), 0, "service/one created (dry run)\n", "")
	if n := len(w.list("services")); n != 0 {
		t.Errorf("a dry run made %d services", n)
	}
	r := w.run(service("stdin", image), artifacts.Warrenctl, "apply", "-f", one, "-f", more, "-f", "-", "--wait")
	checkResult(t, "apply", r, 0, "service/two created\n", "service/one: ")
	for _, name := range []string{"one", "two", "stdin"} {
		if s := w.service(name).Status; s.Ready != 1 || s.Desired != 1 {
			t.Errorf("after --wait %s has %+v", name, s)
		}
	}
	checkResult(t, "diff of what is there", w.try("diff", "-f", one), 0, "", "")
	checkResult(t, "apply again", w.try("apply", "-f", one, "--wait"), 0, "service/one unchanged\n", "")
	checkResult(t, "wait in vain", w.run(service("big", image+"resources: {reservations: {memory: 900Gi}}"), artifacts.Warrenctl, "apply", "-f", "-", "--wait", "--timeout", "5s"),
		4, "service/big created\n", "lacks memory")
	w.Ctl("delete", "service/big")

	// get
	checkResult(t, "table", w.try("get", "services"), 0, "NAME", "")
	checkResult(t, "wide", w.try("get", "tasks", "-o", "wide"), 0, "PID", "")
	checkResult(t, "names", w.try("get", "svc", "-o", "name"), 0, "service/one\nservice/stdin\n", "")
	checkResult(t, "one", w.try("get", "service/one", "service/two", "-o", "name"), 0, "service/one\nservice/two\n", "")
	checkResult(t, "selector", w.try("get", "tasks", "-l", "app=shop", "-o", "name"), 0, "task/two-1-", "")
	checkResult(t, "nodes", w.try("get", "nodes"), 0, "Ready", "")
	checkResult(t, "all", w.try("get", "all"), 0, "service/one", "")
	checkResult(t, "nothing of that name", w.try("get", "service/none"), 1, "", `warrenctl: service "none": not found`)
	checkResult(t, "nothing of that kind", w.try("get", "servces"), 2, "", "did you mean")
	checkResult(t, "no such flag", w.try("get", "services", "--sort"), 2, "", "unknown flag --sort")
	var svc v1.Service
	if err := json.Unmarshal([]byte(w.Ctl("get", "service/one", "-o", "json")), &svc); err != nil || svc.Metadata.Name != "one" || svc.Status.Ready != 1 {
		t.Errorf("json: %+v %v", svc, err)
	}
	yaml := filepath.Join(dir, "again.yaml")
	write(t, yaml, w.Ctl("get", "services", "-o", "yaml"))
	checkResult(t, "what get prints is applied without a change", w.try("diff", "-f", yaml), 0, "", "")

	// scale, describe, logs, graph, version, image
	checkResult(t, "scale", w.try("scale", "service/one=3"), 0, "service/one scaled to 3\n", "")
	w.Await("three run", func() bool { return w.service("one").Status.Ready == 3 })
	checkResult(t, "scale", w.try("scale", "service/one", "--replicas", "1"), 0, "service/one scaled to 1\n", "")
	w.Await("one is left, the oldest", func() bool { return w.service("one").Status.Tasks == 1 && len(w.tasks("one")) == 1 })
	task := w.awaitTask("one", "is the first", func(t *v1.Task) bool { return t.Spec.Slot == 1 && ready(t) })
	checkResult(t, "describe", w.try("describe", "task/"+task.Metadata.Name), 0, task.Status.Address, "")
	checkResult(t, "describe", w.try("describe", "service/one"), 0, task.Metadata.Name, "")
	checkResult(t, "logs", w.try("logs", task.Metadata.Name), 0, "hello: listening on", "")
	checkResult(t, "logs of a service", w.try("logs", "service/one", "--tail", "1"), 0, task.Metadata.Name+" | ", "")
	checkResult(t, "logs of nobody", w.try("logs", "none"), 1, "", "not found")
	checkResult(t, "graph", w.try("graph"), 0, "scheduler", "")
	checkResult(t, "version", w.try("version"), 0, "on node n1\n", "")
	contains(t, "images", w.Ctl("image", "list"), "warren.io/hello:1", "linux/")
	checkResult(t, "removing an image in use", w.try("image", "rm", "warren.io/hello:1"), 1, "", "uses it")
	checkResult(t, "removing none", w.try("image", "rm", "warren.io/none:1"), 1, "", "not found")
	checkResult(t, "importing what is no image", w.try("image", "import", one), 1, "", "not an image archive")
	checkResult(t, "importing half a copy", w.try("image", "import", partialFile(t, artifacts.HelloTar)), 1, "", "the archive is truncated;")

	// delete
	checkResult(t, "delete", w.try("delete", "service/one", "service/none"), 1, "", "not found")
	checkResult(t, "delete", w.try("delete", "-f", one, "-f", more), 0, "service/one deleted\n", "")
	checkResult(t, "delete", w.try("delete", "service/stdin"), 0, "service/stdin deleted\n", "")
	w.Await("no task is left", func() bool { return len(w.list("tasks")) == 0 })
	checkResult(t, "removing an image", w.try("image", "rm", "warren.io/hello:1"), 0, "image warren.io/hello:1 removed\n", "")
	w.awaitNoOrphans()
	elsewhere := w.try("--server", "unix:///tmp/nowhere.sock", "get", "all")
	checkResult(t, "no node there", elsewhere, 1, "", "try: ")
}

// stream is a running command.
type stream struct {
	t     *testing.T
	cmd   *exec.Cmd
	lines chan string
}

func (w *testNode) stream(args ...string) *stream {
	w.T.Helper()
	s := &stream{t: w.T, cmd: w.Command(context.Background(), artifacts.Warrenctl, args...), lines: make(chan string, 1000)}
	out, err := s.cmd.StdoutPipe()
	if err != nil {
		w.T.Fatal(err)
	}
	if err := s.cmd.Start(); err != nil {
		w.T.Fatal(err)
	}
	go func() {
		defer close(s.lines)
		for scan := bufio.NewScanner(out); scan.Scan(); {
			s.lines <- scan.Text()
		}
	}()
	return s
}

// until waits for a line that matches.
func (s *stream) until(pattern string) string {
	s.t.Helper()
	var seen []string
	late := time.After(harness.Timeout)
	for {
		select {
		case line, ok := <-s.lines:
			if seen = append(seen, line); ok && regexp.MustCompile(pattern).MatchString(line) {
				return line
			}
			if !ok {
				s.t.Fatalf("%q ended without %q: %q", s.cmd.Args, pattern, seen)
			}
		case <-late:
			s.t.Fatalf("%q does not print %q: %q", s.cmd.Args, pattern, seen)
		}
	}
}

// interrupt sends Ctrl-C.
func (s *stream) interrupt() {
	s.t.Helper()
	_ = s.cmd.Process.Signal(syscall.SIGINT)
	for range s.lines {
	}
	_ = s.cmd.Wait()
	if code := s.cmd.ProcessState.ExitCode(); code != 130 {
		s.t.Errorf("%q ended with %d after an interruption", s.cmd.Args, code)
	}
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
	tasks, events := w.stream("get", "tasks", "-w"), w.stream("events", "-w")
	w.Apply(service("web", image+"dependsOn: [{service: gate}]"))
	tasks.until(`^web-1-1 +Dependency`)
	w.Apply(service("gate", image))
	tasks.until(`^web-1-1 +Running`)
	task := w.awaitTask("web", "runs", ready)
	w.visit(task)
	logs, top := w.stream("logs", "-f", "service/web"), w.stream("top", "tasks", "-w", "--interval", "200ms")
	logs.until(`web-1-1 +\| hello: listening on`)
	if _, err := get(w.hostHTTP, "http://"+task.Status.Address+":8080/env?here"); err != nil {
		t.Error(err)
	}
	logs.until(`GET /env\?here from`)
	_, _ = get(w.hostHTTP, "http://"+task.Status.Address+":8080/crash") // no time to answer
	logs.until(`hello: crashing as told`)
	tasks.until(`^web-1-1 +Running +1 `)
	logs.until(`hello: listening on`)

	// The node ends, by a signal and by a kill, and returns: watches continue.
	for i, end := range []func(){w.terminate, w.KillWarren} {
		end()
		w.start()
		w.ready()
		if _, err := get(w.hostHTTP, fmt.Sprintf("http://%s:8080/env?there%d", task.Status.Address, i)); err != nil {
			t.Error(err)
		}
		logs.until(fmt.Sprintf(`GET /env\?there%d from`, i))
		w.Apply(service("web", image+fmt.Sprintf("env: {B: c%d}", i)), "--wait")
		events.until(`service/web +Updating`)
		tasks.until(fmt.Sprintf(`^web-1-%d +Running`, i+2))
		top.until(fmt.Sprintf(`^web-1-%d `, i+2))
		task = w.awaitTask("web", "runs", ready)
	}
	for _, s := range []*stream{tasks, events, logs, top} {
		s.interrupt()
	}
}

// TestMalformed checks that each of twenty mistakes is refused with its place, and that nothing else in the file is applied.
func TestMalformed(t *testing.T) {
	t.Parallel()
	w := startNode(t)
	data, err := os.ReadFile("../../runtime/manifest/testdata/spec.txt")
	if err != nil {
		t.Fatal(err)
	}
	lines := strings.Split(strings.TrimSpace(string(data)), "\n")
	unescape := strings.NewReplacer(`\n`, "\n  ", `\t`, "\t", `\\`, `\`)
	tried := 0
	for i := 0; i < len(lines); i += len(lines)/20 + 1 {
		bad, _, _ := strings.Cut(lines[i], " => ")
		text := service("good", image) + "---\napiVersion: warren.io/v1\nkind: Service\nmetadata:\n  name: web\nspec:\n  image: a:1\n  " + unescape.Replace(bad) + "\n"
		r := w.run(text, artifacts.Warrenctl, "apply", "-f", "-")
		if r.code != 1 || r.out != "" || !regexp.MustCompile(`(?m)^stdin:\d+: `).MatchString(r.err) || !strings.Contains(r.err, "nothing changed") {
			t.Errorf("%s: %+v", bad, r)
		}
		tried++
	}
	if n := len(w.list("services")); n != 0 || tried < 18 {
		t.Errorf("%d services were made, %d manifests tried", n, tried)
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
		if s := w.service(d.Object.Meta().Name).Status; s.Ready == 0 || s.Ready != s.Desired {
			t.Errorf("%s: %+v", d.Object.Key(), s)
		}
	}
	expectNames := w.Ctl("get", "services", "-l", "app=shop", "-o", "name")
	if expectNames != "service/orders\nservice/stock\nservice/web\n" {
		t.Errorf("app=shop finds %q", expectNames)
	}
}
