package diskhealth

import (
	"context"
	"sync"
	"time"

	"golang.org/x/sys/unix"

	v1 "warren.io/warren/apis/v1"
	"warren.io/warren/runtime/internal/chans"
	"warren.io/warren/runtime/internal/delay"
	"warren.io/warren/runtime/internal/idle"
	"warren.io/warren/runtime/internal/stall"
)

const (
	interval = 5 * time.Second
	// A disk is stalled if a probe waits for stallTimeout while the device completes nothing, or for slowTimeout.
	stallTimeout = 10 * time.Second
	slowTimeout  = 2 * time.Minute
	// A disk has to work for minProbation before its fault is cleared. That doubles with each relapse, until it has
	// worked for stableAfter.
	minProbation = 10 * time.Second
	maxProbation = 5 * time.Minute
	stableAfter  = 10 * time.Minute
)

// Watcher watches the disk of a data directory.
type Watcher struct {
	disk *disk
	// These are the methods of disk, except in tests.
	probe    func(was v1.DiskFaultReason, write bool) v1.DiskFault
	progress func() uint64

	responded chan struct{}

	mu    sync.Mutex
	fault v1.DiskFault
}

// NewWatcher returns a watcher of a directory, which need not exist yet.
func NewWatcher(dir string) *Watcher {
	d := &disk{dir: dir, sample: sampleFile}
	return &Watcher{disk: d, probe: d.probe, progress: d.progress, responded: make(chan struct{})}
}

// Fault returns the present fault, or the zero value. It does not touch the disk.
func (w *Watcher) Fault() v1.DiskFault {
	w.mu.Lock()
	defer w.mu.Unlock()
	return w.fault
}

// Responded is closed when the first probe has returned, with whatever result.
func (w *Watcher) Responded() <-chan struct{} { return w.responded }

// Pin says that the node has opened its files. From now on, a missing directory or another file system is a fault.
func (w *Watcher) Pin() {
	var dir unix.Stat_t
	if unix.Stat(w.disk.dir, &dir) == nil {
		w.disk.pinned.Store(dir.Dev)
	}
}

// Run probes the disk until ctx ends, and calls changed after each change of Fault. While writeError returns an error
// of the disk, or a call has been pending for longer than the interval, a test write decides.
func (w *Watcher) Run(ctx context.Context, writeError func() error, changed func()) {
	var lastFault time.Time
	outages := 0
	report := func(fault v1.DiskFault) {
		was := w.Fault()
		if time.Since(lastFault) > stableAfter && was.Reason == "" {
			outages = 0
		}
		if Broken(fault) {
			lastFault = time.Now()
		}
		if Broken(fault) && !Broken(was) {
			outages++
		}
		if fault != was {
			w.mu.Lock()
			w.fault = fault
			w.mu.Unlock()
			changed()
		}
	}
	onProbation := func() bool {
		// A disk that is mounted late at boot has not failed, and thresholds keep a shortage from flapping.
		hasFailed := w.disk.pinned.Load() != 0 && Broken(w.Fault())
		return hasFailed && time.Since(lastFault) < delay.Backoff(outages, minProbation, maxProbation)
	}
	for first := true; ; first = false {
		was := w.Fault()
		mayClear := was.Reason != "" && !onProbation()
		suspect := w.disk.faultOf(writeError()).Reason != "" || stall.LongestPending() > interval
		fault, stalled, late := w.await(was.Reason, mayClear || suspect)
		if stalled {
			stall.Set(true)
			report(fault)
			if !chans.Wait(ctx, late) {
				return
			}
			stall.Set(false)
		}
		if fault.Reason != "" || mayClear {
			report(fault) // after a stall, too: its probation begins when it ends
		}
		if first {
			close(w.responded)
		}
		if !idle.Wait(ctx, interval) {
			return
		}
	}
}

// await runs a probe. If the disk is stalled, late gets a value when the probe returns.
func (w *Watcher) await(was v1.DiskFaultReason, write bool) (_ v1.DiskFault, stalled bool, late <-chan v1.DiskFault) {
	result := make(chan v1.DiskFault, 1)
	go func() { result <- w.probe(was, write) }()
	// Counting ticks leaves out the time in which this process did not run.
	const tick = time.Second
	var waited, stuck time.Duration
	var progress uint64
	for stuck < stallTimeout && waited < slowTimeout {
		select {
		case fault := <-result:
			return fault, false, nil
		case <-time.After(tick):
		}
		stuck += tick
		now := w.progress()
		advanced := waited > 0 && now != progress
		if advanced || w.disk.progressUnknown() {
			stuck = 0
		}
		progress = now
		waited += tick
	}
	return w.disk.stalled(), true, result
}

// Broken reports whether there is a fault with which files cannot even be removed.
func Broken(f v1.DiskFault) bool {
	return f.Reason != "" && f.Reason != v1.DiskNoSpace && f.Reason != v1.DiskNoInodes
}

// Remedy says what to do about a fault.
func Remedy(f v1.DiskFault) string {
	if Broken(f) {
		return "look for the cause with journalctl -k, repair or replace the disk, and reboot"
	}
	return "delete files there, or use a larger disk"
}
