package containerd

import (
	"context"
	"errors"
	"fmt"
	"net"
	"slices"
	"sync"
	"syscall"
	"time"

	taskapi "github.com/containerd/containerd/api/runtime/task/v3"
	tasktypes "github.com/containerd/containerd/api/types/task"
	"github.com/containerd/errdefs"
	"github.com/containerd/ttrpc"
	"github.com/prometheus/procfs"

	"warren.io/warren/runtime/host"
	"warren.io/warren/runtime/host/containerd/internal/sharedshim"
	"warren.io/warren/runtime/host/internal/proc"
	"warren.io/warren/runtime/internal/nilmap"
)

const (
	// hungTimeout is how long a shim may take to answer before its tasks are given up.
	hungTimeout = 20 * time.Second
	// maxHungGrace limits the grace periods of the tasks of a hung shim, for which those that have ended wait.
	maxHungGrace = 30 * time.Second
)

// reasonShimLost is the reason of the event about a task whose shim has died or hangs.
const reasonShimLost = "ShimLost"

var (
	errShimHung = fmt.Errorf("its shim did not answer for %s, and was killed with all its tasks", hungTimeout)
	errShimDied = errors.New("its shim died, which ends all its tasks")
)

// hungShims has the checks of shims that are under way, and what they have found.
type hungShims struct {
	mu     sync.Mutex
	checks map[int]func() error // by PID; each waits for its result
	tasks  map[string]bool      // that this node has stopped for their shim, until their cleanup
}

func (h *hungShims) add(task string) {
	h.mu.Lock()
	defer h.mu.Unlock()
	nilmap.Set(&h.tasks, task, true)
}

func (h *hungShims) has(task string) bool {
	h.mu.Lock()
	defer h.mu.Unlock()
	return h.tasks[task]
}

func (h *hungShims) forget(task string) {
	h.mu.Lock()
	defer h.mu.Unlock()
	delete(h.tasks, task)
}

// isSilent reports whether containerd gives up a request to the shim of a task, which it does after two seconds.
func (s shims) isSilent(task string) bool {
	p, err := s.process(task)
	return errdefs.IsDeadlineExceeded(err) || err == nil && p.Status == tasktypes.Status_UNKNOWN
}

// check kills the shim of a task if it hangs. It reports whether the shim was at least slow.
func (s shims) check(task string) (slow bool) {
	if s.ctx.Err() != nil || !s.isSilent(task) {
		return false
	}
	all := s.running()
	if i := slices.IndexFunc(all, func(t taskShim) bool { return t.task == task }); i >= 0 {
		_ = s.killIfHung(all[i].process) // the next sign leads here again
	}
	return true
}

// checkIfSlow checks the shim of a task if a request takes long. The caller calls done after the request.
func (s shims) checkIfSlow(task string) (done func() bool) {
	return time.AfterFunc(joinTimeout, func() { s.check(task) }).Stop
}

// killIfHung returns nil when a shim has answered or was killed. Callers at the same time share one check.
func (s shims) killIfHung(shim process) error {
	s.hung.mu.Lock()
	check := s.hung.checks[shim.pid]
	if check == nil {
		check = sync.OnceValue(func() error {
			err := s.examine(shim)
			s.hung.mu.Lock()
			defer s.hung.mu.Unlock()
			delete(s.hung.checks, shim.pid)
			return err
		})
		nilmap.Set(&s.hung.checks, shim.pid, check)
	}
	s.hung.mu.Unlock()
	return check()
}

func (s shims) examine(shim process) error {
	switch silent, waitsForDisk := s.probe(shim); {
	case !silent:
	case waitsForDisk: // a kill would not help, and its tasks could not start again
		return fmt.Errorf("shim %d is blocked, probably on a disk", shim.pid)
	case s.ctx.Err() != nil: // the next run decides
		return s.ctx.Err()
	default:
		s.killHung(shim)
	}
	return nil
}

// probe reports whether a shim is silent for hungTimeout. It asks twice, since it may be this process that was held up.
func (s shims) probe(shim process) (silent, waitsForDisk bool) {
	socket := shim.sharedSocket()
	if socket == "" { // it runs in the bundle of its task
		socket = readLink(fmt.Sprintf("/proc/%d/cwd/%s", shim.pid, sharedshim.LinkFile))
	}
	faults := proc.Stat(shim.pid).MajFlt
	for range 2 {
		if err := pingShim(socket, hungTimeout/2); !errors.Is(err, context.DeadlineExceeded) {
			return false, false
		}
		stat := proc.Stat(shim.pid)
		if stat.State == "T" {
			s.log.Info("continuing a shim that a signal has stopped", "pid", shim.pid)
			_ = syscall.Kill(shim.pid, syscall.SIGCONT)
		}
		readsItsProgram := stat.MajFlt != faults // as on a machine that thrashes
		waitsForDisk = waitsForDisk || readsItsProgram || isBlockedInKernel(shim.pid)
	}
	return true, waitsForDisk
}

// killHung stops the tasks of a shim, each with its signal and grace period, and then kills the shim. containerd would
// clean up after it with SIGKILL. It cannot let go of a single task while the shim lives.
func (s shims) killHung(shim process) {
	s.log.Info("killing a shim that does not answer; its tasks are lost", "pid", shim.pid)
	_ = syscall.Kill(shim.pid, syscall.SIGSTOP) // should it recover now, it would report their exit codes as results
	ctx, cancel := context.WithTimeout(s.ctx, maxHungGrace)
	defer cancel()
	var stopping sync.WaitGroup
	for _, t := range s.running() {
		if t.pid != shim.pid {
			continue
		}
		s.shimPool.retire(t.task)
		s.hung.add(t.task)
		s.reportLost(t.task, errShimHung)
		_ = s.abandon(t.task) // the same for the next run of this node
		stopping.Go(func() { _ = s.stopGroup(ctx, t.task) })
	}
	stopping.Wait()
	_ = syscall.Kill(shim.pid, syscall.SIGKILL)
}

func (s shims) reportLost(task string, cause error) {
	s.emit(host.Event{Task: task, Warning: true, Reason: reasonShimLost, Message: cause.Error()})
}

// explainLoss returns why the wait for a task has failed, and reports that unless killHung has.
func (s shims) explainLoss(task string, err error) error {
	if s.hung.has(task) {
		return errShimHung
	}
	if !errors.Is(err, errShimHung) && !errors.Is(err, errUnreported) {
		err = errShimDied
	}
	s.reportLost(task, err)
	return err
}

// pingShim sends a shim a request that needs neither runc nor the disk.
func pingShim(socket string, limit time.Duration) error {
	conn, err := net.Dial("unix", socket)
	if err != nil {
		return err
	}
	client := ttrpc.NewClient(conn)
	defer client.Close()
	ctx, cancel := context.WithTimeout(context.Background(), limit)
	defer cancel()
	_, err = taskapi.NewTTRPCTaskClient(client).Connect(ctx, &taskapi.ConnectRequest{})
	return err
}

// isBlockedInKernel reports whether a thread of a process is in an uninterruptible wait.
func isBlockedInKernel(pid int) bool {
	threads, _ := procfs.AllThreads(pid)
	return slices.ContainsFunc(threads, func(t procfs.Proc) bool {
		stat, err := t.Stat()
		return err == nil && stat.State == "D"
	})
}
