package reserve

import (
	"context"
	"errors"
	"os"
	"path/filepath"
	"strings"
	"sync/atomic"
	"time"

	"github.com/go-logr/logr"
	"golang.org/x/sys/unix"

	"warren.io/warren/runtime/host"
	"warren.io/warren/runtime/host/machine/cgroups"
	"warren.io/warren/runtime/host/machine/freezer"
	"warren.io/warren/runtime/host/machine/systemd"
)

// This file lets containers start and go on a full disk, with loans from the reserve.

const (
	// loanSize is enough for the directories of a container, and the small files that a server writes when it starts.
	loanSize = 1 << 20
	// SettleTime is how long a task that has started on a full disk has for those files, before the others run again.
	SettleTime = time.Second
	// databaseRoom is allocated beyond the end of each database of containerd.
	databaseRoom = 1 << 20
	// freezeTimeout is how long a task that hangs in the kernel may keep the others frozen for nothing.
	freezeTimeout = 2 * time.Second
)

var errFreezeTimeout = errors.New("a task is busy in the kernel")

// thawedAt is when the last freeze for a loan has ended, or will at the latest. A check that it made fail does not count.
var thawedAt atomic.Pointer[time.Time]

// FrozenSince reports whether a loan has kept the tasks frozen after a time.
func FrozenSince(t time.Time) bool {
	end := thawedAt.Load()
	return end != nil && end.After(t)
}

// TaskFreezer returns a function that calls work while all tasks of a node are frozen.
// No host has to be open.
func TaskFreezer(instance string, log logr.Logger) func(ctx context.Context, work func(context.Context) error) error {
	return func(ctx context.Context, work func(context.Context) error) error {
		dirs, err := runningGroups(instance, log)
		if err == nil {
			thawedAt.Store(new(time.Now().Add(freezer.MaxFreeze)))
			_, err = freezer.WhileFrozen(freezer.WithMaxWait(ctx, freezeTimeout, errFreezeTimeout), dirs, work)
			thawedAt.Store(new(time.Now()))
		}
		if err != nil {
			log.Info("tasks may take the reserve, since they are not frozen", "cause", err.Error())
		}
		return err
	}
}

// runningGroups returns the directories of the control groups that have processes of tasks.
func runningGroups(instance string, log logr.Logger) (all []string, err error) {
	groups, err := cgroups.NewTree(systemd.TasksUnit(instance, log).Cgroup(), instance)
	if err != nil {
		return nil, err
	}
	names, err := groups.Tasks()
	for _, name := range names {
		if pids, _ := cgroups.PIDs(groups.Group(name)); len(pids) > 0 {
			dirs, _ := cgroups.Dirs(groups.Group(name)) // it may have ended
			all = append(all, dirs...)
		}
	}
	return all, err
}

// Lender borrows from the reserve for a host.
type Lender struct {
	Reserve        *Reserve // may be nil
	ContainerdRoot string
}

// Borrow makes room on a full disk. The caller ends the loan, which is nil on other disks, before it asks for another.
func (l Lender) Borrow(p Purpose) *Loan {
	loan := l.Reserve.Borrow(p, loanSize)
	l.keepDatabaseRoom(loan)
	loan.Free(loanSize)
	return loan
}

// keepDatabaseRoom lets containerd record the end of tasks and the removal of images when the disk is full.
func (l Lender) keepDatabaseRoom(loan *Loan) {
	if l.Reserve == nil {
		return
	}
	for _, name := range []string{"io.containerd.metadata.v1.bolt/meta.db", "io.containerd.snapshotter.v1.overlayfs/metadata.db"} {
		path := filepath.Join(l.ContainerdRoot, name)
		if info, err := os.Stat(path); err == nil {
			loan.Preallocate(path, info.Size()+databaseRoom)
		}
	}
}

// PurposeOf keeps crash loops and schedules from using up the reserve.
func PurposeOf(t host.Task) Purpose {
	if t.Failures > 2 || t.Origin.CronJob != "" {
		return Routine
	}
	return Repair
}

// Retry does work that removes something, and repeats it with a loan if it fails on a full disk.
func (l Lender) Retry(work func() error) error {
	err := work()
	if err == nil || !IsNoSpace(err) {
		return err
	}
	defer l.Borrow(Repair).End()
	return work()
}

// IsNoSpace looks at the text, which is all that is left of an error that has passed through containerd.
func IsNoSpace(err error) bool { return strings.Contains(err.Error(), unix.ENOSPC.Error()) }

// Thaw resumes tasks that were frozen when this process and the one that guards the freezer were killed together.
func Thaw(groups *cgroups.Tree, log logr.Logger) {
	names, _ := groups.Tasks() // adoption reports errors
	for _, name := range names {
		dirs, err := cgroups.Dirs(groups.Group(name))
		if err == nil {
			err = freezer.Thaw(dirs)
		}
		if err != nil {
			log.Error(err, "cannot make sure that a task is not frozen", "task", name)
		}
	}
}
