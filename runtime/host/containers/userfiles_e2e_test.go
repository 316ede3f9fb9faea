//go:build e2e

package containers

import (
	"fmt"
	"os"
	"slices"
	"strings"
	"testing"

	"golang.org/x/sys/unix"

	"warren.io/warren/runtime/host"
)

// TestUnusualPasswd replaces the file in tasks that keep their files, runs a command there, and restarts them.
func TestUnusualPasswd(t *testing.T) {
	w := newHarness(t)
	var all []host.Task
	for name, user := range map[string]string{"link": "web", "named": "web", "root": "", "numeric": "7:7"} {
		a := task(name, "sleep")
		a.Template.User, a.KeepFiles = user, true
		all = append(all, a)
	}
	w.set(all...)
	for i, a := range all {
		pid := w.awaitPhase(a.Name, host.Running).PID
		passwd := fmt.Sprintf("/proc/%d/root/etc/passwd", pid)
		w.succeeds(os.Rename(passwd, passwd+".real"))
		home := "HOME=/"
		if a.Name == "link" {
			home = "HOME=/home"
			w.succeeds(os.Symlink("/etc/passwd.real", passwd))
		} else {
			w.succeeds(unix.Mkfifo(passwd, 0o644))
		}
		if env := w.read(a.Name, "/proc/self/environ"); !slices.Contains(strings.Split(env, "\x00"), home) {
			t.Errorf("%s has %q, want %s", a.Name, env, home)
		}
		w.succeeds(unix.Kill(pid, unix.SIGKILL))
		w.awaitPhase(a.Name, host.Exited)
		all[i].Attempt++
	}
	w.set(all...)
	for _, name := range []string{"link", "root", "numeric"} {
		w.awaitPhase(name, host.Running)
	}
	if s := w.awaitPhase("named", host.Rejected); !strings.Contains(s.Message, "not a regular file") {
		t.Error(s.Message)
	}
}
