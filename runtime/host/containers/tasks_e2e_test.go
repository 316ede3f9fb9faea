//go:build e2e

package containers

import (
	"fmt"
	"slices"
	"strings"
	"syscall"
	"testing"
	"time"

	"warren.io/warren/apis/meta"
	"warren.io/warren/runtime/host"
	"warren.io/warren/runtime/host/images"
)

func TestLogLastsAsLongAsItsTask(t *testing.T) {
	w := newHarness(t)
	for a := task("a", "exit", "1"); a.Attempt <= 2; a.Attempt++ {
		w.set(a)
		w.await("its exit", func(s []host.State) bool { return s[0].Attempt == a.Attempt && s[0].Phase == host.Exited })
		if got := w.log("a"); len(got) != a.Attempt || got[0].Text != "bye" || got[0].Stream != "stdout" {
			t.Errorf("log of %d attempts: %+v", a.Attempt, got)
		}
	}
	w.set()
	w.awaitNone()
	if err := w.host.ReadLogs(t.Context(), "a", host.LogOptions{}, nil); err == nil {
		t.Error("the log of a removed task can still be read")
	}
}

func TestLogShowsUnfinishedLine(t *testing.T) {
	w := newHarness(t)
	w.set(task("a", "unfinished"))
	w.awaitPhase("a", host.Running)
	w.until("the log shows the line", func() bool {
		got := w.log("a")
		return len(got) == 1 && got[0].Text == "Migrating... "
	})
}

func TestOutOfMemory(t *testing.T) {
	w := newHarness(t)
	a := task("a", "oom")
	a.Template.Resources.Limits.Memory = 32 << 20
	w.set(a)
	s := w.awaitPhase("a", host.Exited)
	if s.ExitCode != 137 || !s.OOMKilled || s.Reason != host.ReasonOOMKilled || s.Message != "killed for using more memory than its limit of 32Mi" {
		t.Errorf("%+v", s)
	}
}

// A task that loses a child to the lack of memory goes on. People are told, and how it ends later has nothing to do with that.
func TestChildOutOfMemory(t *testing.T) {
	w := newHarness(t)
	a := task("a", "oom-child", "3")
	a.Template.Resources.Limits.Memory = 32 << 20
	w.set(a)
	s := w.awaitPhase("a", host.Running)
	w.until("people are told", func() bool { return len(w.events.of(host.ReasonOOMKilled)) > 0 })
	if got := w.events.of(host.ReasonOOMKilled); len(got) != 1 || got[0] != "one of its processes was killed for using more memory than its limit of 32Mi" {
		t.Errorf("told %q", got)
	}
	w.close()
	w.open() // which does not tell it again, and does not count it for what comes
	w.set(a)
	w.until("it waits for a signal", func() bool { return slices.Contains(texts(w.log("a")), "ready") })
	if err := syscall.Kill(s.PID, syscall.SIGUSR1); err != nil {
		t.Fatal(err)
	}
	if s := w.awaitPhase("a", host.Exited); s.ExitCode != 3 || s.OOMKilled || s.Reason != host.ReasonExited {
		t.Errorf("%+v", s)
	}
	if got := w.events.of(host.ReasonOOMKilled); len(got) != 1 {
		t.Errorf("told %q", got)
	}
}

func TestStopSignalAndGrace(t *testing.T) {
	w := newHarness(t)
	polite, rude, deaf := task("polite", "trap", "0"), task("rude", "ignore"), task("deaf", "deaf")
	polite.Template.StopSignal = "SIGUSR1"
	rude.Template.StopGracePeriod = new(meta.Duration(300 * time.Millisecond))
	deaf.Template.StopGracePeriod = new(meta.Duration(200 * time.Millisecond))
	w.set(polite, rude, deaf)
	for _, name := range []string{"polite", "rude", "deaf"} {
		w.awaitPhase(name, host.Running)
		w.await(name+" is ready", func([]host.State) bool { return len(w.log(name)) > 0 })
	}
	var last []string
	followed, follow := make(chan struct{}), make(chan struct{})
	go func() {
		defer close(follow)
		_ = w.host.ReadLogs(t.Context(), "polite", host.LogOptions{Follow: true, Tail: -1}, func(l host.LogLine) error {
			if last = append(last, l.Text); len(last) == 1 {
				close(followed)
			}
			return nil
		})
	}()
	select {
	case <-followed:
	case <-follow:
	}
	began := time.Now()
	w.set()
	w.awaitNone()
	if d := time.Since(began); d < 300*time.Millisecond { // events tell of any grace period that was longer
		t.Errorf("stopping took %v", d)
	}
	told := w.events.of(host.ReasonKilled)
	slices.Sort(told)
	if len(told) != 2 || !strings.HasPrefix(told[0], "did not exit within 200ms of SIGTERM and was killed; its first process has no handler") ||
		told[1] != "did not exit within 300ms of SIGTERM and was killed" {
		t.Errorf("told %q", told)
	}
	<-follow
	if strings.Join(last, ",") != "ready,got user defined signal 1" {
		t.Errorf("followed: %q", last)
	}
}

func TestKilledProcess(t *testing.T) {
	w := newHarness(t)
	w.set(task("a", "sleep"))
	s := w.awaitPhase("a", host.Running)
	if err := syscall.Kill(s.PID, syscall.SIGKILL); err != nil {
		t.Fatal(err)
	}
	if s := w.awaitPhase("a", host.Exited); s.ExitCode != 137 || s.OOMKilled || s.Reason != host.ReasonExited {
		t.Errorf("%+v", s)
	}
}

func TestCannotRun(t *testing.T) {
	w := newHarness(t)
	missing, nobody, dir := task("missing"), task("nobody", "sleep"), task("dir", "sleep")
	missing.Template.Command = []string{"/nothing/here"}
	nobody.Template.User = "nobody-knows"
	dir.Template.WorkingDir = "relative"
	w.set(missing, nobody, dir)
	for _, name := range []string{"missing", "nobody", "dir"} {
		if s := w.awaitPhase(name, host.Rejected); s.Reason != host.ReasonInvalidSpec || s.Message == "" {
			t.Errorf("%+v", s)
		}
	}
	w.set()
	w.awaitNone()
	w.assertClean()
}

// assertClean: no task left anything on the machine.
func (w *harness) assertClean() {
	w.t.Helper()
	if left := leftovers(w.host); len(left) > 0 {
		w.t.Errorf("left: %q", left)
	}
}

func leftovers(h *Host) (all []string) {
	for _, kind := range h.orphanKinds() {
		if kind.name == "programs" {
			continue
		}
		names, err := kind.list(h.ctx)
		// The host's own look for garbage makes and removes one of this name.
		names = slices.DeleteFunc(names, func(n string) bool { return n == images.TaskPrefix+"nothing" })
		if err != nil || len(names) > 0 {
			all = append(all, fmt.Sprint(kind.name, " ", names, err))
		}
	}
	if left, err := h.client.ContainerService().List(h.ctx); err != nil || len(left) > 0 {
		all = append(all, fmt.Sprint(len(left), " containers ", err))
	}
	return all
}
