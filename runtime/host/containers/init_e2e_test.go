//go:build e2e

package containers

import (
	"errors"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"syscall"
	"testing"

	v1 "warren.io/warren/apis/v1"
	"warren.io/warren/runtime/host"
	"warren.io/warren/runtime/host/containers/runtimespec"
	"warren.io/warren/runtime/host/machine/cgroups"
)

// TestVariablesFromSecrets: the program has them, also where it is not the first process, and commands in the task have them too. Nothing else
// about it is different.
func TestVariablesFromSecrets(t *testing.T) {
	w := newHarness(t)
	for _, init := range []bool{false, true} {
		a := task("a", "look")
		a.Template.Init, a.Template.User, a.Template.WorkingDir = init, "web", "/"
		a.Template.Command = []string{"prog"} // in a PATH of its own
		a.Sources = []host.Source{delivered("Secret", "db", 1, "password", "a b\n$c")}
		a.Template.Env = v1.Env{{Name: "PATH", Value: "/none:/"}, {Name: "FROM_IMAGE", Secret: "db", Key: "password"}}
		w.set(a)
		s := w.awaitPhase("a", host.Running)
		l := w.look("a")
		if !slices.Contains(l.Env, "FROM_IMAGE=a b\n$c") || slices.Contains(l.Env, "FROM_IMAGE=1") || !slices.Equal(l.Args, []string{"prog", "look"}) || l.UID != 101 {
			t.Errorf("init %t: %q %q %d", init, l.Env, l.Args, l.UID)
		}
		if first := statusField(l.Status, "NSpid"); (first == "1") == init {
			t.Errorf("init %t: it is process %s", init, first)
		}
		if exe, err := os.Readlink("/proc/" + itoa(s.PID) + "/exe"); err != nil || filepath.Base(exe) == "init" != init {
			t.Errorf("init %t: the first process is %s %v", init, exe, err)
		}
		if got := w.see("a", "/proc/self/environ")["/proc/self/environ"].Text; !strings.Contains(got, "FROM_IMAGE=a b\n$c\x00") {
			t.Errorf("a command in the task lacks them: %s", got)
		}
		if _, err := w.host.Exec(t.Context(), "a", host.Command{Args: []string{"nothing"}}); !errors.Is(err, host.ErrNoCommand) {
			t.Errorf("a command that is not there: %v", err)
		}
		w.set()
		w.awaitNone()
	}
	for _, command := range []string{"nothing", "/nothing", "/etc/passwd", "/etc"} {
		messages := map[string]bool{}
		for _, init := range []bool{false, true} {
			a := task("a")
			a.Template.Init, a.Template.Command = init, []string{command}
			w.set(a)
			messages[w.awaitPhase("a", host.Rejected).Message] = true
			w.set()
			w.awaitNone()
		}
		t.Log(messages)
		if len(messages) != 1 {
			t.Errorf("%s is refused in other words with init: %v", command, messages)
		}
	}
}

// TestInit: it passes signals on, takes zombies, and ends as the program does.
func TestInit(t *testing.T) {
	w := newHarness(t)
	a, b, c, d := task("a", "exit", "3"), task("b", "trap", "5"), task("c", "orphans"), task("d", "sleep")
	for _, x := range []*host.Task{&a, &b, &c, &d} {
		x.Template.Init = true
	}
	w.set(a, b, c, d)
	if s := w.awaitPhase("a", host.Exited); s.ExitCode != 3 {
		t.Errorf("%+v", s)
	}
	running := w.awaitPhase("b", host.Running)
	w.until("the program waits", func() bool { return len(w.log("b")) == 1 })
	if err := syscall.Kill(running.PID, syscall.SIGUSR1); err != nil {
		t.Fatal(err)
	}
	if s := w.awaitPhase("b", host.Exited); s.ExitCode != 5 || texts(w.log("b"))[1] != "got user defined signal 1" {
		t.Errorf("%+v %q", s, texts(w.log("b")))
	}
	w.awaitPhase("c", host.Running)
	w.until("all zombies are gone", func() bool {
		pids, err := cgroups.PIDs(w.host.groups.Group("c"))
		return err == nil && len(pids) == 2
	})
	s := w.awaitPhase("d", host.Running)
	memory, err := os.ReadFile("/proc/" + itoa(s.PID) + "/status")
	t.Logf("memory of init: %s %v", statusField(string(memory), "VmRSS"), err)
	var pids []int
	w.until("init has started the program", func() bool {
		pids, err = cgroups.PIDs(w.host.groups.Group("d"))
		return err == nil && len(pids) == 2
	})
	for _, pid := range pids {
		if pid != s.PID {
			_ = syscall.Kill(pid, syscall.SIGSEGV)
		}
	}
	if s := w.awaitPhase("d", host.Exited); s.ExitCode != 128+int(syscall.SIGSEGV) && s.ExitCode != 2 { // Go makes a panic of it
		t.Errorf("%+v", s)
	}
}

// TestUlimits reads them from the kernel.
func TestUlimits(t *testing.T) {
	w := newHarness(t)
	a, b, c := task("a", "sleep"), task("b", "sleep"), task("c", "sleep")
	b.Template.Ulimits = v1.Ulimits{"nofile": {Soft: 3000, Hard: 3000}, "nproc": {Soft: 50, Hard: 60}, "memlock": {Soft: 4096, Hard: 8192}, "core": {}}
	c.Template.Ulimits = v1.Ulimits{"nofile": {Soft: 1 << 40, Hard: 1 << 40}}
	w.set(a, b, c)
	limits := func(name string) string {
		data, err := os.ReadFile("/proc/" + itoa(w.awaitPhase(name, host.Running).PID) + "/limits")
		if err != nil {
			t.Fatal(err)
		}
		return strings.Join(strings.Fields(string(data)), " ")
	}
	if got, want := limits("a"), "Max open files "+itoa(int(runtimespec.ReadProcessLimits().OpenFiles))+" "+itoa(int(runtimespec.ReadProcessLimits().OpenFiles))+" files"; !strings.Contains(got, want) {
		t.Errorf("%s lacks %s", got, want)
	}
	got := limits("b")
	for _, want := range []string{"Max open files 3000 3000", "Max processes 50 60", "Max locked memory 4096 8192", "Max core file size 0 0"} {
		if !strings.Contains(got, want) {
			t.Errorf("%s lacks %s", got, want)
		}
	}
	if s := w.awaitPhase("c", host.Rejected); !strings.Contains(s.Message, "ulimits.nofile exceeds what this node can grant") {
		t.Error(s.Message)
	}
}
