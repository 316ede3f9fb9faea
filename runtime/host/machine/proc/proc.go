// Package proc reads processes, their sockets and the limits of the kernel in /proc, and waits for processes.
package proc

import (
	"context"
	"fmt"
	"os"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/prometheus/procfs"
	"golang.org/x/sys/unix"

	"warren.io/warren/runtime/host/machine/cgroups"
	"warren.io/warren/runtime/internal/delay"
)

// Stat returns /proc/PID/stat, or the zero value if the process is gone.
func Stat(pid int) procfs.ProcStat {
	p, err := procfs.NewProc(pid)
	if err != nil {
		return procfs.ProcStat{}
	}
	stat, _ := p.Stat()
	return stat
}

// StartedAt returns when a process was started. The kernel knows, so it need not be stored.
func StartedAt(pid int) (time.Time, bool) {
	ticks := Stat(pid).Starttime // since boot; USER_HZ is 100 on every Linux that Go runs on
	var boot unix.Timespec
	if err := unix.ClockGettime(unix.CLOCK_BOOTTIME, &boot); err != nil || ticks == 0 {
		return time.Time{}, false
	}
	age := time.Duration(boot.Nano()) - time.Duration(ticks)*10*time.Millisecond
	return time.Now().Add(-age).Round(10 * time.Millisecond), true
}

// fileServerCall matches kernel stacks with a function of the clients of NFS or SMB.
var fileServerCall = regexp.MustCompile(`(?m)^\[<0>\] _*(nfs|rpc_|cifs|smb2|SMB2)`)

// BlockedOnServer reports whether all that is left in the control group of a task waits in the kernel for a file server. It was killed and runs nothing
// any more, but some calls, like fsync, end only when the server answers. Nobody has to wait with it.
func BlockedOnServer(group string) bool {
	threads := ThreadsIn(group)
	return len(threads) > 0 && !slices.ContainsFunc(threads, func(stack string) bool { return !fileServerCall.MatchString(stack) })
}

// ThreadsIn returns the kernel stacks of the threads in a control group. The group does not list processes that are ending, though they still belong to
// it.
func ThreadsIn(group string) (stacks []string) {
	procs, _ := procfs.AllProcs()
	for _, p := range procs {
		if !IsInGroup(p.PID, group) {
			continue
		}
		threads, _ := procfs.AllThreads(p.PID)
		for _, t := range threads {
			stack, _ := os.ReadFile(fmt.Sprintf("/proc/%d/task/%d/stack", p.PID, t.PID))
			if stat, err := t.Stat(); err == nil && stat.State != "Z" && stat.State != "X" { // it has not ended
				stacks = append(stacks, string(stack))
			}
		}
	}
	return stacks
}

// IsInGroup reports whether a process is in a control group or below it. In a container, its path has a prefix.
func IsInGroup(pid int, group string) bool {
	p, err := procfs.NewProc(pid)
	if err != nil {
		return false
	}
	groups, _ := p.Cgroups()
	return slices.ContainsFunc(groups, func(g procfs.Cgroup) bool { return strings.Contains(g.Path+"/", group+"/") })
}

// groupPoll is the time between two looks at a control group. Version 1 does not say when one is empty.
const groupPoll = 250 * time.Millisecond

// AwaitEmpty waits until a control group has no process, up to a timeout.
func AwaitEmpty(ctx context.Context, group string, timeout time.Duration) {
	ctx, cancel := context.WithTimeout(ctx, timeout)
	defer cancel()
	for {
		pids, err := cgroups.PIDs(group)
		isEmpty := err == nil && len(pids) == 0
		if isEmpty || !delay.Sleep(ctx, groupPoll) {
			return
		}
	}
}

// ReadNumber returns the number in a file, or 0.
func ReadNumber(file string) int {
	text, _ := os.ReadFile(file)
	n, _ := strconv.Atoi(strings.TrimSpace(string(text)))
	return n
}

// RaiseLimit sets the number in a file, unless it is as high already.
func RaiseLimit(file string, least int) error {
	if ReadNumber(file) >= least {
		return nil
	}
	return os.WriteFile(file, []byte(strconv.Itoa(least)), 0o644)
}
