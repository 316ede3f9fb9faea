// Package shims starts, finds, checks and kills the shims of containers, and removes what they leave.
package shims

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"syscall"
	"time"

	"github.com/containerd/containerd/api/services/tasks/v1"
	"github.com/containerd/containerd/v2/client"
	"github.com/containerd/containerd/v2/core/mount"
	"github.com/containerd/containerd/v2/pkg/namespaces"
	"github.com/containerd/containerd/v2/pkg/shim"
	"github.com/containerd/errdefs"
	"github.com/containerd/errdefs/pkg/errgrpc"
	"github.com/go-logr/logr"
	"github.com/prometheus/procfs"

	"warren.io/warren/runtime/host"
	"warren.io/warren/runtime/host/containers/embedded"
	"warren.io/warren/runtime/host/containers/layout"
	"warren.io/warren/runtime/host/machine/cgroups"
	"warren.io/warren/runtime/host/machine/proc"
	"warren.io/warren/runtime/host/machine/systemd"
	"warren.io/warren/runtime/internal/delay"
	"warren.io/warren/runtime/internal/osfile"
)

// Set has the shims of one host.
type Set struct {
	Ctx       context.Context // ends with the host; carries the namespace
	Log       logr.Logger
	Paths     layout.Paths
	Namespace string
	External  string         // the socket of an existing containerd, or ""
	Client    *client.Client // nil until containerd runs
	Groups    *cgroups.Tree
	Unified   bool          // the control groups are of version 2
	Unit      *systemd.Unit // has the shims, which outlive this process
	Emit      func(host.Event)
	// StopSettings and IsOfThisBoot tell about a container without containerd or the disk.
	StopSettings func(container string) (syscall.Signal, time.Duration)
	IsOfThisBoot func(container string) bool

	pool shimPool
	hung hungShims
}

// cleanupContext is for work that is finished even if the host is closed meanwhile.
func (s *Set) cleanupContext() (context.Context, context.CancelFunc) {
	return context.WithTimeout(context.WithoutCancel(s.Ctx), time.Minute)
}

// TaskShim is a task with its shim.
type TaskShim struct {
	Process
	Task string
}

// Running returns the tasks of this host that have a shim. The transient shims that start or clean up another do not
// count.
func (s *Set) Running() (found []TaskShim) {
	shared := map[string]Process{}
	for _, p := range slices.DeleteFunc(s.All(), Process.isTransient) {
		if socket := p.sharedSocket(); socket == "" {
			found = append(found, TaskShim{p, p.argument("-id")})
		} else if proc.Stat(p.PID).Session == p.PID { // not a child that is about to become runc
			shared[socket] = p
		}
	}
	bundles, _ := os.ReadDir(s.Bundles("")[0])
	for _, b := range bundles {
		isBeingRemoved := strings.HasPrefix(b.Name(), ".")
		if p, ok := shared[s.SharedSocketOf(b.Name())]; ok && !isBeingRemoved {
			found = append(found, TaskShim{p, b.Name()})
		}
	}
	return found
}

// All returns the processes of all shims of this host.
func (s *Set) All() []Process {
	return slices.DeleteFunc(Processes(), func(p Process) bool {
		isShim := p.argument("-id") != "" || p.sharedSocket() != ""
		return !isShim || p.argument("-namespace") != s.Namespace || p.argument("-address") != s.address()
	})
}

func (p Process) isTransient() bool {
	action := p.args[len(p.args)-1]
	return action == "start" || action == "delete"
}

// address returns the socket of containerd.
func (s *Set) address() string {
	return cmp.Or(s.External, s.Paths.Socket)
}

// KillStrays kills transient processes of a run that was killed. They would start a shim that nobody knows.
func (s *Set) KillStrays() {
	for _, p := range s.All() {
		if p.isTransient() && proc.Stat(p.PID).PPID != os.Getpid() {
			_ = syscall.Kill(p.PID, syscall.SIGKILL)
		}
	}
}

// KillAll ends all tasks at once, before containerd runs.
func (s *Set) KillAll() (err error) {
	for _, p := range s.Running() {
		_ = syscall.Kill(p.PID, syscall.SIGKILL)
		err = errors.Join(err, cgroups.Kill(s.Groups.Group(p.Task)), s.RemoveBundle(p.Task))
	}
	return err
}

// hasLeftovers reports whether a task that containerd no longer knows still has a process, a bundle or a record of runc. containerd forgets a task whose
// shim was killed even if it could not clean up after it, as during a start, and each of the three makes all later attempts fail.
func (s *Set) hasLeftovers(task string) bool {
	dirs := []string{s.RuncState(task)}
	if s.External == "" {
		dirs = append(dirs, s.Bundles(task)...)
	}
	for _, dir := range dirs {
		if _, err := os.Lstat(dir); err == nil {
			return true
		}
	}
	group := s.Groups.Group(task)
	pids, _ := cgroups.PIDs(group)
	return len(pids) > 0 && !proc.BlockedOnServer(group)
}

// ForceRemove removes a task that containerd cannot remove. It kills every process of the task, and its shim unless
// that is shared, and removes what they leave.
func (s *Set) ForceRemove(task string) error {
	s.Retire(task)
	var shared *Process
	hasOwnShim := s.External != ""
	for _, p := range s.Running() {
		switch {
		case p.Task != task:
		case p.sharedSocket() != "":
			shared = &p.Process
		default:
			hasOwnShim = true
			_ = syscall.Kill(p.PID, syscall.SIGKILL)
		}
	}
	group := s.Groups.Group(task)
	if err := cgroups.Kill(group); err != nil && !proc.BlockedOnServer(group) {
		return err
	}
	if shared != nil {
		if err := s.leaveShared(task, *shared); err != nil {
			return err
		}
	}
	if !hasOwnShim { // a shared one cannot be found once the bundle is gone
		s.disconnect(task)
	}
	s.awaitCleanup(task)
	s.pool.removeDeadSockets(s.Paths.SharedSockets)
	return s.RemoveBundle(task)
}

// awaitCleanup waits until containerd, which also sees a shim end, has cleaned up after it. It must have finished when the next attempt is made under
// the same name. Until then a call to the shim fails with another error than "not found".
func (s *Set) awaitCleanup(task string) {
	ctx, cancel := context.WithTimeout(context.WithoutCancel(s.Ctx), 10*time.Second)
	defer cancel()
	service := s.Client.TaskService()
	var err error
	for wait := 5 * time.Millisecond; ctx.Err() == nil; wait *= 2 {
		_, err = service.Kill(ctx, &tasks.KillRequest{ContainerID: task, Signal: 0})
		if errdefs.IsNotFound(errgrpc.ToNative(err)) {
			return
		}
		delay.Sleep(ctx, wait)
	}
	s.Log.Info("containerd did not clean up after a shim in time", "task", task, "answer", fmt.Sprint(err))
	ctx, cancel = s.cleanupContext()
	defer cancel()
	_, _ = service.Delete(ctx, &tasks.DeleteTaskRequest{ContainerID: task})
}

// RemoveBundle removes the files that containerd and runc have of a task that does not run, and the socket of its shim.
func (s *Set) RemoveBundle(task string) error {
	errs := []error{os.RemoveAll(s.RuncState(task))}
	if s.External == "" {
		for _, dir := range s.Bundles(task) {
			errs = append(errs, removeMounted(dir))
		}
		errs = append(errs, osfile.Remove(s.Socket(task)))
	}
	return errors.Join(errs...)
}

// Socket returns where the shim of a task listens. A shim that is killed does not remove it.
func (s *Set) Socket(task string) string {
	address, err := shim.CreateSocketAddress(namespaces.WithNamespace(context.Background(), s.Namespace), s.Paths.ShimSockets, s.address(), task, false)
	if err != nil {
		return "" // only without a namespace in the context
	}
	return strings.TrimPrefix(address, "unix://")
}

// RemoveGroup deletes the control group of a task that has ended, and kills what is still in it. While its processes wait for a file server, that is
// left to the next start of this node.
func (s *Set) RemoveGroup(task string) error {
	if s.Groups.Remove(task) == nil {
		return nil
	}
	group := s.Groups.Group(task)
	if proc.BlockedOnServer(group) {
		s.Log.Info("killed processes of a removed task are blocked on a file server", "task", task)
		return nil
	}
	return errors.Join(cgroups.Kill(group), s.Groups.Remove(task))
}

// removeMounted removes a bundle, in which a root file system may still be mounted.
func removeMounted(dir string) error {
	if _, err := os.Lstat(dir); os.IsNotExist(err) {
		return nil
	}
	if err := mount.UnmountRecursive(filepath.Join(dir, "rootfs"), syscall.MNT_DETACH); err != nil && !os.IsNotExist(err) {
		return err
	}
	return os.RemoveAll(dir)
}

// FinishRemovals removes the bundles that containerd was removing when it was killed. It puts a dot before their names first, and could not do that
// again. containerd must not run.
func (s *Set) FinishRemovals() error {
	var errs []error
	for _, pattern := range s.Bundles(".*") {
		found, _ := filepath.Glob(pattern)
		for _, dir := range found {
			errs = append(errs, removeMounted(dir))
		}
	}
	return errors.Join(errs...)
}

// Bundles returns the directories that containerd has of a running task.
func (s *Set) Bundles(task string) []string {
	const runtime = "io.containerd.runtime.v2.task"
	return []string{
		filepath.Join(s.Paths.ContainerdState, runtime, s.Namespace, task),
		filepath.Join(s.Paths.ContainerdState, embedded.WorkDirs, s.Namespace, task),
	}
}

// RuncState returns the directory of runc's record of a task.
func (s *Set) RuncState(task string) string {
	return filepath.Join(s.Paths.Runc, s.Namespace, task)
}

// Process is a running program.
type Process struct {
	PID  int
	Exe  string
	args []string
}

// Processes returns all that this process can see, without kernel threads.
func Processes() (all []Process) {
	procs, _ := procfs.AllProcs()
	for _, p := range procs {
		exe, err := p.Executable()
		if err != nil || exe == "" {
			continue
		}
		args, _ := p.CmdLine()
		all = append(all, Process{p.PID, strings.TrimSuffix(exe, " (deleted)"), args})
	}
	return all
}

// argument returns the argument after a flag.
func (p Process) argument(flag string) string {
	for i, a := range p.args {
		if a == flag && i+1 < len(p.args) {
			return p.args[i+1]
		}
	}
	return ""
}

// StopGroup stops the processes of a container, and then kills or leaves its shim.
// Otherwise the exit code would pass for a result.
func (s *Set) StopGroup(ctx context.Context, name string) error {
	group := s.Groups.Group(name)
	pids, err := cgroups.PIDs(group)
	if err != nil {
		return err
	}
	sig, grace := s.StopSettings(name)
	var parents []int
	for _, pid := range pids {
		parent := proc.Stat(pid).PPID
		if !slices.Contains(pids, parent) { // the first process passes the signal on
			parents = append(parents, parent)
			_ = syscall.Kill(pid, sig)
		}
	}
	proc.AwaitEmpty(ctx, group, grace)
	if ctx.Err() != nil {
		return ctx.Err()
	}
	err = cgroups.Kill(group)
	if len(pids) > 0 {
		err = errors.Join(err, s.abandon(name))
	}
	for _, p := range Processes() {
		if slices.Contains(parents, p.PID) && p.argument("-id") == name {
			_ = syscall.Kill(p.PID, syscall.SIGKILL)
		}
	}
	return err
}

// Group returns the control group of new shims, "" for that of this process. In version 1 a shim moves only when its task runs.
func (s *Set) Group() string {
	group := s.Unit.SupervisorCgroup()
	if _, err := os.Stat(cgroups.Mountpoint + group); err != nil || s.External != "" || !s.Unified {
		return "" // a start would fail if the group were missing
	}
	return group
}

// Keep moves the shim of a process to where it outlives this one. The shims of an existing containerd are not ours.
func (s *Set) Keep(pid int) {
	if shim := proc.Stat(pid).PPID; shim > 1 && s.External == "" {
		s.Unit.Adopt(shim)
	}
}

// keepSharedShim moves a new shared shim to Group, as containerd does with the others. Keep tries again.
func (s *Set) keepSharedShim(pid int) {
	if group := s.Group(); group != "" {
		_ = os.WriteFile(cgroups.Mountpoint+group+"/cgroup.procs", []byte(strconv.Itoa(pid)), 0)
	}
}
