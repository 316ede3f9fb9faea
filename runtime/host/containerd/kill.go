package containerd

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"syscall"
	"time"

	"github.com/containerd/containerd/api/services/tasks/v1"
	"github.com/containerd/containerd/v2/core/mount"
	"github.com/containerd/containerd/v2/pkg/shim"
	"github.com/containerd/errdefs"
	"github.com/containerd/errdefs/pkg/errgrpc"
	"github.com/prometheus/procfs"

	"warren.io/warren/runtime/host/containerd/cgroups"
	"warren.io/warren/runtime/host/containerd/embedded"
	"warren.io/warren/runtime/host/internal/proc"
	"warren.io/warren/runtime/internal/delay"
	"warren.io/warren/runtime/internal/osfile"
)

// shims are the processes of containerd beside tasks, with what they leave.
type shims struct{ *env }

// taskShim is a task with its shim.
type taskShim struct {
	process
	task string
}

// running returns the tasks of this host that have a shim. The transient shims that start or clean up another do not
// count.
func (s shims) running() (found []taskShim) {
	shared := map[string]process{}
	for _, p := range slices.DeleteFunc(s.all(), process.isTransient) {
		if socket := p.sharedSocket(); socket == "" {
			found = append(found, taskShim{p, p.argument("-id")})
		} else if proc.Stat(p.pid).Session == p.pid { // not a child that is about to become runc
			shared[socket] = p
		}
	}
	bundles, _ := os.ReadDir(s.bundles("")[0])
	for _, b := range bundles {
		isBeingRemoved := strings.HasPrefix(b.Name(), ".")
		if p, ok := shared[s.sharedSocketOf(b.Name())]; ok && !isBeingRemoved {
			found = append(found, taskShim{p, b.Name()})
		}
	}
	return found
}

func (s shims) all() []process {
	return slices.DeleteFunc(processes(), func(p process) bool {
		isShim := p.argument("-id") != "" || p.sharedSocket() != ""
		return !isShim || p.argument("-namespace") != s.namespace || p.argument("-address") != s.address()
	})
}

func (p process) isTransient() bool {
	action := p.args[len(p.args)-1]
	return action == "start" || action == "delete"
}

// address returns the socket of containerd.
func (s shims) address() string {
	return cmp.Or(s.cfg.Socket, s.paths.Socket)
}

// killStrays kills transient processes of a run that was killed. They would start a shim that nobody knows.
func (s shims) killStrays() {
	for _, p := range s.all() {
		if p.isTransient() && proc.Stat(p.pid).PPID != os.Getpid() {
			_ = syscall.Kill(p.pid, syscall.SIGKILL)
		}
	}
}

// killAll ends all tasks at once, before containerd runs.
func (s shims) killAll() (err error) {
	for _, p := range s.running() {
		_ = syscall.Kill(p.pid, syscall.SIGKILL)
		err = errors.Join(err, cgroups.Kill(s.groups.Group(p.task)), s.removeBundle(p.task))
	}
	return err
}

// hasLeftovers reports whether a task that containerd no longer knows still has a process, a bundle or a record of runc. containerd forgets a task whose
// shim was killed even if it could not clean up after it, as during a start, and each of the three makes all later attempts fail.
func (s shims) hasLeftovers(task string) bool {
	dirs := []string{s.runcState(task)}
	if s.cfg.Socket == "" {
		dirs = append(dirs, s.bundles(task)...)
	}
	for _, dir := range dirs {
		if _, err := os.Lstat(dir); err == nil {
			return true
		}
	}
	group := s.groups.Group(task)
	pids, _ := cgroups.PIDs(group)
	return len(pids) > 0 && !proc.BlockedOnServer(group)
}

// forceRemove removes a task that containerd cannot remove. It kills every process of the task, and its shim unless
// that is shared, and removes what they leave.
func (s shims) forceRemove(task string) error {
	s.shimPool.retire(task)
	var shared *process
	hasOwnShim := s.cfg.Socket != ""
	for _, p := range s.running() {
		switch {
		case p.task != task:
		case p.sharedSocket() != "":
			shared = &p.process
		default:
			hasOwnShim = true
			_ = syscall.Kill(p.pid, syscall.SIGKILL)
		}
	}
	group := s.groups.Group(task)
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
	s.shimPool.removeDeadSockets(s.paths.SharedSockets)
	return s.removeBundle(task)
}

// awaitCleanup waits until containerd, which also sees a shim end, has cleaned up after it. It must have finished when the next attempt is made under
// the same name. Until then a call to the shim fails with another error than "not found".
func (s shims) awaitCleanup(task string) {
	ctx, cancel := context.WithTimeout(context.WithoutCancel(s.ctx), 10*time.Second)
	defer cancel()
	service := s.client.TaskService()
	var err error
	for wait := 5 * time.Millisecond; ctx.Err() == nil; wait *= 2 {
		_, err = service.Kill(ctx, &tasks.KillRequest{ContainerID: task, Signal: 0})
		if errdefs.IsNotFound(errgrpc.ToNative(err)) {
			return
		}
		delay.Sleep(ctx, wait)
	}
	s.log.Info("containerd did not clean up after a shim in time", "task", task, "answer", fmt.Sprint(err))
	ctx, cancel = s.cleanupContext()
	defer cancel()
	_, _ = service.Delete(ctx, &tasks.DeleteTaskRequest{ContainerID: task})
}

// removeBundle removes the files that containerd and runc have of a task that does not run, and the socket of its shim.
func (s shims) removeBundle(task string) error {
	errs := []error{os.RemoveAll(s.runcState(task))}
	if s.cfg.Socket == "" {
		for _, dir := range s.bundles(task) {
			errs = append(errs, removeMounted(dir))
		}
		errs = append(errs, osfile.Remove(s.socket(task)))
	}
	return errors.Join(errs...)
}

// socket returns where the shim of a task listens. A shim that is killed does not remove it.
func (s shims) socket(task string) string {
	address, err := shim.CreateSocketAddress(s.scoped(context.Background()), s.paths.ShimSockets, s.address(), task, false)
	if err != nil {
		return "" // only without a namespace in the context
	}
	return strings.TrimPrefix(address, "unix://")
}

// removeGroup deletes the control group of a task that has ended, and kills what is still in it. While its processes wait for a file server, that is
// left to the next start of this node.
func (s shims) removeGroup(task string) error {
	if s.groups.Remove(task) == nil {
		return nil
	}
	group := s.groups.Group(task)
	if proc.BlockedOnServer(group) {
		s.log.Info("killed processes of a removed task are blocked on a file server", "task", task)
		return nil
	}
	return errors.Join(cgroups.Kill(group), s.groups.Remove(task))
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

// finishRemovals removes the bundles that containerd was removing when it was killed. It puts a dot before their names first, and could not do that
// again. containerd must not run.
func (s shims) finishRemovals() error {
	var errs []error
	for _, pattern := range s.bundles(".*") {
		found, _ := filepath.Glob(pattern)
		for _, dir := range found {
			errs = append(errs, removeMounted(dir))
		}
	}
	return errors.Join(errs...)
}

// bundles returns the directories that containerd has of a running task.
func (s shims) bundles(task string) []string {
	const runtime = "io.containerd.runtime.v2.task"
	return []string{
		filepath.Join(s.paths.ContainerdState, runtime, s.namespace, task),
		filepath.Join(s.paths.ContainerdState, embedded.WorkDirs, s.namespace, task),
		filepath.Join(s.paths.ContainerdRoot, runtime, s.namespace, task), // the working directory before 0.2.3
	}
}

func (s shims) runcState(task string) string {
	return filepath.Join(s.paths.Runc, s.namespace, task)
}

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
