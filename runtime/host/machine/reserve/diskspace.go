package reserve

import (
	"context"
	"errors"
	"fmt"
	"path/filepath"
	"slices"
	"strings"
	"sync/atomic"
	"time"

	"github.com/go-logr/logr"
	"golang.org/x/sys/unix"

	"warren.io/warren/apis/meta"
	v1 "warren.io/warren/apis/v1"
	"warren.io/warren/runtime/host"
	"warren.io/warren/runtime/host/machine/diskhealth"
	"warren.io/warren/runtime/internal/idle"
	"warren.io/warren/runtime/internal/stall"
)

// This file watches how much room the disks of a node have, and keeps a reserve for the time when there is none.

const (
	// MonitorInterval is the time between two looks, which take some calls to the kernel.
	MonitorInterval = 5 * time.Second
	// minFree is how much must be free on a disk that is not full. A full one must have twice as much before it counts as not full again.
	minFree = diskhealth.MinFree
	// minFreeVolume is the same for the disk of a volume: what PostgreSQL takes each time that its log grows.
	minFreeVolume = 16 << 20
)

// Monitor watches the disk of the data directory and those of volumes.
type Monitor struct {
	Dir string // data directory
	Log logr.Logger
	// Volumes returns the data of volumes, which may have disks of their own.
	Volumes func() map[string]host.VolumeState
	// CacheError returns the last error in writing the cache of a worker.
	CacheError func() error
	// OnChange is called when a disk becomes full, when it has room again, and when Space changes.
	OnChange func()
	Record   func(context.Context, host.Event)
	// Reserve is filled while there is room.
	Reserve *Reserve

	full  atomic.Value // string
	space atomic.Value // space

	fullVolumes atomic.Value // []string

	health       *diskhealth.Watcher
	faultChanged chan struct{}
	volumesFault atomic.Value // v1.DiskFault
	poolFault    atomic.Value // v1.DiskFault
	volumesDisk  stall.Disk
}

// NewMonitor returns a monitor for a data directory.
func NewMonitor(dir string) *Monitor {
	return &Monitor{Dir: dir, Reserve: In(dir),
		health: diskhealth.NewWatcher(dir), faultChanged: make(chan struct{}, 1)}
}

// Full says which disks are full, or "".
func (m *Monitor) Full() string {
	text, _ := m.full.Load().(string)
	return text
}

// FullVolumes returns the volumes whose disks are full, sorted.
func (m *Monitor) FullVolumes() []string {
	names, _ := m.fullVolumes.Load().([]string)
	return names
}

// MakeRoom frees a part of the reserve if the disk of the data directory is full, and reports whether it did: the file that could not be written may
// be on another one. The disk still counts as full then, so that nothing new is created in the reserve.
func (m *Monitor) MakeRoom() bool { return m.Reserve.Give() }

// free returns how many bytes are free for a directory; where that is unknown, more than anybody needs.
func free(dir string) int64 {
	var disk unix.Statfs_t
	if err := unix.Statfs(dir, &disk); err != nil {
		return 1 << 62
	}
	return int64(disk.Bavail) * disk.Bsize
}

// Run watches the disks until ctx ends.
func (m *Monitor) Run(ctx context.Context) error {
	m.health.Pin()
	for first := true; ; first = false {
		if err := m.Reserve.Fill(); err != nil && first {
			m.Log.Error(err, "no disk space is reserved for when the disk fills up")
		}
		m.measure()
		if now := strings.Join(slices.DeleteFunc(append([]string{m.Check()}, m.volumes()...), func(s string) bool { return s == "" }), "; "); now != m.Full() {
			m.full.Store(now)
			e := host.Event{Warning: true, Reason: v1.ConditionDiskFull, Message: now}
			if now == "" {
				e = host.Event{Reason: "DiskHasRoom", Message: "there is room again"}
			}
			m.Log.Info("the disk of this node", "full", now)
			m.OnChange()
			m.Record(ctx, e)
		}
		if !idle.Wait(ctx, MonitorInterval) {
			return nil
		}
	}
}

// Check says whether the disk is full without which the node can do nothing new, or returns "". The text does not change as long as that lasts.
func (m *Monitor) Check() string {
	if text := m.check(fmt.Sprintf("less than %d MiB are free at %s", minFree>>20, m.Dir), m.Dir, minFree); text != "" {
		return text
	}
	if errors.Is(m.CacheError(), unix.ENOSPC) {
		return "no room is left for the journal at " + filepath.Join(m.Dir, "journal")
	}
	return ""
}

// volumes says which volumes have full disks of their own. All else goes on.
func (m *Monitor) volumes() (all []string) {
	sizes := m.Volumes()
	var names []string
	for _, name := range meta.SortedKeys(sizes) {
		text := v1.VolumeFullPrefix(name) + fmt.Sprintf("less than %d MiB are free at %s", minFreeVolume>>20, sizes[name].Path)
		if m.check(text, sizes[name].Path, minFreeVolume) != "" {
			all, names = append(all, text), append(names, name)
		}
	}
	m.fullVolumes.Store(names)
	return all
}

// check returns text if a directory has less than least bytes free, or less than twice as much and the text is in Full already.
func (m *Monitor) check(text, dir string, least int64) string {
	if strings.Contains(m.Full(), text) {
		least *= 2
	}
	if free(dir) >= least {
		return ""
	}
	return text
}
