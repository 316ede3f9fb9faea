package containerd

import (
	"context"
	"syscall"
	"time"

	v1 "warren.io/warren/apis/v1"
	"warren.io/warren/runtime/host"
	"warren.io/warren/runtime/host/containerd/images"
	"warren.io/warren/runtime/host/containerd/internal/fileupdater"
	"warren.io/warren/runtime/host/containerd/internal/graceful"
	"warren.io/warren/runtime/host/containerd/internal/logstore"
	"warren.io/warren/runtime/host/containerd/internal/prober"
	"warren.io/warren/runtime/host/containerd/readiness"
	"warren.io/warren/runtime/host/internal/eviction"
	"warren.io/warren/runtime/host/internal/fulldisk"
)

// resolveProbes resolves all probes of an attempt.
func (r *record) resolveProbes(h *images.Healthcheck) (err error) {
	if r.startup, err = prober.Resolve(r.startup, h, 5*time.Minute); err != nil {
		return err
	}
	for _, c := range []**v1.Readiness{&r.readiness, &r.liveness} {
		if *c, err = prober.Resolve(*c, h, 0); err != nil {
			return err
		}
	}
	return nil
}

// watchRunning publishes that the process runs. Until it ends, its probes run, its files follow their sources, and its disk limit holds.
func (w *worker) watchRunning(adopted bool) {
	defer w.h.shims.Keep(w.pid)
	s := w.runningState()
	ctx, cancel := context.WithCancel(w.h.ctx)
	w.stopProbes = cancel
	if w.diskFull = nil; w.rec.diskLimit > 0 {
		exceeded, key, limit := make(chan struct{}, 1), w.h.roots.Key(w.root()), w.rec.diskLimit
		w.diskFull = exceeded
		w.h.background.Go(func() { w.h.enforceDiskLimit(ctx, w.name, key, limit, exceeded) })
	}
	if w.rec.within == "" { // the main container starts last, and watches for all
		w.evicted = w.h.mounts.WatchEmptyDirs(ctx, w.name, w.rec.uid, w.h.background.Go)
	}
	w.watchChangedFiles(ctx)
	w.h.background.Go(func() { logstore.ReportDrops(ctx, w.name, w.h.paths.TaskFiles(w.name), w.h.emit, w.h.log) })
	files := w.fileUpdater(s)
	w.h.background.Go(func() { files.Run(ctx) })
	for _, c := range []**v1.Readiness{&w.rec.startup, &w.rec.readiness, &w.rec.liveness} {
		*c = prober.WithDefaults(*c) // an earlier release may have stored less
	}
	failed := make(chan string, 1)
	w.probeFailed = failed
	p := prober.Prober{Startup: w.rec.startup, Readiness: w.rec.readiness, Liveness: w.rec.liveness,
		Started: w.rec.started, Adopted: adopted, Failed: failed,
		Task:    readiness.Task{Address: w.rec.address, Exec: w.h.probeCommand(ctx, w.name), FrozenSince: fulldisk.FrozenSince},
		Publish: func(v readiness.Verdict) { w.publishVerdict(ctx, v) }}
	if first := p.First(); first.Reason != "" {
		s.Reason, s.Message = first.Reason, first.Message
	}
	w.publish(s)
	snapshot := w.h.roots.Key(w.root())
	w.h.short.Begin(eviction.Attempt{State: s, Service: w.rec.service, OOMKills: w.reportedOOMKills,
		Dirs: func() []eviction.Dir { return w.h.writableDirs(ctx, s, snapshot, w.changedFiles.Load()) }})
	if w.h.support.Unified {
		go w.h.watchOOMKills(ctx, w.name, w.reportedOOMKills)
	}
	w.h.background.Go(func() { p.Run(ctx) })
}

// cancelProbes ends what watchRunning has started.
func (w *worker) cancelProbes() {
	w.closeUpdateLock()
	if w.stopProbes != nil {
		w.stopProbes()
		w.stopProbes, w.evicted = nil, nil
	}
}

// publishVerdict publishes whether the task is ready, unless ctx has ended with its process.
func (w *worker) publishVerdict(ctx context.Context, v readiness.Verdict) {
	w.h.mu.Lock()
	if ctx.Err() == nil {
		w.state.Reason, w.state.Message = v.Reason, v.Message
	}
	w.h.mu.Unlock()
	w.h.cfg.OnChange()
}

func (w *worker) fileUpdater(s host.State) *fileupdater.Updater {
	h := w.h
	return &fileupdater.Updater{Task: s, Sources: h.sources, Log: h.log, Emit: h.emit,
		OnProblem: func(problem string) { h.setFilesProblem(w, problem) },
		Desired: func() (*host.Task, <-chan struct{}) {
			h.mu.Lock()
			defer h.mu.Unlock()
			return w.want, h.desiredChanged
		},
		Signal: func(ctx context.Context, sig syscall.Signal) error {
			graceful.AwaitHandler(ctx, h.shutdown.now, s, sig)
			return h.signal(ctx, s.Name, sig)
		},
	}
}
