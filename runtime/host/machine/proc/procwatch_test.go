package proc

import (
	"context"
	"io"
	"os"
	"os/exec"
	"runtime/pprof"
	"strings"
	"sync"
	"syscall"
	"testing"
	"time"
)

// start runs a script that is not reaped before the end of the test, as under a hung shim.
func start(t *testing.T, script string, stdout *os.File) (pid int, stdin io.Closer) {
	t.Helper()
	cmd := exec.Command("sh", "-c", script)
	if stdout != nil {
		cmd.Stdout = stdout
	}
	stdin, err := cmd.StdinPipe()
	if err == nil {
		err = cmd.Start()
	}
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { cmd.Process.Kill(); cmd.Wait() })
	return cmd.Process.Pid, stdin
}

func TestEndOfProcess(t *testing.T) {
	for name, c := range map[string]struct {
		wait   func(Process, context.Context) bool
		script string
		want   int
	}{
		"exit":            {Process.Wait, "read line; exit 3", 3},
		"signal":          {Process.Wait, "read line; kill -9 $$", 137},
		"without a pidfd": {Process.poll, "read line; exit 0", 0},
	} {
		t.Run(name, func(t *testing.T) {
			pid, stdin := start(t, c.script, nil)
			p := Find(pid)
			ctx, cancel := context.WithTimeout(t.Context(), 20*time.Millisecond)
			defer cancel()
			if _, known := p.ExitCode(); known || c.wait(p, ctx) || p.HasEnded() {
				t.Fatal("a running process counts as ended")
			}
			stdin.Close()
			dead := c.wait(p, t.Context())
			if code, known := p.ExitCode(); !dead || !known || code != c.want {
				t.Errorf("dead = %t, ExitCode = %d, %t; want %d", dead, code, known, c.want)
			}
			syscall.Wait4(pid, nil, 0, nil)
			if _, known := p.ExitCode(); known || !p.HasEnded() {
				t.Errorf("once it is reaped: exit code known = %t, ended = %t", known, p.HasEnded())
			}
		})
	}
}

func TestReusedPID(t *testing.T) {
	if earlier := (Process{pid: os.Getpid(), start: "0"}); !earlier.Wait(t.Context()) {
		t.Error("a process whose PID another one has is not dead")
	}
}

// A count of threads would include those for system calls that a busy machine has held up. So the test looks at the
// goroutines: one that is parked in Go's poller has no thread.
func TestWaitsTakeNoThreads(t *testing.T) {
	const waits = 200
	pid, _ := start(t, "read line", nil)
	ctx, cancel := context.WithTimeout(t.Context(), time.Minute)
	var all sync.WaitGroup
	defer all.Wait()
	defer cancel()
	for range waits {
		all.Go(func() { Find(pid).Wait(ctx) })
	}
	for parked := parkedWaits(); parked < waits; parked = parkedWaits() {
		select {
		case <-ctx.Done():
			t.Fatalf("%d of %d waits have given up their thread", parked, waits)
		case <-time.After(10 * time.Millisecond):
		}
	}
}

// parkedWaits counts the calls of Wait that are in the poller or, without pidfds, between two looks.
func parkedWaits() (n int) {
	var dump strings.Builder
	_ = pprof.Lookup("goroutine").WriteTo(&dump, 2)
	for stack := range strings.SplitSeq(dump.String(), "\n\n") {
		isParked := strings.Contains(stack, " [IO wait") || strings.Contains(stack, " [select")
		if isParked && strings.Contains(stack, "Process.Wait(") {
			n++
		}
	}
	return n
}

func TestOutput(t *testing.T) {
	r, w, err := os.Pipe()
	if err != nil {
		t.Fatal(err)
	}
	defer r.Close()
	pid, stdin := start(t, "echo a line; read line; exec yes", w)
	w.Close()
	other, _ := start(t, "read line", nil)
	if o := OpenOutput(pid, other); len(o.pipes) != 0 {
		t.Error("opened a pipe that the reader does not have")
	}
	o := OpenOutput(pid, os.Getpid())
	if len(o.pipes) != 1 {
		t.Fatalf("opened %d pipes, want 1", len(o.pipes))
	}
	if err := await(t.Context(), syscall.EPOLLIN, o.pipes...); err != nil || mayBeFull(o.pipes[0]) {
		t.Errorf("after one line: error %v, full = %t", err, mayBeFull(o.pipes[0]))
	}
	stdin.Close()
	ctx, cancel := context.WithTimeout(t.Context(), time.Minute)
	defer cancel()
	stuck := false
	o.Watch(ctx, time.Millisecond, func() {
		stuck = true
		syscall.Kill(pid, syscall.SIGKILL)
	})
	if !stuck || ctx.Err() != nil {
		t.Errorf("stuck = %t, and the watch ended with %v; want true, and an end with the writer", stuck, ctx.Err())
	}
}
