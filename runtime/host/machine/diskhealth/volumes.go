package diskhealth

import (
	"context"
	"errors"
	"io/fs"
	"os"
	"path/filepath"
	"time"

	"golang.org/x/sys/unix"

	v1 "warren.io/warren/apis/v1"
	"warren.io/warren/runtime/internal/chans"
	"warren.io/warren/runtime/internal/idle"
)

const (
	// volumesFolder is the part of a data directory that may have a disk of its own.
	volumesFolder = "volumes"
	// volumeMark is a file that each volume has beside its data, so the probe needs none of its own.
	volumeMark = "volume.json"
	// volumesInterval is longer than interval, since each probe starts a process.
	volumesInterval = 15 * time.Second
)

// location says where the volumes are.
type location int

const (
	unknown    location = iota // the data directory cannot be examined
	unreadable                 // as on an XFS that has shut down
	sameDisk
	separateDisk
)

func locateVolumes(dataDir string) location {
	var data, volumes unix.Stat_t
	if unix.Stat(dataDir, &data) != nil {
		return unknown
	}
	switch err := unix.Stat(filepath.Join(dataDir, volumesFolder), &volumes); {
	case errors.Is(err, unix.ENOENT):
		return sameDisk
	case err != nil:
		return unreadable
	case data.Dev == volumes.Dev:
		return sameDisk
	}
	return separateDisk
}

// probeVolumes is probe for the directory of the volumes. Their free space has a limit and a report of its own.
func (d *disk) probeVolumes(was v1.DiskFaultReason, write bool) v1.DiskFault {
	fault := d.chooseSample(os.DirFS(d.dir))
	if fault.Reason == "" {
		fault = d.probe(was, write)
	}
	if fault.Reason == v1.DiskNoSpace { // at which probe stops early
		fault = d.checkWrites(write)
	}
	if fault.Reason == v1.DiskNoSpace {
		return v1.DiskFault{}
	}
	return fault
}

// chooseSample makes the mark of a volume the sample, if there is one.
func (d *disk) chooseSample(volumes fs.FS) v1.DiskFault {
	d.reading.Store(true)
	defer d.reading.Store(false)
	entries, listErr := fs.ReadDir(volumes, ".")
	for _, entry := range entries {
		mark := filepath.Join(entry.Name(), volumeMark)
		_, err := fs.Stat(volumes, mark)
		if err == nil {
			d.sample = mark
			break
		}
		if fault := d.faultOf(err); fault.Reason != "" {
			return fault
		}
	}
	return d.faultOf(listErr)
}

// ExamineVolumes is like Examine for the disk of the volumes, if that is not the one of the data directory.
func ExamineVolumes(ctx context.Context, dataDir string) v1.DiskFault {
	if at := locateVolumes(dataDir); at == unknown || at == sameDisk {
		return v1.DiskFault{}
	}
	return examine(ctx, volumesChildName, filepath.Join(dataDir, volumesFolder))
}

// WatchVolumes calls changed with the first result for the disk of the volumes and with each change, until ctx ends.
// A node works on without that disk, so it probes in a child, too: a thread that hangs would keep it from restarting.
func WatchVolumes(ctx context.Context, dataDir string, changed func(v1.DiskFault)) {
	w := newVolumesWatcher(filepath.Join(dataDir, volumesFolder), changed)
	for again := true; again; again = idle.Wait(ctx, volumesInterval) {
		w.check(ctx, locateVolumes(dataDir))
	}
}

type volumesWatcher struct {
	dir     string
	changed func(v1.DiskFault)

	last        probeState
	hasReported bool
	wasSeparate bool
}

// newVolumesWatcher suspects the disk, since the first result may clear a fault from before a restart.
func newVolumesWatcher(dir string, changed func(v1.DiskFault)) *volumesWatcher {
	return &volumesWatcher{dir: dir, changed: changed, last: probeState{Suspect: true}}
}

// check examines the disk once. Without evidence, the last result stands.
func (w *volumesWatcher) check(ctx context.Context, at location) {
	w.wasSeparate = w.wasSeparate || at == separateDisk
	switch {
	case at == unknown:
	case at == sameDisk && w.wasSeparate:
		message := "the disk of " + w.dir + " was unmounted while warren was using it"
		w.report(probeState{Fault: v1.DiskFault{Reason: v1.DiskIOError, Message: message}, Suspect: true})
	case at == sameDisk:
		w.report(probeState{Suspect: true}) // a disk may be mounted later
	default:
		next, gone := probeInChild(ctx, volumesChildName, w.dir, w.last)
		if next != nil {
			w.report(*next)
		}
		chans.Wait(ctx, gone)
	}
}

func (w *volumesWatcher) report(next probeState) {
	if !w.hasReported || next.Fault != w.last.Fault {
		w.changed(next.Fault)
	}
	w.last = next
	w.hasReported = true
}
