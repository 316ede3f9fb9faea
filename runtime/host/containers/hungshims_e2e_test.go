//go:build e2e

package containers

import (
	"context"
	"errors"
	"io"
	"os"
	"path/filepath"
	"runtime"
	"slices"
	"strconv"
	"strings"
	"syscall"
	"testing"
	"time"

	"golang.org/x/sys/unix"

	"warren.io/warren/apis/meta"
	v1 "warren.io/warren/apis/v1"
	"warren.io/warren/runtime/host"
	"warren.io/warren/runtime/host/containers/shims"
	"warren.io/warren/runtime/host/machine/cgroups"
	"warren.io/warren/runtime/host/machine/eviction"
	"warren.io/warren/runtime/host/machine/proc"
	"warren.io/warren/runtime/host/machine/shortage"
)

// freezerKind is the freezer of one version of control groups.
type freezerKind struct{ root, file, on, off string }

var (
	// deadlock makes a process sleep. Only SIGKILL wakes it.
	deadlock = freezerKind{cgroups.Mountpoint + "/unified", "cgroup.freeze", "1", "0"}
	// diskWait makes it wait uninterruptibly.
	diskWait = freezerKind{cgroups.Mountpoint + "/freezer", "freezer.state", "FROZEN", "THAWED"}
)

// newGroup returns the directory of an empty group, which lasts until the end of the test.
func (k freezerKind) newGroup(t *testing.T) string {
	t.Helper()
	if _, err := os.Stat(cgroups.Mountpoint + "/cgroup.controllers"); err == nil && k == deadlock {
		k.root = cgroups.Mountpoint
	}
	dir, err := os.MkdirTemp(k.root, "warren-test-")
	if err != nil {
		t.Skipf("no such freezer: %v", err)
	}
	t.Cleanup(func() {
		os.WriteFile(filepath.Join(dir, k.file), []byte(k.off), 0)
		pids, _ := os.ReadFile(dir + "/cgroup.procs")
		for _, pid := range strings.Fields(string(pids)) {
			os.WriteFile(k.root+"/cgroup.procs", []byte(pid), 0)
		}
		for end := time.Now().Add(patience); os.Remove(dir) != nil && time.Now().Before(end); time.Sleep(10 * time.Millisecond) {
		}
	})
	return dir
}

func (k freezerKind) freeze(t *testing.T, pid int) (thaw func()) {
	t.Helper()
	dir := k.newGroup(t)
	file := filepath.Join(dir, k.file)
	if err := errors.Join(os.WriteFile(dir+"/cgroup.procs", []byte(strconv.Itoa(pid)), 0), os.WriteFile(file, []byte(k.on), 0)); err != nil {
		t.Fatal(err)
	}
	return func() { os.WriteFile(file, []byte(k.off), 0) }
}

// shimScene is a host on which each case has a shim of its own, so that all of them wait at the same time.
type shimScene struct {
	*harness
	tasks []host.Task
	pids  map[string]int
}

// add runs tasks in a new shim, and returns its PID.
func (s *shimScene) add(tasks ...host.Task) (shim int) {
	s.tasks = append(s.tasks, tasks...)
	s.set(s.tasks...)
	for _, t := range tasks {
		s.until(t.Name+" is ready", func() bool {
			state := s.state(t.Name)
			s.pids[t.Name] = state.PID
			return state.Phase == host.Running && state.Reason == "" && len(s.log(t.Name)) > 0
		})
	}
	s.host.shims.Retire(tasks[0].Name)
	return proc.Stat(s.pids[tasks[0].Name]).PPID
}

func (s *shimScene) state(name string) host.State {
	all, _ := s.host.Observe(bg())
	if i := slices.IndexFunc(all, func(s host.State) bool { return s.Name == name }); i >= 0 {
		return all[i]
	}
	return host.State{}
}

func (s *shimScene) signal(name string, sig syscall.Signal) {
	if err := syscall.Kill(s.pids[name], sig); err != nil {
		s.t.Fatal(err)
	}
}

// awaitEnd waits until a task counts as not running, which must not take until its shim is killed.
func (s *shimScene) awaitEnd(name string, shim int) {
	s.t.Helper()
	s.until(name+" does not run", func() bool { return s.state(name).PID == 0 })
	if !alive(shim) {
		s.t.Errorf("the end of %s was reported only after the end of its shim", name)
	}
}

func (s *shimScene) expect(name, reason string, code int) {
	s.t.Helper()
	if got := s.awaitPhase(name, host.Exited); got.Reason != reason || got.ExitCode != code {
		s.t.Errorf("%s ended with %s and code %d (%s), want %s and %d", name, got.Reason, got.ExitCode, got.Message, reason, code)
	}
}

// checkLostShims checks that these tasks have one event about their shim each, and others have none.
func (w *harness) checkLostShims(want ...string) {
	w.t.Helper()
	var tasks []string
	w.events.mu.Lock()
	defer w.events.mu.Unlock()
	for _, e := range w.events.all {
		if e.Reason == shims.ReasonLost {
			tasks = append(tasks, e.Task)
		}
	}
	if slices.Sort(tasks); !slices.Equal(tasks, want) {
		w.t.Errorf("events about the shims of %q, want %q", tasks, want)
	}
}

func (s *shimScene) restartAll() {
	s.t.Helper()
	for i := range s.tasks {
		if t := &s.tasks[i]; s.state(t.Name).Phase == host.Exited {
			t.Attempt++
		}
	}
	s.set(s.tasks...)
	s.await("all run again", allIn(host.Running, len(s.tasks)))
}

func withLiveness(t host.Task, check v1.Readiness) host.Task {
	check.Interval, check.Timeout, check.StartPeriod = new(meta.Duration(time.Second)), new(meta.Duration(5*time.Second)), new(meta.Duration(0))
	check.Retries = 1
	t.Template.Liveness = &check
	return t
}

func TestHungShim(t *testing.T) {
	s := &shimScene{harness: newHarness(t), pids: map[string]int{}}
	patient := func(name string, args ...string) host.Task {
		t := task(name, args...)
		t.Template.StopGracePeriod = new(meta.Duration(patience))
		return t
	}
	own, served := task("own", "trap", "4"), patient("served", "serve", "8080")
	own.Template.TTY, served.Template.HostNetwork = true, true
	checked := withLiveness(task("checked", "trap"), v1.Readiness{Exec: &v1.ExecCheck{Command: []string{"/prog", "brief"}}})
	shims := map[string]int{
		"job":     s.add(task("job", "trap", "0"), patient("neighbour", "trap", "0")),
		"own":     s.add(own),
		"visited": s.add(task("visited", "trap", "5")),
		"checked": s.add(checked),
		"served":  s.add(withLiveness(served, v1.Readiness{TCP: &v1.TCPCheck{Port: 8080}})),
		"removed": s.add(patient("removed", "trap")),
		"evicted": s.add(task("evicted", "trap")),
		"chatty":  s.add(task("chatty", "flood")),
		"quiet":   s.add(task("quiet", "trap")),
	}
	output, stdout := io.Pipe()
	go s.host.Exec(t.Context(), "visited", host.Command{Args: []string{"/prog", "ignore"}, Stdout: stdout, Stderr: io.Discard})
	output.Read(make([]byte, 100))
	s.until("the check has its process", func() bool { pids, _ := cgroups.PIDs(s.host.groups.Group("checked")); return len(pids) > 1 })
	for _, shim := range shims {
		deadlock.freeze(t, shim)
	}
	neighbourOutput, err := os.Open("/proc/" + strconv.Itoa(s.pids["neighbour"]) + "/fd/1")
	if err != nil {
		t.Fatal(err)
	}
	defer neighbourOutput.Close()

	for _, name := range []string{"job", "own", "visited", "served", "chatty"} {
		s.signal(name, syscall.SIGUSR1)
	}
	evicted := s.state("evicted") // Begin kills an attempt whose eviction is under way
	s.host.short.Adopt(evicted, &shortage.Eviction{Task: "evicted", Reason: v1.ReasonEvicted, Message: "stopped"})
	s.host.short.Begin(eviction.Attempt{State: evicted, Dirs: func() []eviction.Dir { return nil }})
	s.tasks = slices.DeleteFunc(s.tasks, func(t host.Task) bool { return t.Name == "removed" })
	s.set(s.tasks...)

	for _, name := range []string{"job", "own", "visited", "evicted"} {
		s.awaitEnd(name, shims[name])
	}
	s.expect("job", host.ReasonExited, 0)
	s.expect("neighbour", host.ReasonLost, 137) // although it exits with 0 at its stop signal
	if text, _ := io.ReadAll(neighbourOutput); !strings.Contains(string(text), "got terminated") {
		t.Errorf("the neighbour wrote %q, want that it got its stop signal", text)
	}
	s.expect("own", host.ReasonExited, 4)
	s.expect("visited", host.ReasonExited, 5)
	s.expect("evicted", v1.ReasonEvicted, 137)
	s.expect("served", host.ReasonUnhealthy, 137)
	s.expect("checked", host.ReasonLost, 137) // and not unhealthy
	s.expect("chatty", host.ReasonLost, 137)
	s.until("the unwanted task is gone", func() bool { return s.state("removed").Name == "" })
	s.restartAll()
	if s.state("quiet").PID != s.pids["quiet"] {
		t.Error("a task that lacks nothing was restarted")
	}
	s.checkLostShims("chatty", "checked", "evicted", "job", "neighbour", "own", "removed", "served", "visited")
	if got := s.events.of(host.ReasonKilled); len(got) > 0 {
		t.Errorf("events %q, want none about grace periods", got)
	}
}

// TestLateShimIsSpared has shims that are late with an exit, and whose other tasks must go on.
func TestLateShimIsSpared(t *testing.T) {
	s := &shimScene{harness: newHarness(t), pids: map[string]int{}}
	shims := map[string]int{}
	for _, name := range []string{"stopped", "blocked", "forgetful"} {
		shims[name] = s.add(task(name, "trap", "3"), task("beside-"+name, "trap"))
	}
	if err := syscall.Kill(shims["stopped"], syscall.SIGSTOP); err != nil {
		t.Fatal(err)
	}
	thaw := diskWait.freeze(t, shims["blocked"])
	release := hideExit(t, s.pids["forgetful"])
	defer release()
	for name := range shims {
		s.signal(name, syscall.SIGUSR1)
	}
	for name, shim := range shims {
		s.awaitEnd(name, shim)
	}
	if err := s.host.shims.KillIfHung(shimProcess(t, s.host, shims["blocked"])); err == nil {
		t.Error("a shim that waits in the kernel was taken for hung")
	}
	thaw()
	for name := range shims {
		s.expect(name, host.ReasonExited, 3)
	}
	release()
	s.restartAll()
	for name := range shims {
		if name = "beside-" + name; s.state(name).PID != s.pids[name] {
			t.Errorf("%s was restarted", name)
		}
	}
	s.checkLostShims("forgetful")
}

func shimProcess(t *testing.T, h *Host, pid int) shims.Process {
	t.Helper()
	all := h.shims.All()
	i := slices.IndexFunc(all, func(p shims.Process) bool { return p.PID == pid })
	if i < 0 {
		t.Fatalf("shim %d is gone", pid)
	}
	return all[i]
}

// hideExit keeps the exit of a process from its parent, by tracing its first thread. It passes signals on.
func hideExit(t *testing.T, pid int) (release func()) {
	t.Helper()
	ctx, release := context.WithCancel(t.Context())
	traced := make(chan error)
	go func() {
		runtime.LockOSThread() // tracing ends with the thread
		traced <- unix.PtraceSeize(pid)
		for ; ctx.Err() == nil; time.Sleep(10 * time.Millisecond) {
			var status unix.WaitStatus
			if proc.Stat(pid).State == "t" {
				unix.Wait4(pid, &status, unix.WALL, nil)
				unix.PtraceCont(pid, int(status.StopSignal()))
			}
		}
	}()
	if err := <-traced; err != nil {
		t.Fatal(err)
	}
	return release
}

// All counters of version 2 notify alike. This one needs no controller.
func TestFollowCounters(t *testing.T) {
	dir := deadlock.newGroup(t)
	ctx, cancel := context.WithTimeout(t.Context(), patience)
	defer cancel()
	var seen []bool
	err := proc.FollowCounters(ctx, dir+"/cgroup.events", func() {
		text, _ := os.ReadFile(dir + "/cgroup.events")
		if seen = append(seen, strings.Contains(string(text), "frozen 1")); len(seen) == 3 {
			cancel()
			return
		}
		next := strconv.Itoa(len(seen) % 2)
		time.AfterFunc(50*time.Millisecond, func() { os.WriteFile(dir+"/cgroup.freeze", []byte(next), 0) }) // a call before that is one too many
	})
	if want := []bool{false, true, false}; err != nil || !slices.Equal(seen, want) {
		t.Errorf("frozen = %v with error %v, want %v", seen, err, want)
	}
}
