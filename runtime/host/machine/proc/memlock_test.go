package proc

import (
	"errors"
	"os/exec"
	"sync"
	"testing"

	"golang.org/x/sys/unix"
)

func TestChildrenDoNotInheritTheLiftedLimit(t *testing.T) {
	current := func() (limit unix.Rlimit) {
		if err := unix.Getrlimit(unix.RLIMIT_MEMLOCK, &limit); err != nil {
			t.Error(err)
		}
		return limit
	}
	low := unix.Rlimit{Max: current().Max}
	if err := unix.Setrlimit(unix.RLIMIT_MEMLOCK, &low); err != nil {
		t.Fatal(err)
	}
	var children sync.WaitGroup
	defer children.Wait()
	startChild := func() {
		if out, err := exec.Command("/bin/sh", "-c", "ulimit -l").Output(); string(out) != "0\n" {
			t.Errorf("a child has the limit %q (%v), want 0", out, err)
		}
	}
	for range 10 {
		err := WithoutMemlockLimit(func() error {
			children.Go(startChild)
			for range 10000 { // gives the child time to start
				if current().Cur < low.Max {
					return unix.EPERM
				}
			}
			return unix.EINVAL
		})
		if !errors.Is(err, unix.EINVAL) || current() != low {
			t.Errorf("got %v and the limit %v, want EINVAL and %v", err, current(), low)
		}
	}
}
