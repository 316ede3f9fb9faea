package containers

import (
	"context"
	"errors"
	"fmt"
	"io"
	"os"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/moby/sys/mountinfo"
	"golang.org/x/sys/unix"

	"warren.io/warren/runtime/host/machine/cgroups"
	"warren.io/warren/runtime/host/machine/freezer"
)

// mountUsers finds tasks by what they have mounted. That includes tasks that nobody wants any more. It implements volumes.Tasks.
type mountUsers struct{ *volumeConfig }

// Writers implements volumes.Tasks.
func (m mountUsers) Writers(dir string) ([]string, error) { return m.tasksMounting(dir, true) }

// tasksMounting returns the tasks that have a directory mounted, or only those that may write to it.
func (m mountUsers) tasksMounting(dir string, writes bool) (found []string, err error) {
	var at unix.Stat_t
	if err := unix.Stat(dir, &at); err != nil {
		return nil, fmt.Errorf("read %s: %w", dir, err)
	}
	names, err := m.Groups.Tasks()
	if err != nil {
		return nil, fmt.Errorf("list tasks: %w", err)
	}
	for _, name := range names {
		pids, err := cgroups.PIDs(m.Groups.Group(name))
		if err != nil {
			return nil, fmt.Errorf("list processes of %s: %w", name, err)
		}
		for _, pid := range pids { // any process will do that is not just ending
			if has, known := hasMounted(pid, &at, writes); known {
				if has {
					found = append(found, name)
				}
				break
			}
		}
	}
	return found, nil
}

// hasMounted reports whether a process sees a directory at one of its mount points. known is false for a process that has ended.
func hasMounted(pid int, dir *unix.Stat_t, writes bool) (has, known bool) {
	proc := filepath.Join("/proc", strconv.Itoa(pid))
	f, err := os.Open(filepath.Join(proc, "mountinfo"))
	if err != nil {
		return false, false
	}
	defer func() { _ = f.Close() }()
	points, known := mountPointsOf(f, dir.Dev, writes)
	return slices.ContainsFunc(points, func(at string) bool {
		var st unix.Stat_t
		return unix.Stat(filepath.Join(proc, "root", at), &st) == nil && st.Ino == dir.Ino && st.Dev == dir.Dev
	}), known
}

// mountPointsOf returns the mount points that may be of a device. The files of Btrfs have another device number than their mount. All other
// mounts are left out, since a look at one whose server is gone never returns. known is false if there is no mount at all.
func mountPointsOf(r io.Reader, device uint64, writes bool) (all []string, known bool) {
	mounts, _ := mountinfo.GetMountsFromReader(r, func(m *mountinfo.Info) (skip, stop bool) {
		known = true
		here := unix.Mkdev(uint32(m.Major), uint32(m.Minor)) == device || m.FSType == "btrfs"
		return !here || writes && !strings.HasPrefix(m.Options, "rw"), false
	})
	for _, m := range mounts {
		all = append(all, m.Mountpoint)
	}
	return all, known
}

// WhileFrozen implements volumes.Tasks.
func (m mountUsers) WhileFrozen(ctx context.Context, names []string, work func(context.Context) error) (time.Duration, error) {
	var all []string
	for _, name := range names {
		dirs, err := cgroups.Dirs(m.Groups.Group(name))
		if err != nil {
			return 0, err
		}
		all = append(all, dirs...)
	}
	return freezer.WhileFrozen(ctx, all, work)
}

// Stop implements volumes.Tasks. The agent sees that the processes have ended, and restarts the tasks.
func (m mountUsers) Stop(ctx context.Context, dir string) error {
	names, err := m.tasksMounting(dir, false)
	if err != nil {
		return err
	}
	ended := make(chan error, len(names))
	for _, name := range names {
		go func() { ended <- m.stop(ctx, name) }()
	}
	for range names {
		err = errors.Join(err, <-ended)
	}
	return err
}

// stop ends the processes of a task with its own signal and grace period, and returns when none is left.
func (m mountUsers) stop(ctx context.Context, name string) error {
	period, err := m.SignalStop(name)
	if err != nil {
		return fmt.Errorf("stop %s: %w", name, err)
	}
	grace := time.NewTimer(period)
	defer grace.Stop()
	tick := time.NewTicker(10 * time.Millisecond)
	defer tick.Stop()
	group := m.Groups.Group(name)
	for {
		if pids, err := cgroups.PIDs(group); err != nil || len(pids) == 0 {
			return err
		}
		select {
		case <-ctx.Done():
			return ctx.Err()
		case <-tick.C:
		case <-grace.C:
			if err := cgroups.Kill(group); err != nil {
				return err
			}
		}
	}
}
