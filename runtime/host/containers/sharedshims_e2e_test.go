//go:build e2e

package containers

import (
	"fmt"
	"os"
	"strconv"
	"strings"
	"syscall"
	"testing"

	"warren.io/warren/runtime/host"
	"warren.io/warren/runtime/host/machine/proc"
)

func replica(name string, slot int) host.Task {
	t := task(name, "sleep")
	t.Slot = slot
	return t
}

// commonShim returns the PID of the parent of two tasks.
func commonShim(t *testing.T, states []host.State) int {
	t.Helper()
	first, second := proc.Stat(states[0].PID).PPID, proc.Stat(states[1].PID).PPID
	if first != second || first <= 1 {
		t.Fatalf("shims = %d and %d, want one", first, second)
	}
	return first
}

func TestSharedShimKeepsTasksApart(t *testing.T) {
	w := newHarness(t)
	a, b := task("a", "sleep"), task("b", "sleep")
	w.set(a, b)
	before := w.await("both run", allIn(host.Running, 2))
	shim := commonShim(t, before)
	descriptors := func() (n int) {
		dir := fmt.Sprintf("/proc/%d/fd/", shim)
		all, _ := os.ReadDir(dir)
		for _, fd := range all {
			target, _ := os.Readlink(dir + fd.Name())
			if target != os.DevNull && !strings.Contains(target, "pidfd") { // those are left to the garbage collector
				n++
			}
		}
		return n
	}
	open := descriptors()
	all := []host.Task{a, b}
	for i := range 6 {
		job := task(fmt.Sprint("job", i), "lines", strconv.Itoa(100*(i+1)))
		job.Template.Stdin = true
		all = append(all, job)
	}
	w.set(all...)
	for i, job := range all[2:] {
		w.awaitPhase(job.Name, host.Exited)
		if got, want := len(w.log(job.Name)), 100*(i+1); got != want {
			t.Errorf("%s has %d lines, want %d", job.Name, got, want)
		}
	}
	const late = 3 // two logs and the connection for events
	w.until("the shim has closed the files of the jobs", func() bool { return descriptors() <= open+late })

	if err := os.RemoveAll(w.host.shims.RuncState("a")); err != nil { // forces its removal
		t.Fatal(err)
	}
	w.startNext(&a, b)
	if alive(before[0].PID) || !alive(before[1].PID) {
		t.Errorf("a lives: %t, b lives: %t; want only b", alive(before[0].PID), alive(before[1].PID))
	}
	if err := w.host.shims.ForceRemove("b"); err != nil {
		t.Fatal(err)
	}
	w.until("the shim exits with its last task", func() bool { return !alive(shim) })
}

func TestSharedShimKilled(t *testing.T) {
	w := newHarness(t)
	a, b := task("a", "sleep"), task("b", "sleep")
	w.set(a, b)
	before := w.await("both run", allIn(host.Running, 2))
	if err := syscall.Kill(commonShim(t, before), syscall.SIGKILL); err != nil {
		t.Fatal(err)
	}
	for i, s := range w.await("both have ended", allIn(host.Exited, 2)) {
		if s.Reason != host.ReasonLost || alive(before[i].PID) {
			t.Errorf("state = %+v, want it lost and without a process", s)
		}
	}
	w.checkLostShims("a", "b")
	a.Attempt, b.Attempt = 2, 2
	w.set(a, b)
	commonShim(t, w.await("both run again", allIn(host.Running, 2)))
}

func TestSharedShimAfterStopProcesses(t *testing.T) {
	w := withImage(t)
	c := w.child()
	c.set(task("a", "sleep"), task("b", "sleep"))
	shim := commonShim(t, c.await("both run", allIn(host.Running, 2)))
	c.kill()
	if err := StopProcesses(t.Context(), testConfig(w.data, w.run, "c1", func() {})); err != nil {
		t.Fatal(err)
	}
	w.until("the shim exits", func() bool { return !alive(shim) })
	w.open()
	for _, s := range w.await("both have ended", allIn(host.Exited, 2)) {
		if s.Reason != host.ReasonLost {
			t.Errorf("state = %+v, want it lost", s)
		}
	}
	w.checkLostShims()
}

func TestSharedShimKilledWhileDown(t *testing.T) {
	w := withImage(t)
	c := w.child()
	c.set(task("a", "sleep"), task("b", "sleep"))
	shim := commonShim(t, c.await("both run", allIn(host.Running, 2)))
	c.kill()
	if err := syscall.Kill(shim, syscall.SIGKILL); err != nil {
		t.Fatal(err)
	}
	proc.Find(shim).Wait(t.Context())
	w.open()
	w.await("both have ended", allIn(host.Exited, 2))
	w.checkLostShims("a", "b")
}

func TestSharedShimHangs(t *testing.T) {
	w := withImage(t)
	c := w.child()
	a, b := task("a", "sleep"), task("b", "sleep")
	c.set(a, b)
	shim := commonShim(t, c.await("both run", allIn(host.Running, 2)))
	deadlock.freeze(t, shim)
	c.set(a, b, task("c", "sleep"))
	before := c.await("a new task starts elsewhere", allIn(host.Running, 3))
	c.kill()
	w.open()
	w.awaitPhase("a", host.Exited)
	w.awaitPhase("b", host.Exited)
	if s := w.awaitPhase("c", host.Running); s.PID != before[2].PID || alive(shim) {
		t.Errorf("PID of c = %d, want %d; the hung shim lives: %t", s.PID, before[2].PID, alive(shim))
	}
	w.checkLostShims("a", "b")
}

func TestRemovalFromHungShim(t *testing.T) {
	w := newHarness(t)
	w.set(task("a", "sleep"), task("b", "sleep"))
	deadlock.freeze(t, commonShim(t, w.await("both run", allIn(host.Running, 2))))
	if err := w.host.shims.ForceRemove("a"); err != nil {
		t.Fatal(err)
	}
	w.await("both have ended", allIn(host.Exited, 2))
}

func TestSharedShimHasTaskWithoutRecord(t *testing.T) {
	w := withImage(t)
	c := w.child()
	a, b := task("a", "sleep"), task("b", "sleep")
	c.set(a, b)
	before := c.await("both run", allIn(host.Running, 2))
	c.kill()
	p := mustPaths(t, w)
	for _, file := range []string{p.RecordCopy("a"), p.ContainerdRoot + "/io.containerd.metadata.v1.bolt/meta.db"} {
		if err := os.Remove(file); err != nil {
			t.Fatal(err)
		}
	}
	w.open()
	w.set(a, b)
	after := w.await("both run", allIn(host.Running, 2))
	if alive(before[0].PID) || after[1].PID != before[1].PID {
		t.Errorf("states = %+v, were %+v; want only a replaced", after, before)
	}
}
