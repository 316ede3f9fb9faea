package shims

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

	"warren.io/warren/apis/meta"
	"warren.io/warren/runtime/host"
	"warren.io/warren/runtime/host/containers/layout"
	"warren.io/warren/runtime/host/machine/proc"
)

const (
	// HungTimeout is how long a shim may take to answer before its tasks are given up.
	HungTimeout = 20 * time.Second
	// maxHungGrace limits the grace periods of the tasks of a hung shim, for which those that have ended wait.
	maxHungGrace = 30 * time.Second
)

// ReasonLost is the reason of the event about a task whose shim has died or hangs.
const ReasonLost = "ShimLost"

// The causes for which a task is lost with its shim.
var (
	ErrHung     = fmt.Errorf("its shim did not answer for %s, and was killed with all its tasks", HungTimeout)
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
	meta.SetEntry(&h.tasks, task, true)
}

// WasHung reports whether a task was stopped because its shim hung.
func (s *Set) WasHung(task string) bool {
	s.hung.mu.Lock()
	defer s.hung.mu.Unlock()
	return s.hung.tasks[task]
}

// Forget forgets what has happened to the shim of an earlier attempt.
func (s *Set) Forget(task string) {
	s.hung.mu.Lock()
	defer s.hung.mu.Unlock()
	delete(s.hung.tasks, task)
}

// IsSilent reports whether containerd gives up a request to the shim of a task, which it does after two seconds.
func (s *Set) IsSilent(task string) bool {
	p, err := s.Status(task)
	return errdefs.IsDeadlineExceeded(err) || err == nil && p.Status == tasktypes.Status_UNKNOWN
}

// Check kills the shim of a task if it hangs. It reports whether the shim was at least slow.
func (s *Set) Check(task string) (slow bool) {
	if s.Ctx.Err() != nil || !s.IsSilent(task) {
		return false
	}
	all := s.Running()
	if i := slices.IndexFunc(all, func(t TaskShim) bool { return t.Task == task }); i >= 0 {
		_ = s.KillIfHung(all[i].Process) // the next sign leads here again
	}
	return true
}

// CheckIfSlow checks the shim of a task if a request takes long. The caller calls done after the request.
func (s *Set) CheckIfSlow(task string) (done func() bool) {
	return time.AfterFunc(joinTimeout, func() { s.Check(task) }).Stop
}

// KillIfHung returns nil when a shim has answered or was killed. Callers at the same time share one check.
func (s *Set) KillIfHung(shim Process) error {
	s.hung.mu.Lock()
	check := s.hung.checks[shim.PID]
	if check == nil {
		check = sync.OnceValue(func() error {
			err := s.examine(shim)
			s.hung.mu.Lock()
			defer s.hung.mu.Unlock()
			delete(s.hung.checks, shim.PID)
			return err
		})
		meta.SetEntry(&s.hung.checks, shim.PID, check)
	}
	s.hung.mu.Unlock()
	return check()
}

func (s *Set) examine(shim Process) error {
	switch silent, waitsForDisk := s.probe(shim); {
	case !silent:
	case waitsForDisk: // a kill would not help, and its tasks could not start again
		return fmt.Errorf("shim %d is blocked, probably on a disk", shim.PID)
	case s.Ctx.Err() != nil: // the next run decides
		return s.Ctx.Err()
	default:
		s.killHung(shim)
	}
	return nil
}

// probe reports whether a shim is silent for HungTimeout. It asks twice, since it may be this process that was held up.
func (s *Set) probe(shim Process) (silent, waitsForDisk bool) {
	socket := shim.sharedSocket()
	if socket == "" { // it runs in the bundle of its task
		socket = readLink(fmt.Sprintf("/proc/%d/cwd/%s", shim.PID, layout.SharedShimLink))
	}
	faults := proc.Stat(shim.PID).MajFlt
	for range 2 {
		if err := pingShim(socket, HungTimeout/2); !errors.Is(err, context.DeadlineExceeded) {
			return false, false
		}
		stat := proc.Stat(shim.PID)
		if stat.State == "T" {
			s.Log.Info("continuing a shim that a signal has stopped", "pid", shim.PID)
			_ = syscall.Kill(shim.PID, syscall.SIGCONT)
		}
		readsItsProgram := stat.MajFlt != faults // as on a machine that thrashes
		waitsForDisk = waitsForDisk || readsItsProgram || isBlockedInKernel(shim.PID)
	}
	return true, waitsForDisk
}

// killHung stops the tasks of a shim, each with its signal and grace period, and then kills the shim. containerd would
// clean up after it with SIGKILL. It cannot let go of a single task while the shim lives.
func (s *Set) killHung(shim Process) {
	s.Log.Info("killing a shim that does not answer; its tasks are lost", "pid", shim.PID)
	_ = syscall.Kill(shim.PID, syscall.SIGSTOP) // should it recover now, it would report their exit codes as results
	ctx, cancel := context.WithTimeout(s.Ctx, maxHungGrace)
	defer cancel()
	var stopping sync.WaitGroup
	for _, t := range s.Running() {
		if t.PID != shim.PID {
			continue
		}
		s.Retire(t.Task)
		s.hung.add(t.Task)
		s.reportLost(t.Task, ErrHung)
		_ = s.abandon(t.Task) // the same for the next run of this node
		stopping.Go(func() { _ = s.StopGroup(ctx, t.Task) })
	}
	stopping.Wait()
	_ = syscall.Kill(shim.PID, syscall.SIGKILL)
}

func (s *Set) reportLost(task string, cause error) {
	s.Emit(host.Event{Task: task, Warning: true, Reason: ReasonLost, Message: cause.Error()})
}

// ExplainLoss returns why the wait for a task has failed, and reports that unless killHung has.
func (s *Set) ExplainLoss(task string, err error) error {
	if s.WasHung(task) {
		return ErrHung
	}
	if !errors.Is(err, ErrHung) && !errors.Is(err, ErrUnreported) {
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

// ErrUnreported is why the wait for a shim that works otherwise was given up.
var ErrUnreported = errors.New("its shim did not report that its process had ended")
