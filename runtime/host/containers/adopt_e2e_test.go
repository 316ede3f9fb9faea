//go:build e2e

package containers

import (
	"bufio"
	"encoding/json"
	"fmt"
	"io"
	"math/rand/v2"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"sync/atomic"
	"syscall"
	"testing"
	"time"

	"warren.io/warren/runtime/host"
	"warren.io/warren/runtime/host/containers/embedded"
	"warren.io/warren/runtime/host/containers/layout"
	"warren.io/warren/runtime/host/containers/shims"
	"warren.io/warren/runtime/host/images"
	"warren.io/warren/runtime/host/machine/cgroups"
)

// child is a host in a process of its own.
type child struct {
	t    *testing.T
	cmd  *exec.Cmd
	in   io.Writer
	last atomic.Pointer[report] // nil until the host is ready
}

func (w *harness) child() *child {
	w.t.Helper()
	config, _ := json.Marshal(childConfig{w.data, w.run, "c1"})
	c := &child{t: w.t, cmd: reexec("host")}
	c.cmd.Env = append(c.cmd.Env, configEnv+"="+string(config))
	c.cmd.Stderr = os.Stderr
	in, err := c.cmd.StdinPipe()
	if err != nil {
		w.t.Fatal(err)
	}
	out, err := c.cmd.StdoutPipe()
	if err != nil {
		w.t.Fatal(err)
	}
	if err := c.cmd.Start(); err != nil {
		w.t.Fatal(err)
	}
	c.in = in
	go c.listen(out)
	w.t.Cleanup(c.kill)
	return c
}

func (c *child) listen(out io.Reader) {
	lines := bufio.NewScanner(out)
	lines.Buffer(nil, 1<<20)
	for lines.Scan() {
		var r report
		if json.Unmarshal(lines.Bytes(), &r) == nil {
			c.last.Store(&r)
		}
	}
}

func (c *child) set(tasks ...host.Task) {
	line, _ := json.Marshal(tasks)
	if _, err := c.in.Write(append(line, '\n')); err != nil {
		c.t.Fatal(err)
	}
}

func (c *child) await(what string, ok func([]host.State) bool) []host.State {
	c.t.Helper()
	deadline := time.Now().Add(patience)
	for {
		last := c.last.Load()
		if last != nil && ok(last.States) {
			return last.States
		}
		if time.Now().After(deadline) {
			c.t.Fatalf("waiting for %s: %+v", what, last)
		}
		time.Sleep(5 * time.Millisecond)
	}
}

func (c *child) kill() {
	_ = c.cmd.Process.Kill()
	_ = c.cmd.Wait()
}

func allIn(phase host.Phase, n int) func([]host.State) bool {
	return func(states []host.State) bool {
		return len(states) == n && !slices.ContainsFunc(states, func(s host.State) bool { return s.Phase != phase })
	}
}

// withImage imports the test image and closes the host again, so that a child can have the folders.
func withImage(t *testing.T) *harness {
	w := emptyHarness(t)
	w.open()
	w.importImage()
	w.close()
	return w
}

// Two replicas do not share a shim.
func TestShimKilled(t *testing.T) {
	w := newHarness(t)
	w.set(replica("a", 1), replica("b", 2))
	w.await("both run", allIn(host.Running, 2))
	states, _ := w.host.Observe(bg())
	for _, p := range w.host.shims.Running() {
		if p.Task == "a" {
			_ = syscall.Kill(p.PID, syscall.SIGKILL)
		}
	}
	if s := w.awaitPhase("a", host.Exited); s.Reason != host.ReasonLost {
		t.Errorf("%+v", s)
	}
	w.await("the process is gone", func([]host.State) bool { return !alive(states[0].PID) })
	again := replica("a", 1)
	again.Attempt = 2
	w.set(again, replica("b", 2))
	s := w.awaitPhase("a", host.Running)
	if s.Attempt != 2 || s.Address != states[0].Address {
		t.Errorf("%+v", s)
	}
	if b := w.awaitPhase("b", host.Running); b.PID != states[1].PID {
		t.Errorf("the other task was touched: %+v", b)
	}
	w.set()
	w.awaitNone()
	w.assertClean()
}

func alive(pid int) bool {
	_, err := os.Readlink(fmt.Sprintf("/proc/%d/exe", pid)) // a zombie has none
	return err == nil
}

func TestAllKilledWhileDown(t *testing.T) {
	w := newHarness(t)
	w.set(task("a", "sleep"), task("b", "sleep"))
	w.await("both run", allIn(host.Running, 2))
	w.close()
	w.killShims()
	w.open()
	for _, name := range []string{"a", "b"} {
		if s := w.awaitPhase(name, host.Exited); s.Reason != host.ReasonLost {
			t.Errorf("%+v", s)
		}
	}
	w.set()
	w.awaitNone()
	w.assertClean()
}

func mustPaths(t *testing.T, w *harness) layout.Paths {
	t.Helper()
	p, err := layout.New(w.data, w.run, InstanceOf(w.data))
	if err != nil {
		t.Fatal(err)
	}
	return p
}

// reboot does what a power cut does: processes and everything below RUN are gone, the rest is as it was.
func (w *harness) reboot() {
	w.t.Helper()
	left := &shims.Set{Namespace: "warren", Paths: w.host.paths}
	w.close()
	running := w.killShims()
	// The containerd of before sees that, as it is in this process, and must not clean up after the next one has begun.
	for deadline := time.Now().Add(10 * time.Second); time.Now().Before(deadline) && slices.ContainsFunc(running, func(s shims.TaskShim) bool {
		_, err := os.Stat(left.Bundles(s.Task)[0])
		return err == nil
	}); time.Sleep(5 * time.Millisecond) {
	}
	w.loseMemory()
	w.open()
}

func (w *harness) killShims() []shims.TaskShim {
	left := &shims.Set{Namespace: "warren", Paths: mustPaths(w.t, w)}
	running := left.Running()
	for _, s := range running {
		_ = syscall.Kill(s.PID, syscall.SIGKILL)
	}
	return running
}

// loseMemory kills all tasks, and removes the run directory.
func (w *harness) loseMemory() {
	w.t.Helper()
	if err := cgroups.Kill("/warren-" + InstanceOf(w.data)); err != nil {
		w.t.Fatal(err)
	}
	for _, m := range slices.Backward(mountsBelow(w.t, w.run)) {
		_ = syscall.Unmount(m, syscall.MNT_DETACH)
	}
	if err := os.RemoveAll(w.run); err != nil {
		w.t.Fatal(err)
	}
}

// After a reboot the next attempt may be wanted before the node has its network. That is no failure.
func TestRebootWithLateNetwork(t *testing.T) {
	w := newHarness(t)
	a := task("a", "sleep")
	w.set(a)
	w.awaitPhase("a", host.Running)
	configured := make(chan struct{})
	w.config = func(c *Config) { c.Network.(*fakeNetwork).late = configured }
	w.reboot()
	a.Attempt++
	w.set(a)
	w.await("it waits or has failed", func(all []host.State) bool { return all[0].Attempt == a.Attempt && all[0].Message != "" })
	close(configured)
	if s := w.awaitPhase("a", host.Running); s.Attempt != a.Attempt {
		t.Errorf("%+v", s)
	}
}

func TestOrphansAreRemoved(t *testing.T) {
	w := newHarness(t)
	w.set(task("keep", "sleep"))
	before := w.awaitPhase("keep", host.Running)
	w.close()
	for _, dir := range []string{w.data + "/logs/lost", w.run + "/tasks/lost", w.run + "/runc/warren/lost", w.data + "/bin/0123"} {
		if err := os.MkdirAll(dir, 0o755); err != nil {
			t.Fatal(err)
		}
	}
	cg := filepath.Join("/sys/fs/cgroup/pids/warren-"+InstanceOf(w.data), "lost")
	if _, err := os.Stat(cgroups.Mountpoint + "/cgroup.controllers"); err == nil {
		cg = filepath.Join(cgroups.Mountpoint, "warren-"+InstanceOf(w.data), "lost")
	}
	if err := os.MkdirAll(cg, 0o755); err != nil {
		t.Fatal(err)
	}
	sleep := exec.Command("sleep", "1000") // somebody's process that outlived everything
	if err := sleep.Start(); err != nil {
		t.Fatal(err)
	}
	if err := os.WriteFile(cg+"/cgroup.procs", fmt.Appendf(nil, "%d", sleep.Process.Pid), 0o644); err != nil {
		t.Fatal(err)
	}
	n := &fakeNetwork{dir: w.run + "/netns"}
	if _, err := n.Attach(bg(), "lost", before.Address); err != nil {
		t.Fatal(err)
	}
	w.open()
	img, err := w.host.Find(w.host.ctx, "prog:1", "")
	if err != nil {
		t.Fatal(err)
	}
	if _, err := w.host.client.SnapshotService(images.Snapshotter).Prepare(w.host.ctx, images.TaskPrefix+"lost-1-1", img.ChainID, images.GCRoot); err != nil {
		t.Fatal(err)
	}
	if err := sleep.Process.Signal(syscall.Signal(0)); err != nil {
		t.Error("something was removed before the first wish")
	}
	w.set(task("keep", "sleep"))
	_ = sleep.Wait() // ends when it is killed
	w.awaitNoOrphans()
	if s := w.awaitPhase("keep", host.Running); s.PID != before.PID {
		t.Errorf("the healthy task was touched: %+v", s)
	}
}

func (w *harness) awaitNoOrphans() {
	w.t.Helper()
	deadline := time.Now().Add(patience)
	for len(w.orphans()) > 0 {
		if time.Now().After(deadline) {
			w.t.Fatalf("orphans: %v", w.orphans())
		}
		time.Sleep(20 * time.Millisecond)
	}
}

func (w *harness) orphans() []string {
	var all []string
	for _, kind := range w.host.orphanKinds() {
		names, _ := kind.list(w.host.ctx)
		for _, name := range names {
			if !w.host.owned(kind.owner(name)) {
				all = append(all, kind.name+" "+name)
			}
		}
	}
	return all
}

func TestOtherClustersAreLeftAlone(t *testing.T) {
	w := newHarness(t)
	w.set(task("a", "sleep"))
	s := w.awaitPhase("a", host.Running)
	w.close()
	cfg := testConfig(w.data, w.run, "c2", func() {})
	h, err := Open(bg(), cfg)
	if err != nil {
		t.Fatal(err)
	}
	w.host = h
	w.await("ready", func(s []host.State) bool { return len(s) == 0 })
	w.set(task("b", "exit", "0"))
	w.awaitPhase("b", host.Exited)
	w.set()
	w.awaitNone()
	if !alive(s.PID) {
		t.Error("a task of another cluster was ended")
	}
	w.close()
	w.open()
	w.awaitPhase("a", host.Running)
}

// TestKillAtRandomMoments kills the host while tasks come and go, sometimes with shims and tasks, and checks that the next
// one comes to the right end. The simulation kills it between all actions of the lifecycle, but never within one.
func TestKillAtRandomMoments(t *testing.T) {
	w := withImage(t)
	seed := uint64(time.Now().UnixNano())
	t.Logf("seed %d", seed)
	rnd := rand.New(rand.NewPCG(seed, 2))
	names := []string{"a", "b", "c", "d", "e"}
	attempts := map[string]int{}
	for round := range 12 {
		c := w.child()
		if round%2 == 0 { // otherwise, on a busy machine, each host would be killed before it does anything
			c.await("ready", func([]host.State) bool { return true })
		}
		for range rnd.IntN(3) + 1 {
			var want []host.Task
			for _, n := range names {
				if rnd.IntN(3) > 0 {
					attempts[n] += rnd.IntN(2)
					k := task(n, []string{"sleep", "ignore", "exit"}[rnd.IntN(3)], "1")
					k.Attempt, k.UID = attempts[n]+1, 1+int64(rnd.IntN(8)/7)
					want = append(want, k)
				}
			}
			c.set(want...)
			time.Sleep(time.Duration(rnd.IntN(150)) * time.Millisecond) // the random moment
		}
		first := rnd.IntN(2) == 0
		if first {
			c.kill()
		}
		killSome(rnd, mustPaths(t, w), "/warren-"+InstanceOf(w.data))
		if !first {
			c.kill()
		}
	}
	w.open()
	a, b := task("a", "sleep"), task("b", "sleep")
	a.Attempt, b.Attempt = 100, 100
	w.startNext(&a, b)
	w.startNext(&b, a)
	w.await("the last wish", func(s []host.State) bool {
		return allIn(host.Running, 2)(s) && s[0].Attempt == a.Attempt && s[1].Attempt == b.Attempt
	})
	w.awaitNoOrphans()
	if n := len(w.host.shims.Running()); n != 2 {
		t.Errorf("%d shims", n)
	}
	w.set()
	w.awaitNone()
	w.assertClean()
}

// killSome kills shims and tasks' processes, each with some chance.
func killSome(rnd *rand.Rand, p layout.Paths, cgroup string) {
	left := &shims.Set{Namespace: "warren", Paths: p}
	for _, s := range left.Running() {
		if rnd.IntN(4) == 0 {
			_ = syscall.Kill(s.PID, syscall.SIGKILL)
		}
	}
	pids, _ := cgroups.PIDs(cgroup)
	for _, pid := range pids {
		if rnd.IntN(4) == 0 {
			_ = syscall.Kill(pid, syscall.SIGKILL)
		}
	}
}

func TestWarningSurvivesFailedStart(t *testing.T) {
	w := newHarness(t)
	w.host.support.PIDs = false
	a := task("a", "sleep")
	a.Template.Resources.Limits.Pids = 100
	a.Template.Command = []string{"/missing"}
	w.set(a)
	w.awaitPhase("a", host.Rejected)
	a.Template.Command = nil
	w.startNext(&a)
	w.startNext(&a)
	w.set()
	w.awaitNone()
	if got := w.events.of(host.ReasonNotEnforced); len(got) != 1 {
		t.Errorf("warnings after a failed start and two good ones: %q, want one", got)
	}
}

// startNext starts the next attempt of a task beside others. containerd clears up behind an old shim by the task's name, on a busy machine when the
// next attempt is there already; the agent tries again then.
func (w *harness) startNext(t *host.Task, others ...host.Task) {
	w.t.Helper()
	first := t.Attempt + 1
	next := func() {
		t.Attempt++
		w.set(append([]host.Task{*t}, others...)...)
	}
	next()
	w.await("the next attempt of "+t.Name, func(all []host.State) bool {
		i := slices.IndexFunc(all, func(s host.State) bool { return s.Name == t.Name && s.Attempt == t.Attempt })
		if i >= 0 && all[i].Phase == host.Failed && all[i].Reason == host.ReasonStartFailed && t.Attempt < first+3 {
			next()
			return false
		}
		return i >= 0 && all[i].Phase == host.Running
	})
}

// TestNewVersionOfPrograms: what an upgrade does. Old shims go on, new attempts get the new one, old folders go when unused.
func TestNewVersionOfPrograms(t *testing.T) {
	w := newHarness(t)
	w.set(task("a", "sleep"), task("b", "sleep"))
	before := w.await("both run", allIn(host.Running, 2))
	old := w.host.programs
	next := embedded.Programs{Dir: filepath.Join(w.host.paths.Bin, "next")}
	next.Shim, next.Runc = filepath.Join(next.Dir, "shim"), filepath.Join(next.Dir, "runc")
	if out, err := exec.Command("cp", "-a", old.Dir, next.Dir).CombinedOutput(); err != nil {
		t.Fatalf("%s %v", out, err)
	}
	w.close()
	w.open()
	w.host.programs = next
	again := task("a", "sleep")
	w.startNext(&again, task("b", "sleep"))
	if b := w.awaitPhase("b", host.Running); b.PID != before[1].PID {
		t.Error("the other task was restarted")
	}
	exes := map[string]string{}
	for _, p := range w.host.shims.Running() {
		exes[p.Task] = p.Exe
	}
	if exes["a"] != next.Shim || exes["b"] != old.Shim {
		t.Errorf("%v", exes)
	}
	w.host.sweep()
	if _, err := os.Stat(old.Shim); err != nil {
		t.Error("programs in use were removed")
	}
	w.set(again)
	w.await("b is gone", func(s []host.State) bool { return len(s) == 1 })
	w.until("unused programs are removed", func() bool { // its shim may need a moment to end
		w.host.sweep()
		_, err := os.Stat(old.Shim)
		return err != nil
	})
}

// TestRunDirectoryRemoved: somebody clears /run, or systemd does at a stop. What ran goes on or is started again, and can be stopped.
func TestRunDirectoryRemoved(t *testing.T) {
	w := newHarness(t)
	remove := func() {
		t.Helper()
		if out, err := exec.Command("rm", "-rf", "--one-file-system", w.run).CombinedOutput(); err != nil && !strings.Contains(string(out), "skipping") && !strings.Contains(string(out), "busy") {
			t.Fatalf("%s: %v", out, err)
		}
	}
	a, b := task("a", "sleep"), task("b", "trap", "0")
	w.set(a)
	first := w.awaitPhase("a", host.Running)
	t.Log("while warren is stopped")
	w.close()
	remove()
	w.open()
	w.set(a)
	w.await("a is there or was lost", func(s []host.State) bool {
		return len(s) == 1 && (s[0].Phase == host.Running || s[0].Phase == host.Exited)
	})
	w.startNext(&a)
	if alive(first.PID) {
		t.Errorf("process %d of the first attempt runs beside the second", first.PID)
	}
	t.Log("while warren runs")
	remove()
	w.startNext(&a, b)
	w.awaitPhase("b", host.Running)
	remove()
	began := time.Now()
	if err := w.host.StopAll(t.Context()); err != nil {
		t.Fatal(err)
	}
	t.Logf("stopped within %s", time.Since(began))
	if left := w.host.shims.Running(); len(left) > 0 {
		t.Errorf("shims are left: %+v", left)
	}
}
