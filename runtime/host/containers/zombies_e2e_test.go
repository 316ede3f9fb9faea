//go:build e2e

package containers

import (
	"context"
	"os"
	"testing"

	"github.com/prometheus/procfs"

	v1 "warren.io/warren/apis/v1"
	"warren.io/warren/runtime/host"
)

// TestChecksLeaveNoZombies runs checks in a task whose first process reaps nothing.
func TestChecksLeaveNoZombies(t *testing.T) {
	w := newHarness(t)
	a := task("a", "sleep")
	a.Template.Liveness = &v1.Readiness{Exec: &v1.ExecCheck{Command: []string{"/prog", "exit", "0"}}}
	w.set(a)
	namespaceOf := func(pid int) string {
		name, _ := os.Readlink("/proc/" + itoa(pid) + "/ns/pid")
		return name
	}
	namespace := namespaceOf(w.awaitPhase("a", host.Running).PID)
	// count counts zombies, too, which have left their cgroup.
	count := func(matches func(procfs.Proc) bool) (n int) {
		all, _ := procfs.AllProcs()
		for _, p := range all {
			if namespaceOf(p.PID) == namespace && matches(p) {
				n++
			}
		}
		return n
	}
	isChildOfCheck := func(p procfs.Proc) bool {
		name, _ := p.Comm()
		return name == "exe"
	}
	prober := w.host.exec.NewProber(t.Context(), "a")
	for range 3 {
		if code, output, err := prober.Run(t.Context(), []string{"/prog", "leave"}); code != 0 || err != nil {
			t.Fatalf("exit code %d, output %q, error %v", code, output, err)
		}
	}
	w.until("the children of checks that have passed are gone", func() bool { return count(isChildOfCheck) == 0 })

	ctx, timeOut := context.WithCancel(t.Context())
	defer timeOut()
	ended := make(chan struct{})
	go func() {
		defer close(ended)
		_, _, _ = prober.Run(ctx, []string{"/prog", "hang"})
	}()
	w.until("the check has a child", func() bool { return count(isChildOfCheck) == 1 })
	timeOut()
	<-ended
	w.until("the children of a check that has timed out are gone", func() bool { return count(isChildOfCheck) == 0 })
}
