package containers

import (
	"context"
	"fmt"
	"os"
	"path/filepath"
	"strconv"
	"sync"
	"time"

	"github.com/containerd/containerd/api/events"
	"github.com/containerd/containerd/v2/core/runtime"
	"github.com/containerd/typeurl/v2"

	"warren.io/warren/runtime/explain/usage"
	"warren.io/warren/runtime/host"
	"warren.io/warren/runtime/host/machine/cgroups"
	"warren.io/warren/runtime/host/machine/gauge"
	"warren.io/warren/runtime/host/machine/proc"
	"warren.io/warren/runtime/host/machine/systemd"
	"warren.io/warren/runtime/internal/chans"
	"warren.io/warren/runtime/internal/delay"
)

// limits has what the control groups of tasks can do on this machine.
type limits struct {
	*env
	service  *systemd.Unit // has the groups, and shims that outlive this process
	support  cgroups.Support
	reserve  sync.Mutex
	reserved int64 // bytes of memory that service reserves; -1 if that is not known
}

// reserveMemory is called after each start and end of a task.
func (l *limits) reserveMemory() {
	if !l.support.Unified || !l.support.ReservedMemory {
		return
	}
	l.reserve.Lock() // whoever comes last has seen all tasks
	defer l.reserve.Unlock()
	sum, err := l.groups.ReserveMemory()
	if err != nil {
		l.log.Error(err, "cannot reserve memory for tasks")
	}
	if sum != l.reserved {
		l.service.ReserveMemory(sum)
		l.reserved = sum
	}
}

// reportSupport says once which limits no task can have on this machine.
func (l *limits) reportSupport() {
	for _, warning := range l.LimitWarnings() {
		l.log.Info(warning)
		l.emit(host.Event{Warning: true, Reason: host.ReasonNotEnforced, Message: warning})
	}
	if l.support.Memory && !l.support.Swap {
		l.log.Info("this kernel does not count swap: tasks at their memory limit may swap; to change that, boot it with swapaccount=1")
	}
}

// LimitWarnings returns the limits that this machine cannot enforce.
func (l *limits) LimitWarnings() []string {
	if l.support.Memory {
		return nil
	}
	return []string{"memory limits have no effect: " + l.support.NoMemory()}
}

// oomExitWindow is how long after the kernel has killed a process for lack of memory the task may end because of that. Earlier kills have nothing to do
// with how it ends.
const oomExitWindow = time.Second

// watchMemory wakes the workers of tasks that have run out of memory. The shims report that, and nothing is polled.
func (h *Host) watchMemory() {
	h.subscribe(h.ctx, `topic=="`+runtime.TaskOOMEventTopic+`"`, func() {}, func(e typeurl.Any) {
		v, err := typeurl.UnmarshalAny(e)
		if err != nil {
			return
		}
		h.handleOOMKill(v.(*events.TaskOOM).ContainerID)
	})
}

func (h *Host) handleOOMKill(task string) {
	h.mu.Lock()
	w := h.workers[task]
	h.mu.Unlock()
	if w != nil {
		chans.Notify(w.outOfMemory)
		h.short.AfterOOMKill() // one small process is not the end of a shortage
	}
}

// newOOMKills returns how many processes of the task were killed for lack of memory since the last call.
func (w *worker) newOOMKills() int {
	all, reported := cgroups.OOMKills(w.h.groups.Group(w.name)), w.reportedOOMKills
	if w.reportedOOMKills = all; all != reported {
		_ = os.WriteFile(w.h.paths.OOMKills(w.name), []byte(strconv.Itoa(all)), 0o600) // for a restarted node; the file is in memory
	}
	return max(0, all-reported)
}

// reportOOMKills reports processes that were killed while the task goes on, since nothing else shows that.
func (w *worker) reportOOMKills() {
	n := w.newOOMKills()
	if n == 0 {
		return
	}
	what := "one of its processes was killed"
	if n > 1 {
		what = fmt.Sprintf("%d of its processes were killed", n)
	}
	w.h.history.Lose(w.name, gauge.Loss{Kind: usage.OOMKill})
	w.h.log.Info("a task ran out of memory", "task", w.name, "killed", n)
	w.h.emit(host.Event{Task: w.name, Warning: true, Reason: host.ReasonOOMKilled, Message: what + " " + w.h.short.KillCause(w.life.State())})
}

const (
	inotifyLimitFile = "/proc/sys/fs/inotify/max_user_instances"
	// minInotifyLimit leaves root several times the kernel's default of 128 beside the containers of a full node.
	minInotifyLimit = 2048
	// memoryEventPause limits the work for a task that lives at its limit, where each reclaim is an event.
	memoryEventPause = 200 * time.Millisecond
)

// allowInotify keeps the shims from using up root's inotify instances. With version 2 of control groups, containerd's
// code in a shim takes one for each container, and has no option against that.
func (l *limits) allowInotify() {
	if !l.support.Unified {
		return
	}
	if err := proc.RaiseLimit(inotifyLimitFile, minInotifyLimit); err != nil {
		l.log.Error(err, "cannot raise fs.inotify.max_user_instances; each container takes one of root's instances")
	}
}

// watchOOMKills does with version 2 what the shim does, which may hang, or may have got no inotify instance.
func (h *Host) watchOOMKills(ctx context.Context, task string, known int) {
	group := h.groups.Group(task)
	// It fails without the memory controller, and when the group is removed. The task's exit shows the counter anyway.
	_ = proc.FollowCounters(ctx, filepath.Join(cgroups.Mountpoint, group, "memory.events"), func() {
		if kills := cgroups.OOMKills(group); kills > known {
			known = kills
			h.handleOOMKill(task)
		}
		delay.Sleep(ctx, memoryEventPause)
	})
}

// enforceDiskLimit watches what a task has on disk until ctx ends, and sends once if that exceeds the limit.
func (e *env) enforceDiskLimit(ctx context.Context, task, snapshot string, limit int64, exceeded chan<- struct{}) {
	dirs, err := e.roots.UpperDirs(ctx, snapshot)
	if err != nil {
		e.log.Error(err, "the disk limit of a task has no effect", "task", task)
		return
	}
	if sum := gauge.AwaitDiskLimit(ctx, append(dirs, e.paths.TaskLogs(task)), limit); sum > 0 {
		e.log.Info("a task exceeds its disk limit", "task", task, "bytes", sum, "limit", limit)
		exceeded <- struct{}{}
	}
}
