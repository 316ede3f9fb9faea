package containers

import (
	"context"
	"os"
	"syscall"

	"warren.io/warren/runtime/host"
	"warren.io/warren/runtime/host/containers/logstore"
	"warren.io/warren/runtime/host/containers/readiness"
	"warren.io/warren/runtime/host/machine/eviction"
	"warren.io/warren/runtime/host/machine/reserve"
)

// watches are what looks after a process until it is asked to stop.
type watches struct {
	cancelWatches context.CancelFunc // nil until they have been started
	diskFull      <-chan struct{}    // nil without a disk limit
	emptyDirFull  <-chan string
	probeFailed   <-chan string
}

// noteRunning does what has to be done before a process is published as running.
func (w *worker) noteRunning() {
	_ = os.Remove(w.h.paths.Marker(w.name)) // if it stays, a restarted node sees all the same that the task runs
	w.h.shims.Keep(w.life.PID)
	w.signalled.Store(0) // the last process may have had the same PID
	// If the cluster did not hear at once of the files that it has inherited, it would let the replica go.
	w.changedFiles.Store(w.h.mounts.Overlays().HasData(w.name))
	w.h.mu.Lock()
	defer w.h.mu.Unlock()
	w.verdict, w.deviceProblem = w.prober().First(), ""
}

func (w *worker) startWatches() {
	if w.exit == nil || w.cancelWatches != nil {
		return
	}
	h, s, snapshot := w.h, w.life.State(), w.h.roots.Key(w.root())
	ctx, cancel := context.WithCancel(h.ctx)
	w.cancelWatches = cancel
	if limit := w.life.DiskLimit; limit > 0 {
		exceeded := make(chan struct{}, 1)
		w.diskFull = exceeded
		h.background.Go(func() { h.enforceDiskLimit(ctx, w.name, snapshot, limit, exceeded) })
	}
	if s.Within == "" { // the main container starts last, and watches for all
		w.emptyDirFull = h.mounts.WatchEmptyDirs(ctx, w.name, s.UID, h.background.Go)
	}
	h.background.Go(func() {
		if !w.changedFiles.Load() && h.mounts.Overlays().AwaitData(ctx, w.name) {
			w.changedFiles.Store(true)
			h.cfg.OnChange()
		}
	})
	h.background.Go(func() { logstore.ReportDrops(ctx, w.name, h.paths.TaskFiles(w.name), h.emit, h.log) })
	h.background.Go(func() { w.fileUpdater(s).Run(ctx) })
	h.short.Begin(eviction.Attempt{State: s, Service: w.life.Service, OOMKills: w.reportedOOMKills,
		Dirs: func() []eviction.Dir { return h.writableDirs(ctx, s, snapshot, w.changedFiles.Load()) }})
	if h.support.Unified {
		go h.watchOOMKills(ctx, w.name, w.reportedOOMKills)
	}
	p, failed := w.prober(), make(chan string, 1)
	p.Task = readiness.Task{Address: s.Address, Exec: h.probeCommand(ctx, w.name), FrozenSince: reserve.FrozenSince}
	p.Task.Warn = func(reason, message string) {
		h.emit(host.Event{Task: w.name, Warning: true, Reason: reason, Message: message})
	}
	p.Publish = func(v readiness.Verdict) { w.publishVerdict(ctx, v) }
	p.Failed, w.probeFailed = failed, failed
	h.background.Go(func() { p.Run(ctx) })
}

func (w *worker) endWatches() error {
	if w.cancelWatches != nil {
		w.cancelWatches()
	}
	return nil
}

// publishVerdict publishes whether the task is ready. It bypasses the worker, which may be waiting for a disk.
func (w *worker) publishVerdict(ctx context.Context, v readiness.Verdict) {
	w.h.mu.Lock()
	if ctx.Err() == nil && w.state.Phase == host.Running {
		w.verdict, w.state.Reason, w.state.Message = v, v.Reason, v.Message
	}
	w.h.mu.Unlock()
	w.h.cfg.OnChange()
}

func (w *worker) fileUpdater(s host.State) *fileUpdater {
	h := w.h
	return &fileUpdater{Task: s, Sources: h.sources, Log: h.log, Emit: h.emit,
		OnProblem: func(problem string) { w.setProblem(&w.filesProblem, problem) },
		Desired: func() (*host.Task, <-chan struct{}) {
			h.mu.Lock()
			defer h.mu.Unlock()
			return w.want, h.desiredChanged
		},
		Signal: func(ctx context.Context, sig syscall.Signal) error {
			awaitHandler(ctx, h.shutdown.now, s, sig)
			return h.signal(ctx, s.Name, sig)
		},
	}
}
