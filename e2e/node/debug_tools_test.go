//go:build e2e

package node

import (
	"encoding/json"
	"fmt"
	"os"
	"path/filepath"
	"regexp"
	"strings"
	"syscall"
	"testing"

	v1 "warren.io/warren/apis/v1"
	"warren.io/warren/e2e/harness"
)

func debugArgs(target string, rest ...string) []string {
	return append([]string{"debug", target, "--image", "warren.io/hello:1"}, rest...)
}

// startDebugger runs a command until it has printed a line, and returns its task.
func startDebugger(w *harness.Node, line string, args []string) (s *harness.Process, task v1.Task) {
	w.T.Helper()
	s = w.Begin(args...)
	s.AwaitLine("^" + regexp.QuoteMeta(line) + "$")
	for _, t := range harness.Items[v1.Task](w, "tasks") {
		if t.Spec.Debug != nil && t.Status.Phase == v1.TaskRunning {
			task = t
		}
	}
	return s, task
}

func checkSameNamespaces(t *testing.T, a, b int) {
	t.Helper()
	for _, kind := range []string{"pid", "net"} {
		ofA, err := os.Readlink(fmt.Sprintf("/proc/%d/ns/%s", a, kind))
		if ofB, _ := os.Readlink(fmt.Sprintf("/proc/%d/ns/%s", b, kind)); err != nil || ofA != ofB {
			t.Errorf("the debugger is in %s, want %s: %v", ofA, ofB, err)
		}
	}
}

// childrenOf includes zombies.
func childrenOf(pid int) (all string) {
	lists, _ := filepath.Glob(fmt.Sprintf("/proc/%d/task/*/children", pid))
	for _, list := range lists {
		pids, _ := os.ReadFile(list)
		all += string(pids)
	}
	return all
}

func TestDebugTask(t *testing.T) {
	t.Parallel()
	dir := filepath.Dir(insideProgram(t))
	w := startNode(t, "--allow-host-path", dir)
	w.Apply(service("web", image+"user: \"1000\"\nreadOnlyRootFilesystem: true\nreadiness: {http: {port: 8080}}\nports: [{port: 8080}]\n"+
		fmt.Sprintf("mounts: [{hostPath: %s, path: /t, readOnly: true}]", dir)), "--wait")
	web := w.AwaitTask("web", "runs", ready)
	name := web.Metadata.Name
	const tool = "/proc/1/root/t/inside" // only the target has it

	for _, address := range []string{"127.0.0.1:8080", "web:8080"} {
		w.Ctl(debugArgs("service/web", "--", "/hello", "-connect", address, "-exit", "0")...)
	}
	if r := w.Feed("ping", debugArgs(name, "-i", "--", tool, "cat")...); r.Out != "ping" || r.Code != 0 {
		t.Errorf("with input: %+v", r)
	}
	if r := w.Try(debugArgs(name, "--", "nothing")...); r.Code != 127 {
		t.Errorf("without such a command: %+v", r)
	}
	testTerminal(w, debugArgs(name, "-it", "--", tool, "sizes")...)
	w.Ctl(debugArgs(name, "--", tool, "parent")...)
	if jobs := harness.Items[json.RawMessage](w, "jobs"); len(jobs) > 0 {
		t.Errorf("jobs are left: %s", jobs)
	}

	s, debugger := startDebugger(w, "child", debugArgs(name, "--", tool, "parent", "wait"))
	checkSameNamespaces(t, debugger.Status.PID, web.Status.PID)
	_ = s.Cmd.Process.Kill()
	s.Wait()
	w.Ctl("wait", "job/"+debugger.Spec.Job, "--for", "condition=Failed")
	if orphans := childrenOf(web.Status.PID); orphans != "" {
		t.Errorf("the target has inherited the processes %s", orphans)
	}
	checkAlive(w, web)
	visit(w, web)

	s, _ = startDebugger(w, "waiting", debugArgs(name, "--", tool, "signals"))
	w.Ctl("restart", name, "--wait")
	if code := s.Wait().Code; code == 0 {
		t.Error("the debugger has succeeded, although its target has ended")
	}
}

func TestDebugNode(t *testing.T) {
	t.Parallel()
	const address = "127.0.0.1:7070"
	w := startNode(t, "--listen", address)
	args := debugArgs("node/n1", "--", "/host"+insideProgram(t), "signals")
	contains(t, "without the permission", w.Try(args...).Stderr, "Privileged")

	w.Ctl("cluster", "set", "allow=Privileged")
	w.Ctl("node", "drain", "n1")
	s, debugger := startDebugger(w, "waiting", args)
	checkSameNamespaces(t, debugger.Status.PID, w.Cmd.Process.Pid)

	operator := []string{"--config", filepath.Join(t.TempDir(), "config.yaml"), "--context", "shop"}
	token := strings.TrimSpace(w.Ctl("token", "create", "--role", "operator", "--user", "olga"))
	w.Ctl(append(operator, "login", address, "--token", token)...)
	name := debugger.Metadata.Name
	for _, refused := range [][]string{args, {"exec", name, "--", "/hello", "-exit", "0"}, {"cp", name + ":/hello", t.TempDir()}} {
		contains(t, "an operator's "+refused[0], w.Try(append(operator, refused...)...).Stderr, "requires the role admin")
	}
	beside := w.Try(append(operator, debugArgs(name, "--", "/hello", "-exit", "0")...)...)
	contains(t, "a debugger beside it", beside.Stderr, "is a debugger itself")

	_ = s.Cmd.Process.Signal(syscall.SIGTERM)
	if code := s.Wait().Code; code != 9 {
		t.Errorf("exit code %d, want 9", code)
	}
}

func TestRestartAndTopOfOneTask(t *testing.T) {
	t.Parallel()
	w := startNode(t)
	w.Apply(service("web", image+"replicas: 2"), "--wait")
	both := w.CurrentTasks("web")
	name, other := both[0].Metadata.Name, both[1]
	if out := w.Ctl("top", name, "--interval", "10ms"); !strings.Contains(out, name) || strings.Contains(out, other.Metadata.Name) {
		t.Errorf("top %s:\n%s", name, out)
	}
	contains(t, "restart", w.Ctl("restart", name, "--wait"), "replaced by web-")
	w.Await("the old process ends", func() bool { return syscall.Kill(both[0].Status.PID, 0) != nil })
	checkAlive(w, other)
}
