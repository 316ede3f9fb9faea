package containers

import (
	"context"
	"fmt"
	"os"
	"slices"
	"strconv"
	"strings"
	"sync"
	"syscall"
	"time"

	"warren.io/warren/runtime/host"
	"warren.io/warren/runtime/host/containers/runtimespec"
	"warren.io/warren/runtime/internal/chans"
)

// This file says when a container may get its stop signal: once it has a handler, and after its clients.

// handlerTimeout is how long a new process may take to say what it does on its stop signal.
const handlerTimeout = time.Second

// awaitHandler waits until a task that was started a moment ago has said what it does on a signal. The kernel delivers to the first process of a
// container only signals that it has a handler for, so an earlier one would be lost, and with it the grace period.
func awaitHandler(ctx context.Context, abort <-chan struct{}, s host.State, sig syscall.Signal) {
	tick := time.NewTicker(2 * time.Millisecond) // there is no event for a new handler
	defer tick.Stop()
	for time.Since(s.StartedAt).Abs() < handlerTimeout && !handlesSignal(s.PID, sig) {
		select {
		case <-tick.C:
		case <-abort:
			return
		case <-ctx.Done():
			return
		}
	}
}

// handlesSignal reports whether a process handles or ignores a signal, or has ended. The handlers of runc, before it becomes the task's program, do not
// count.
func handlesSignal(pid int, sig syscall.Signal) bool {
	exe, err := os.Readlink(fmt.Sprintf("/proc/%d/exe", pid))
	if err != nil {
		return true
	}
	status, err := os.ReadFile(fmt.Sprintf("/proc/%d/status", pid))
	if runtimespec.IsInit(exe) { // init blocks all signals, and takes them one by one
		return err != nil || inSignalMasks(string(status), sig, "SigBlk")
	}
	return err != nil || !strings.Contains(exe, "runc") && inSignalMasks(string(status), sig, "SigIgn", "SigCgt")
}

// inSignalMasks reports whether a signal is in any of these masks of /proc/PID/status.
func inSignalMasks(status string, sig syscall.Signal, masks ...string) bool {
	for line := range strings.Lines(status) {
		name, mask, _ := strings.Cut(line, ":")
		if !slices.Contains(masks, name) {
			continue
		}
		bits, err := strconv.ParseUint(strings.TrimSpace(mask), 16, 64)
		if err == nil && bits&(1<<(sig-1)) != 0 {
			return true
		}
	}
	return false
}

// maxClientWait leaves a dependency half of the time that systemd gives all tasks to stop.
const maxClientWait = 5 * time.Minute

// stopTurn is the place of a container in the order of stopping.
type stopTurn struct {
	Name, Service, Within string
	DependsOn             []string
	Timeout               time.Duration // after which its stop counts as stuck
}

// stopInTurns calls stop for each container as soon as it has returned for its clients, and for the task of a sidecar.
func stopInTurns(ctx context.Context, turns []stopTurn, stop func(i int)) {
	stopped := make([]chan struct{}, len(turns))
	var oneByOne time.Duration
	for i, t := range turns {
		stopped[i] = make(chan struct{})
		oneByOne += t.Timeout
	}
	// This also ends a cycle, which containers of different revisions can form.
	limited, cancel := context.WithTimeout(ctx, min(oneByOne, maxClientWait))
	defer cancel()
	var stopping sync.WaitGroup
	for i, t := range turns {
		stopping.Go(func() {
			defer close(stopped[i])
			for j, other := range turns {
				if other.Name == t.Within {
					chans.Wait(ctx, stopped[j])
				} else if slices.Contains(other.DependsOn, t.Service) {
					chans.Wait(limited, stopped[j])
				}
			}
			stop(i)
		})
	}
	stopping.Wait()
}
