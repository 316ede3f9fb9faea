package containerd

import (
	"context"
	"path/filepath"
	"time"

	"warren.io/warren/runtime/host/containerd/cgroups"
	"warren.io/warren/runtime/host/containerd/internal/procwatch"
	"warren.io/warren/runtime/host/internal/proc"
	"warren.io/warren/runtime/internal/delay"
)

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
	_ = procwatch.FollowCounters(ctx, filepath.Join(cgroups.Mountpoint, group, "memory.events"), func() {
		if kills := cgroups.OOMKills(group); kills > known {
			known = kills
			h.handleOOMKill(task)
		}
		delay.Sleep(ctx, memoryEventPause)
	})
}
