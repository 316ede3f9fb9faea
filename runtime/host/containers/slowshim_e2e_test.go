//go:build e2e

package containers

import (
	"bufio"
	"bytes"
	"context"
	"io"
	"path/filepath"
	"strconv"
	"sync"
	"syscall"
	"testing"
	"time"

	"github.com/containerd/containerd/api/services/tasks/v1"
	tasktypes "github.com/containerd/containerd/api/types/task"
	"github.com/containerd/containerd/v2/core/containers"

	"warren.io/warren/runtime/host"
	"warren.io/warren/runtime/host/machine/proc"
)

// stallShim stops the shim of a task and starts f. It returns when f has had time to run into containerd's timeout.
// resume lets the shim go on, and waits for f.
func (w *harness) stallShim(s host.State, f func()) (resume func()) {
	w.t.Helper()
	shim := proc.Stat(s.PID).PPID
	if shim <= 1 {
		w.t.Fatalf("%s has no shim", s.Name)
	}
	if err := syscall.Kill(shim, syscall.SIGSTOP); err != nil {
		w.t.Fatal(err)
	}
	awaitTimeout := func() {
		w.until("the shim is silent", func() bool { return w.host.shims.IsSilent(s.Name) }) // the signal takes a moment
	}
	awaitTimeout()
	var running sync.WaitGroup
	running.Go(f)
	for range 3 {
		awaitTimeout()
	}
	return func() {
		_ = syscall.Kill(shim, syscall.SIGCONT)
		running.Wait()
	}
}

func TestSlowShim(t *testing.T) {
	w := newHarness(t)
	a := task("a", "sleep")
	w.set(a)
	running := w.awaitPhase("a", host.Running)

	t.Run("adoption finds the task", func(t *testing.T) {
		resume := w.stallShim(running, func() {
			ctx, cancel := w.host.cleanupContext()
			defer cancel()
			got, err := w.host.shims.Statuses(ctx, []containers.Container{{ID: "a"}, {ID: "gone"}})
			if err != nil || int(got[0].GetPid()) != running.PID || got[1] != nil {
				t.Errorf("processes = %v, %v; want PID %d and nil", got, err, running.PID)
			}
		})
		resume()
	})

	t.Run("exec waits without a slot", func(t *testing.T) {
		resume := w.stallShim(running, func() {
			command := host.Command{Args: []string{"/prog", "exit", "4"}, Stdout: io.Discard, Stderr: io.Discard}
			if code, err := w.host.exec.Exec(t.Context(), "a", command); code != 4 || err != nil {
				t.Errorf("Exec = %d, %v; want 4", code, err)
			}
		})
		defer resume()
		if n := len(w.host.exec.Slots); n != 0 {
			t.Errorf("%d slots are taken, want none", n)
		}
	})

	t.Run("no output is lost", func(t *testing.T) {
		const lines = 3000 // more than all pipes hold
		output, stdout := io.Pipe()
		var command sync.WaitGroup
		defer command.Wait()
		command.Go(func() {
			defer stdout.Close()
			code, err := w.host.exec.Exec(t.Context(), "a", host.Command{Args: []string{"/prog", "lines", strconv.Itoa(lines)}, Stdout: stdout, Stderr: io.Discard})
			if code != 0 || err != nil {
				t.Errorf("Exec = %d, %v; want 0", code, err)
			}
		})
		var text bytes.Buffer
		w.until("the command has ended, with full pipes", func() bool {
			if _, err := io.CopyN(&text, output, 4096); err != nil {
				t.Fatal(err)
			}
			r, err := w.host.exec.Client.TaskService().Get(w.host.exec.Context, &tasks.GetRequest{ContainerID: "a", ExecID: filepath.Base(w.host.exec.Stale()[0])})
			return err == nil && r.Process.Status == tasktypes.Status_STOPPED
		})
		resume := w.stallShim(running, func() {
			_, _ = io.Copy(&text, output)
			if got := bytes.Count(text.Bytes(), []byte("\n")); got != lines {
				t.Errorf("got %d lines, want %d", got, lines)
			}
		})
		resume()
	})

	t.Run("a stale command is killed", func(t *testing.T) {
		ctx, cancel := context.WithTimeout(t.Context(), time.Minute)
		defer cancel()
		output, stdout := io.Pipe()
		var command sync.WaitGroup
		defer command.Wait()
		command.Go(func() {
			defer stdout.Close()
			code, err := w.host.exec.Exec(ctx, "a", host.Command{Args: []string{"/prog", "ignore"}, Stdout: stdout, Stderr: io.Discard})
			if want := 128 + int(syscall.SIGKILL); code != want || err != nil {
				t.Errorf("Exec = %d, %v; want %d", code, err, want)
			}
		})
		if _, err := bufio.NewReader(output).ReadString('\n'); err != nil {
			t.Fatal(err)
		}
		resume := w.stallShim(running, func() { w.host.exec.KillStale(w.host.exec.Stale()) })
		resume()
	})
}
