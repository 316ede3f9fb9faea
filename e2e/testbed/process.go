package testbed

import (
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"time"

	"github.com/prometheus/procfs"
	"golang.org/x/sys/unix"
)

// Kind is the role of a process on its host.
type Kind string

// Kinds of processes.
const (
	Warren Kind = "warren" // the node itself
	Guard  Kind = "guard"  // ends a task with its lease
	Shim   Kind = "shim"   // the parent of one task or of several
	Runc   Kind = "runc"   // working on a task, for a moment
	Task   Kind = "task"   // a process inside a task
	Other  Kind = "other"  // anything else that was started on the host
)

// Process is a process that belongs to a host.
type Process struct {
	PID  int
	Kind Kind
	Task string   // of a Task, or of a Shim that is not shared; "" if unknown
	Args []string // command line

	shared []string // the tasks of a shared Shim
}

// Tasks returns the tasks that a process belongs to.
func (p Process) Tasks() []string {
	if p.Task != "" {
		return []string{p.Task}
	}
	return p.shared
}

const killTimeout = time.Minute

// Processes returns the host's processes of these kinds, or all: those in its network namespace or that of one of its tasks, in its cgroup,
// or with one of its directories in the program's path or command line. The caller's own process and its parents are left out.
func (h *Host) Processes(kinds ...Kind) ([]Process, error) {
	spaces := namespaces(h)
	ancestors := selfAndAncestors()
	all, err := procfs.AllProcs()
	if err != nil {
		return nil, err
	}
	var found []Process
	for _, x := range all {
		p, ok := h.inspect(x.PID, spaces)
		if ok && !ancestors[x.PID] && (len(kinds) == 0 || slices.Contains(kinds, p.Kind)) {
			found = append(found, p)
		}
	}
	return found, nil
}

// Kill kills the processes of these kinds, or all of them, and returns when they are gone. New ones that appear meanwhile are killed, too.
func (h *Host) Kill(kinds ...Kind) error {
	dying := map[int]Process{} // by pidfd
	defer func() {
		for pidfd := range dying {
			unix.Close(pidfd)
		}
	}()
	for deadline := time.Now().Add(killTimeout); ; time.Sleep(5 * time.Millisecond) {
		left, err := h.Processes(kinds...)
		if err != nil {
			return err
		}
		for _, p := range left {
			if err := h.kill(p, dying); err != nil {
				return err
			}
		}
		for pidfd, p := range dying {
			if hasEnded(pidfd) {
				unix.Close(pidfd)
				delete(dying, pidfd)
			} else if !slices.ContainsFunc(left, func(x Process) bool { return x.PID == p.PID }) {
				left = append(left, p)
			}
		}
		if len(left) == 0 {
			return nil
		}
		if time.Now().After(deadline) {
			return fmt.Errorf("kill processes of %s: %d are left, the first is %d %q", h.Name, len(left), left[0].PID, left[0].Args)
		}
	}
}

// kill kills a process and adds it to dying. It inspects it again once it has a handle: the PID may belong to another process by now.
func (h *Host) kill(p Process, dying map[int]Process) error {
	for _, x := range dying {
		if x.PID == p.PID {
			return nil
		}
	}
	pidfd, err := unix.PidfdOpen(p.PID, 0)
	if errors.Is(err, unix.ENOSYS) || errors.Is(err, unix.EMFILE) {
		return fmt.Errorf("kill %d: %w", p.PID, err)
	} else if err != nil { // it is gone, for which kernels have several errors
		return nil
	}
	if _, ours := h.inspect(p.PID, namespaces(h)); !ours {
		return unix.Close(pidfd)
	}
	dying[pidfd] = p
	if err := unix.PidfdSendSignal(pidfd, unix.SIGKILL, nil, 0); err != nil && !errors.Is(err, unix.ESRCH) {
		return fmt.Errorf("kill %d: %w", p.PID, err)
	}
	return nil
}

// hasEnded reports whether all threads of a process have ended. /proc shows a zombie as soon as the first has, while another one may
// still wait for the disk, and keeps the locks and sockets of the process until then.
func hasEnded(pidfd int) bool {
	n, _ := unix.Poll([]unix.PollFd{{Fd: int32(pidfd), Events: unix.POLLIN}}, 0)
	return n > 0
}

// inspect reads a process; ok reports whether it is alive and belongs to the host.
func (h *Host) inspect(pid int, spaces map[string]string) (p Process, ok bool) {
	x, _ := procfs.NewProc(pid)
	stat, err := x.Stat()
	if err != nil || strings.Contains("ZX", stat.State) { // dead
		return Process{}, false
	}
	p.PID = pid
	p.Args, _ = x.CmdLine()
	exe, _ := x.Executable()
	space, _ := os.Readlink(fmt.Sprintf("/proc/%d/ns/net", pid))
	cgroupTask, inCgroup := cgroupTask(h, x)
	spaceTask, inSpace := spaces[space]
	if !inCgroup && !inSpace && !h.ownsPath(exe) && !slices.ContainsFunc(p.Args, h.ownsPath) {
		return Process{}, false
	}
	p.classify(exe, cgroupTask, spaceTask)
	if p.Kind == Shim && len(p.Args) > 2 && p.Args[1] == "-shared" {
		p.shared = h.tasksAt(p.Args[2])
	}
	return p, true
}

// tasksAt returns the tasks whose bundles name the socket of a shim.
func (h *Host) tasksAt(socket string) (tasks []string) {
	links, _ := filepath.Glob(filepath.Join(h.RunDir, "containerd/io.containerd.runtime.v2.task/*/*/bootstrap.json"))
	for _, link := range links {
		if data, _ := os.ReadFile(link); strings.Contains(string(data), socket) {
			tasks = append(tasks, filepath.Base(filepath.Dir(link)))
		}
	}
	return tasks
}

func (p *Process) classify(exe, cgroupTask, spaceTask string) {
	program := filepath.Base(strings.TrimSuffix(exe, " (deleted)"))
	if p.Task = cgroupTask; p.Task == "" {
		p.Task = spaceTask
	}
	switch {
	case len(p.Args) > 1 && p.Args[1] == "guard-lease":
		p.Kind = Guard
	case strings.Contains(program, "shim") || len(p.Args) > 0 && strings.Contains(filepath.Base(p.Args[0]), "shim"):
		p.Kind = Shim
		if i := slices.Index(p.Args, "-id"); i >= 0 && i+1 < len(p.Args) {
			p.Task = p.Args[i+1]
		}
	case p.Task == "" && (program == "runc" || len(p.Args) > 0 && filepath.Base(p.Args[0]) == "runc"):
		p.Kind = Runc
	case p.Task != "":
		p.Kind = Task
	case program == "warren" && (slices.Contains(p.Args, "run") || slices.Contains(p.Args, "join")):
		p.Kind = Warren
	default:
		p.Kind = Other
	}
}

// namespaces maps the host's network namespaces to their task, or "" for the host's own.
func namespaces(h *Host) map[string]string {
	spaces := map[string]string{}
	add := func(path, task string) {
		if id, err := namespaceID(path); err == nil {
			spaces[id] = task
		}
	}
	add(h.NetNS, "")
	files, _ := os.ReadDir(filepath.Join(h.RunDir, "netns"))
	for _, f := range files {
		add(filepath.Join(h.RunDir, "netns", f.Name()), f.Name())
	}
	return spaces
}

// cgroupTask reports whether a process is in a cgroup of the host's node, and of which task.
func cgroupTask(h *Host, p procfs.Proc) (task string, ok bool) {
	all, _ := p.Cgroups()
	for _, c := range all {
		if _, rest, found := strings.Cut(c.Path+"/", "/"+cgroupName(h.Instance)+"/"); found {
			task, _, _ = strings.Cut(rest, "/")
			return task, true
		}
	}
	return "", false
}

// ownsPath reports whether text contains one of the host's directories or a path below them.
func (h *Host) ownsPath(text string) bool {
	for _, dir := range []string{h.DataDir, h.RunDir} {
		if i := strings.Index(text, dir); i >= 0 {
			rest := text[i+len(dir):]
			return rest == "" || strings.ContainsAny(rest[:1], "/ :,'\"")
		}
	}
	return false
}

// selfAndAncestors returns the PIDs of this process and its parents.
func selfAndAncestors() map[int]bool {
	own := map[int]bool{}
	for pid := os.Getpid(); pid > 0; {
		own[pid] = true
		p, _ := procfs.NewProc(pid)
		stat, _ := p.Stat()
		pid = stat.PPID
	}
	return own
}
