// Package leases stops tasks that are the only writer of a share when no manager confirms any more that they may write: another node may be about to
// start the next writer. A lease is a file in memory with the time until which a container may run. Warren renews it, and the container's shim kills
// the container when it expires, whether warren runs or not. The same goes for the writers of a local volume with automatic failover.
//
// Times are of CLOCK_BOOTTIME, which cannot be set and also counts while the machine is suspended.
package leases

import (
	"cmp"
	"context"
	"encoding/json"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"time"

	"golang.org/x/sys/unix"

	"warren.io/warren/runtime/internal/chans"
	"warren.io/warren/runtime/internal/delay"
	"warren.io/warren/runtime/internal/idle"
	"warren.io/warren/runtime/internal/osfile"
)

// Lease is the lease of a container.
type Lease struct {
	// Task and UID identify the task to managers; a task may have several containers.
	Task string `json:"task"`
	UID  int64  `json:"uid"`
	// For is the duration from the last request, Until the end.
	For   time.Duration `json:"for"`
	Until time.Duration `json:"until"`
	// Granted takes the place of For if the last request got less.
	Granted time.Duration `json:"granted,omitempty"`
	// Mounts are the mount points of the shares that the task writes to.
	Mounts []string `json:"mounts"`
	// Volumes are the IDs of the local volumes with automatic failover that the task writes to.
	Volumes []string `json:"volumes,omitempty"`
}

// Length returns how long the lease lasts from the last request.
func (l Lease) Length() time.Duration { return cmp.Or(l.Granted, l.For) }

// renewInterval returns the time between two renewals.
func (l Lease) renewInterval() time.Duration {
	if l.Granted != 0 {
		return l.Granted / renewalsPerShortLease
	}
	return l.For / renewalsPerLease
}

// Table has the leases of a node.
type Table struct {
	dir     string // in memory
	mu      sync.Mutex
	confirm ConfirmFunc
	volumes Volumes
	added   chan struct{} // signals a new lease
}

// ConfirmFunc returns nil if a majority of managers confirms that a task may go on or, with begins, start a process.
type ConfirmFunc func(ctx context.Context, task string, uid int64, begins bool) error

// tables has the table of each directory, which everybody in this process shares.
var tables sync.Map

// ForDir returns the table of a directory.
func ForDir(dir string) *Table {
	t, _ := tables.LoadOrStore(dir, &Table{dir: dir, added: make(chan struct{}, 1)})
	return t.(*Table)
}

// SetConfirm sets the function that asks the managers.
func (t *Table) SetConfirm(ask ConfirmFunc) {
	t.mu.Lock()
	defer t.mu.Unlock()
	t.confirm = ask
}

// BootTime returns the time of CLOCK_BOOTTIME.
func BootTime() time.Duration {
	var t unix.Timespec
	_ = unix.ClockGettime(unix.CLOCK_BOOTTIME, &t) // cannot fail on a kernel that runs Go
	return time.Duration(t.Nano())
}

// Path is the file of a container's lease.
func (t *Table) Path(container string) string { return filepath.Join(t.dir, container) }

// Acquire gives a container a lease, for a process that is about to start.
func (t *Table) Acquire(ctx context.Context, container string, l Lease) error {
	if err := os.MkdirAll(t.dir, 0o700); err != nil {
		return err
	}
	if err := t.renew(ctx, container, l, true); err != nil {
		return err
	}
	chans.Notify(t.added)
	return nil
}

func (t *Table) renew(ctx context.Context, container string, l Lease, begins bool) error {
	ctx, cancel := context.WithTimeout(ctx, max(l.For/4, 100*time.Millisecond))
	defer cancel()
	asked := BootTime() // taken before the request, so that the lease never outlasts what was confirmed
	length, err := t.confirmAll(ctx, l, begins)
	if err != nil {
		return err
	}
	if begins {
		l.Until = 0
	}
	l.Until, l.Granted = max(l.Until, asked+length), 0 // a shorter lease does not take back the previous one
	if length < l.For {
		l.Granted = length
	}
	t.mu.Lock()
	defer t.mu.Unlock()
	if len(l.Volumes) > 0 && len(l.Mounts) == 0 && !slices.ContainsFunc(l.Volumes, t.volumes.NeedsLease) {
		l.Volumes, l.Until = nil, forever // automatic failover has been turned off
	}
	text, err := json.Marshal(l)
	if err != nil {
		return err
	}
	if _, err := os.Stat(t.Path(container)); !begins && err != nil {
		return nil // released meanwhile
	}
	next := t.Path(container) + newSuffix
	if err := os.WriteFile(next, text, 0o600); err != nil {
		return err
	}
	return os.Rename(next, t.Path(container))
}

// newSuffix marks incomplete files. No container has such a name.
const newSuffix = ".~"

// Get returns the lease of a container, even if it has expired.
func (t *Table) Get(container string) (Lease, bool) {
	l, err := read(t.Path(container))
	return l, err == nil
}

// Release removes the lease of a container whose process has exited.
func (t *Table) Release(container string) error {
	t.mu.Lock()
	defer t.mu.Unlock()
	return osfile.Remove(t.Path(container))
}

// All returns all leases by container.
func (t *Table) All() map[string]Lease {
	all := map[string]Lease{}
	files, _ := os.ReadDir(t.dir)
	for _, f := range files {
		if l, ok := t.Get(f.Name()); ok && !strings.HasSuffix(f.Name(), newSuffix) {
			all[f.Name()] = l
		}
	}
	return all
}

const (
	renewalsPerLease      = 4               // per lease
	renewalsPerShortLease = 6               // which has less time to recover from a failure
	maxRenewInterval      = 3 * time.Second // for longer leases
	retryInterval         = time.Second     // after a failure, when another manager may be asked
)

// Run renews all leases until ctx ends, including those that an earlier process acquired.
func (t *Table) Run(ctx context.Context) {
	var asking sync.Map // by container
	for {
		wait := maxRenewInterval
		all := t.All()
		for container, l := range all {
			wait = min(wait, l.renewInterval())
			if l.Until < BootTime() || l.Until == forever { // a container that was killed for an expired lease gets a new one
				continue
			}
			if _, busy := asking.LoadOrStore(container, true); busy {
				continue
			}
			go func() {
				defer asking.Delete(container)
				for t.renew(ctx, container, l, false) != nil && l.Until > BootTime() {
					if !delay.Sleep(ctx, min(retryInterval, l.For/renewalsPerLease)) {
						return
					}
				}
			}()
		}
		due := time.After(max(wait, 10*time.Millisecond))
		if len(all) == 0 {
			due = idle.Next(wait)
		}
		select {
		case <-due:
		case <-t.added:
		case <-ctx.Done():
			return
		}
	}
}

func read(path string) (l Lease, err error) {
	if err := osfile.ReadJSON(path, &l); err != nil {
		return l, fmt.Errorf("read lease: %w", err)
	}
	return l, nil
}
