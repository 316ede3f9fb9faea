//go:build e2e

package node

import (
	"bytes"
	"encoding/json"
	"fmt"
	"io"
	"io/fs"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"sync"
	"syscall"
	"testing"
	"time"

	"golang.org/x/sys/unix"

	v1 "warren.io/warren/apis/v1"
	"warren.io/warren/e2e/harness"
)

// insideProgram builds the program that the tests run in tasks.
func insideProgram(t *testing.T) string {
	t.Helper()
	out := filepath.Join(t.TempDir(), "inside")
	cmd := exec.Command("go", "build", "-o", out, "./testdata/inside")
	cmd.Env = append(os.Environ(), "CGO_ENABLED=0")
	if text, err := cmd.CombinedOutput(); err != nil {
		t.Fatalf("build: %v\n%s", err, text)
	}
	return out
}

// taskWithTools starts a task with the test program at /inside.
func taskWithTools(w *harness.Node, name, spec string) v1.Task {
	w.T.Helper()
	w.Apply(service(name, image+spec), "--wait")
	task := w.AwaitTask(name, "runs", ready)
	w.Ctl("cp", insideProgram(w.T), task.Metadata.Name+":/inside")
	return task
}

func TestExec(t *testing.T) {
	w := startNode(t)
	task := taskWithTools(w, "web", "user: \"1000:1001\"\nworkingDir: /home\nenv: {GREETING: hi}")
	name := task.Metadata.Name

	t.Run("confined as the task", func(t *testing.T) {
		var own, got map[string]any
		if err := json.Unmarshal([]byte(w.Ctl("exec", name, "--", "/inside", "about")), &got); err != nil {
			t.Fatal(err)
		}
		status, _ := os.ReadFile(fmt.Sprintf("/proc/%d/status", task.Status.PID))
		own = map[string]any{}
		for line := range strings.Lines(string(status)) {
			k, v, _ := strings.Cut(line, ":")
			own[k] = strings.TrimSpace(v)
		}
		for _, k := range []string{"CapEff", "CapBnd", "Seccomp", "NoNewPrivs"} {
			if got[k] != own[k] {
				t.Errorf("%s is %v, the task's is %v", k, got[k], own[k])
			}
		}
		if got["uid"] != 1000.0 || got["gid"] != 1001.0 || got["dir"] != "/home" || got["tty"] != false || own["Seccomp"] != "2" {
			t.Errorf("got %v", got)
		}
		contains(t, "environment", fmt.Sprint(got["env"]), "GREETING=hi", "WARREN_TASK="+name, "WARREN_NODE=n1", "PATH=")
	})
	t.Run("as somebody else", func(t *testing.T) { testExecUser(w, name) })
	t.Run("streams and codes", func(t *testing.T) {
		big := strings.Repeat("0123456789abcde\n", 200_000)
		r := w.Feed(big, "exec", "-i", name, "--", "/inside", "cat")
		if r.Code != 0 || r.Out != big || r.Stderr != "end of input\n" {
			t.Errorf("cat of %d bytes: code %d, %d bytes back, %q", len(big), r.Code, len(r.Out), r.Stderr)
		}
		if r := w.Feed("ignored", "exec", "service/web", "--", "/inside", "cat"); r.Out != "" || r.Code != 0 {
			t.Errorf("without -i: %+v", r)
		}
		for _, code := range []int{0, 3, 255} {
			if r := w.Try("exec", "web", "--", "/inside", "exit", fmt.Sprint(code)); r.Code != code || r.Stderr != "" {
				t.Errorf("exit %d: %+v", code, r)
			}
		}
	})
	t.Run("errors", func(t *testing.T) {
		r := w.Try("exec", name, "--", "/nothing")
		if want := fmt.Sprintf("warrenctl: exec in %s: command not found: \"/nothing\": no such file or directory\n", name); r.Code != 127 || r.Stderr != want {
			t.Errorf("no command: %+v", r)
		}
		if r := w.Try("exec", name, "--", "nothing"); r.Code != 127 || !strings.Contains(r.Stderr, "command not found: \"nothing\"") {
			t.Errorf("no command in PATH: %+v", r)
		}
		if r := w.Try("exec", "none", "--", "/inside"); r.Code != 1 || r.Stderr != "warrenctl: task \"none\": not found\ntry: warrenctl get tasks\n" {
			t.Errorf("no task: %+v", r)
		}
		w.Apply(service("once", image+"args: [-exit, \"0\"]\nrestart: {policy: Never}"))
		over := w.AwaitTask("once", "is over", func(t v1.Task) bool { return t.Status.Phase == v1.TaskComplete })
		if r := w.Try("exec", over.Metadata.Name, "--", "/hello"); r.Code != 1 || !strings.Contains(r.Stderr, "is not running; it is ") {
			t.Errorf("task that is over: %+v", r)
		}
	})
	t.Run("terminal", func(t *testing.T) { testTerminal(w, "exec", "-it", name, "--", "/inside", "sizes") })
	t.Run("signals", func(t *testing.T) { testPortForward(w, name) })
	t.Run("nothing is left", func(t *testing.T) { checkNothingLeft(w, task) })
	t.Run("task ends", func(t *testing.T) { testExecTaskEnds(w) })
	t.Run("after an update", func(t *testing.T) { testExecAfterUpdate(w) })
	t.Run("killed node", func(t *testing.T) { testExecOverKill(w, task) })
}

// testExecAfterUpdate reaches the new task of a service while the old one is still stopping.
func testExecAfterUpdate(w *harness.Node) {
	const spec = "stopGracePeriod: 5m\nupdate: {order: StartFirst, minHealthyTime: 0s}\n"
	old := taskWithTools(w, "slow", spec+"args: [-stop-slow, 5m]")
	w.Apply(service("slow", image+spec+"env: {RELEASE: two}"), "--wait")
	w.Ctl("cp", insideProgram(w.T), "service/slow:/inside")
	contains(w.T, "environment", w.Ctl("exec", "service/slow", "--", "/inside", "about"), "RELEASE=two")
	if err := syscall.Kill(old.Status.PID, syscall.SIGKILL); err != nil {
		w.T.Errorf("the old task should still have been stopping: %v", err)
	}
}

// testExecUser runs commands with another user, directory and environment than the task's, but the same capabilities.
func testExecUser(w *harness.Node, name string) {
	about := func(flags ...string) map[string]any {
		got := map[string]any{}
		if err := json.Unmarshal([]byte(w.Ctl(append(append([]string{"exec"}, flags...), name, "/inside", "about")...)), &got); err != nil {
			w.T.Fatal(err)
		}
		return got
	}
	own := about()
	for user, ids := range map[string]string{"root": "0 0", "0": "0 0", "7:8": "7 8"} {
		got := about("--user", user, "-w", "/", "-e", "GREETING=bye", "--env", "MORE=1")
		if fmt.Sprint(got["uid"], " ", got["gid"]) != ids || got["dir"] != "/" || got["CapBnd"] != own["CapBnd"] || got["NoNewPrivs"] != own["NoNewPrivs"] {
			w.T.Errorf("--user %s: %v", user, got)
		}
		contains(w.T, "environment", fmt.Sprint(got["env"]), "GREETING=bye", "MORE=1", "WARREN_TASK="+name)
	}
	if got := about("-w", "..")["dir"]; got != "/" {
		w.T.Errorf("-w .. of /home is %v", got)
	}
	if r := w.Try("exec", "-u", "nobody-here", name, "/inside", "about"); r.Code != 1 || !strings.Contains(r.Stderr, `user "nobody-here"`) {
		w.T.Errorf("a user that is not there: %+v", r)
	}
	if r := w.Try("exec", "-w", "/not-there", name, "/inside", "about"); r.Code == 0 || !strings.Contains(r.Stderr, "/not-there") {
		w.T.Errorf("a directory that is not there: %+v", r)
	}
}

// pty opens a terminal. The second file is for the program.
func pty(t *testing.T, width, height uint16) (*os.File, *os.File) {
	t.Helper()
	master, err := os.OpenFile("/dev/ptmx", os.O_RDWR, 0)
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { _ = master.Close() })
	n, err := unix.IoctlGetUint32(int(master.Fd()), unix.TIOCGPTN)
	if err == nil {
		err = unix.IoctlSetPointerInt(int(master.Fd()), unix.TIOCSPTLCK, 0)
	}
	if err != nil {
		t.Fatal(err)
	}
	resize(t, master, width, height)
	slave, err := os.OpenFile(fmt.Sprintf("/dev/pts/%d", n), os.O_RDWR|syscall.O_NOCTTY, 0)
	if err != nil {
		t.Fatal(err)
	}
	return master, slave
}

func resize(t *testing.T, f *os.File, width, height uint16) {
	t.Helper()
	if err := unix.IoctlSetWinsize(int(f.Fd()), unix.TIOCSWINSZ, &unix.Winsize{Col: width, Row: height}); err != nil {
		t.Fatal(err)
	}
}

// testTerminal checks raw keys, the initial size, changed sizes and the exit code.
func testTerminal(w *harness.Node, args ...string) {
	master, slave := pty(w.T, 91, 33)
	cmd := w.Program(w.Binary("warrenctl"), args...)
	cmd.Stdin, cmd.Stdout, cmd.Stderr = slave, slave, slave
	cmd.Env = append(os.Environ(), "TERM=vt100", "WARREN_SERVER=unix://"+w.Socket())
	s := harness.Begin(w.T, cmd)
	go io.Copy(s, master)
	_ = slave.Close()
	s.AwaitLine("^size 91x33$")
	resize(w.T, master, 120, 40)
	_ = cmd.Process.Signal(syscall.SIGWINCH) // the kernel sends it only to the terminal's own session
	s.AwaitLine("^size 120x40$")
	_, _ = master.Write([]byte("q\r"))
	s.AwaitLine("^bye$")
	if code := s.Wait().Code; code != 7 {
		w.T.Errorf("exit code %d, want 7", code)
	}
}

func testPortForward(w *harness.Node, task string) {
	cmd := w.Program(w.Binary("warrenctl"), "exec", task, "--", "/inside", "signals")
	s := harness.Begin(w.T, cmd)
	s.AwaitLine("^waiting$")
	for _, x := range []struct {
		signal syscall.Signal
		line   string
	}{{syscall.SIGINT, "got interrupt"}, {syscall.SIGUSR1, "got user defined signal 1"}, {syscall.SIGHUP, "got hangup"}, {syscall.SIGTERM, "got terminated"}} {
		_ = cmd.Process.Signal(x.signal)
		s.AwaitLine("^" + regexp.QuoteMeta(x.line) + "$")
	}
	if code := s.Wait().Code; code != 9 {
		w.T.Errorf("exit code %d, want 9", code)
	}
}

// execTraces count what commands could leave: processes in the task, pipes, folders, goroutines and open files of the node.
type execTraces struct {
	processes []string
	files     []string
	open      int
}

func traces(w *harness.Node, task v1.Task) (x execTraces) {
	data, _ := os.ReadFile(fmt.Sprintf("/proc/%d/cgroup", task.Status.PID))
	all, _ := filepath.Glob("/proc/[0-9]*/cgroup")
	for _, file := range all {
		if other, err := os.ReadFile(file); err == nil && bytes.Equal(other, data) {
			line, _ := os.ReadFile(filepath.Dir(file) + "/cmdline")
			x.processes = append(x.processes, string(bytes.ReplaceAll(line, []byte{0}, []byte{' '})))
		}
	}
	slices.Sort(x.processes)
	_ = filepath.WalkDir(filepath.Join(w.RunDir, "exec"), func(p string, e fs.DirEntry, err error) error {
		if err == nil && !strings.HasSuffix(p, "/exec") {
			x.files = append(x.files, p)
		}
		return nil
	})
	open, _ := os.ReadDir(fmt.Sprintf("/proc/%d/fd", w.Cmd.Process.Pid))
	x.open = len(open)
	return x
}

// tracesOfTask returns the traces when the last command has gone.
func tracesOfTask(w *harness.Node, task v1.Task) (x execTraces) {
	w.T.Helper()
	w.Await("only the task itself runs", func() bool { x = traces(w, task); return len(x.processes) == 1 })
	return x
}

// goroutines reads the number of goroutines from the node's metrics.
func goroutines(w *harness.Node) int {
	n := 0
	for line := range strings.Lines(w.Get("/metrics").Body) {
		_, _ = fmt.Sscanf(line, "go_goroutines %d", &n)
	}
	return n
}

func checkNothingLeft(w *harness.Node, task v1.Task) {
	name := task.Metadata.Name
	w.Ctl("exec", name, "--", "/inside", "exit", "0") // warm up whatever is created once
	before, routines := tracesOfTask(w, task), goroutines(w)
	begin := time.Now()
	var all sync.WaitGroup
	for i := range 100 {
		all.Go(func() {
			if r := w.Try("exec", name, "--", "/inside", "exit", fmt.Sprint(i)); r.Code != i {
				w.T.Errorf("exit %d: %+v", i, r)
			}
		})
	}
	all.Wait()
	w.T.Logf("100 commands in parallel took %v", time.Since(begin))

	// One that leaves a child with its output, and two whose caller is killed.
	if r := w.Try("exec", name, "--", "/inside", "parent"); r.Code != 0 || r.Out != "child\n" {
		w.T.Errorf("a child that is left: %+v", r)
	}
	for _, args := range [][]string{{"parent", "wait"}, {"flood"}} {
		cmd := w.Program(w.Binary("warrenctl"), append([]string{"exec", name, "--", "/inside"}, args...)...)
		out, err := cmd.StdoutPipe()
		if err == nil {
			err = cmd.Start()
		}
		if err != nil {
			w.T.Fatal(err)
		}
		if _, err := io.ReadFull(out, make([]byte, 5)); err != nil {
			w.T.Fatal(err)
		}
		_ = cmd.Process.Kill()
		_ = cmd.Wait()
	}
	var now execTraces
	w.Await("nothing is left of commands", func() bool {
		now = traces(w, task)
		return slices.Equal(now.processes, before.processes) && len(now.files) == 0 && now.open <= before.open+3 && goroutines(w) <= routines+5
	})
	w.T.Logf("open files %d before, %d after; goroutines %d and %d", before.open, now.open, routines, goroutines(w))
}

// testExecOverKill checks that a restarted node ends the commands whose output nobody reads any more.
func testExecOverKill(w *harness.Node, task v1.Task) {
	cmd := w.Program(w.Binary("warrenctl"), "exec", task.Metadata.Name, "--", "/inside", "parent", "wait")
	before := tracesOfTask(w, task)
	s := harness.Begin(w.T, cmd)
	s.AwaitLine("^child$")
	w.KillWarren()
	if code := s.Wait().Code; code != 1 {
		w.T.Errorf("exec ended with %d when the node was killed", code)
	}
	w.StartAlone()
	w.AwaitReady()
	var now execTraces
	defer func() { w.T.Logf("after the kill: processes %q, files %q", now.processes, now.files) }()
	w.Await("nothing is left of the command", func() bool {
		now = traces(w, task)
		return slices.Equal(now.processes, before.processes) && len(now.files) == 0
	})
	if !slices.ContainsFunc(now.processes, func(p string) bool { return strings.Contains(p, "hello") }) {
		w.T.Errorf("the task is gone: %v", now.processes)
	}
	if r := w.Try("exec", task.Metadata.Name, "--", "/inside", "exit", "4"); r.Code != 4 {
		w.T.Errorf("exec after it: %+v", r)
	}
}

// testExecTaskEnds checks that a command ends with its task, and says so.
func testExecTaskEnds(w *harness.Node) {
	name := taskWithTools(w, "short", "").Metadata.Name
	cmd := w.Program(w.Binary("warrenctl"), "exec", name, "--", "/inside", "parent", "wait")
	var errs strings.Builder
	cmd.Stderr = &errs
	s := harness.Begin(w.T, cmd)
	s.AwaitLine("^child$")
	w.Ctl("delete", "service/short")
	code := s.Wait().Code
	if code != 137 && (code != 1 || !strings.Contains(errs.String(), "not running") && !strings.Contains(errs.String(), "does not run")) {
		w.T.Errorf("code %d, %s", code, errs.String())
	}
	w.Await("nothing is left of the task", func() bool {
		_, err := os.Stat(filepath.Join(w.RunDir, "exec", name))
		return os.IsNotExist(err) && len(w.Tasks("short")) == 0
	})
}
