package containerd

import (
	"fmt"
	"os"
	"regexp"
	"slices"
	"strings"
	"time"

	"github.com/prometheus/procfs"
	"golang.org/x/sys/unix"
)

// process is a running program.
type process struct {
	pid  int
	exe  string
	args []string
}

// processes returns all that this process can see, without kernel threads.
func processes() (all []process) {
	procs, _ := procfs.AllProcs()
	for _, p := range procs {
		exe, err := p.Executable()
		if err != nil || exe == "" {
			continue
		}
		args, _ := p.CmdLine()
		all = append(all, process{p.PID, strings.TrimSuffix(exe, " (deleted)"), args})
	}
	return all
}

// argument returns the argument after a flag.
func (p process) argument(flag string) string {
	for i, a := range p.args {
		if a == flag && i+1 < len(p.args) {
			return p.args[i+1]
		}
	}
	return ""
}

// processStat returns /proc/PID/stat, or the zero value if the process is gone.
func processStat(pid int) procfs.ProcStat {
	p, err := procfs.NewProc(pid)
	if err != nil {
		return procfs.ProcStat{}
	}
	stat, _ := p.Stat()
	return stat
}

// startedAt returns when a process was started. The kernel knows, so it need not be stored.
func startedAt(pid int) (time.Time, bool) {
	ticks := processStat(pid).Starttime // since boot; USER_HZ is 100 on every Linux that Go runs on
	var boot unix.Timespec
	if err := unix.ClockGettime(unix.CLOCK_BOOTTIME, &boot); err != nil || ticks == 0 {
		return time.Time{}, false
	}
	age := time.Duration(boot.Nano()) - time.Duration(ticks)*10*time.Millisecond
	return time.Now().Add(-age).Round(10 * time.Millisecond), true
}

// fileServerCall matches kernel stacks with a function of the clients of NFS or SMB.
var fileServerCall = regexp.MustCompile(`(?m)^\[<0>\] _*(nfs|rpc_|cifs|smb2|SMB2)`)

// blockedOnServer reports whether all that is left in the control group of a task waits in the kernel for a file server. It was killed and runs nothing
// any more, but some calls, like fsync, end only when the server answers. Nobody has to wait with it.
func blockedOnServer(group string) bool {
	threads := threadsIn(group)
	return len(threads) > 0 && !slices.ContainsFunc(threads, func(stack string) bool { return !fileServerCall.MatchString(stack) })
}

// threadsIn returns the kernel stacks of the threads in a control group. The group does not list processes that are ending, though they still belong to
// it.
func threadsIn(group string) (stacks []string) {
	procs, _ := procfs.AllProcs()
	for _, p := range procs {
		if !isInGroup(p.PID, group) {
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

// isInGroup reports whether a process is in a control group or below it. In a container, its path has a prefix.
func isInGroup(pid int, group string) bool {
	p, err := procfs.NewProc(pid)
	if err != nil {
		return false
	}
	groups, _ := p.Cgroups()
	return slices.ContainsFunc(groups, func(g procfs.Cgroup) bool { return strings.Contains(g.Path+"/", group+"/") })
}
