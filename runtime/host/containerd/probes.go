package containerd

import (
	"cmp"
	"context"
	"fmt"
	"slices"
	"time"

	"warren.io/warren/apis/meta"
	v1 "warren.io/warren/apis/v1"
	"warren.io/warren/runtime/host/containerd/images"
	"warren.io/warren/runtime/host/containerd/internal/logstore"
	"warren.io/warren/runtime/host/containerd/readiness"
	"warren.io/warren/runtime/host/internal/eviction"
	"warren.io/warren/runtime/host/internal/fulldisk"
)

// resolveProbes resolves all probes of an attempt.
func (r *record) resolveProbes(h *images.Healthcheck) (err error) {
	if r.startup, err = resolveProbe(r.startup, h, 5*time.Minute); err != nil {
		return err
	}
	for _, c := range []**v1.Readiness{&r.readiness, &r.liveness} {
		if *c, err = resolveProbe(*c, h, 0); err != nil {
			return err
		}
	}
	return nil
}

// resolveProbe returns a probe that can be run. One that refers to the image's HEALTHCHECK gets its command from there, and what the service leaves
// out, with Docker's defaults. start is the default start period.
func resolveProbe(c *v1.Readiness, h *images.Healthcheck, start time.Duration) (*v1.Readiness, error) {
	if c == nil || !c.Image {
		return c, nil
	}
	if h == nil || len(h.Test) == 0 || h.Test[0] == "NONE" {
		return nil, fmt.Errorf("%w: the image has no HEALTHCHECK; give the service a check of its own", errInvalid)
	}
	out := *c
	out.Image = false
	switch h.Test[0] {
	case "CMD":
		out.Exec = &v1.ExecCheck{Command: h.Test[1:]}
	case "CMD-SHELL":
		out.Exec = &v1.ExecCheck{Command: slices.Concat(h.Shell, h.Test[1:])}
	default:
		return nil, fmt.Errorf("%w: the image's HEALTHCHECK begins with %q, which is neither CMD nor CMD-SHELL", errInvalid, h.Test[0])
	}
	for _, x := range []struct {
		to               **meta.Duration
		image, byDefault time.Duration
	}{{&out.Interval, h.Interval, 30 * time.Second}, {&out.Timeout, h.Timeout, 30 * time.Second}, {&out.StartPeriod, h.StartPeriod, start}} {
		if *x.to != nil {
			continue
		}
		x.image = cmp.Or(x.image, x.byDefault)
		*x.to = new(max(meta.Duration(x.image), 0))
	}
	out.Retries = cmp.Or(out.Retries, min(max(h.Retries, 0), v1.MaxRetries))
	*out.Interval = max(*out.Interval, v1.MinCheckInterval)
	out.Default()
	var problems meta.Problems
	if out.Validate(&problems, "HEALTHCHECK"); problems.Err() != nil {
		return nil, fmt.Errorf("%w: the image's %w", errInvalid, problems.Err())
	}
	return &out, nil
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
	files := fileUpdater{h: w.h, task: s}
	w.h.background.Go(func() { files.run(ctx, w) })
	for _, c := range []**v1.Readiness{&w.rec.startup, &w.rec.readiness, &w.rec.liveness} {
		*c = withDefaults(*c) // an earlier release may have stored less
	}
	failed := make(chan string, 1)
	w.probeFailed = failed
	p := prober{w: w, failed: failed, startup: w.rec.startup, readiness: w.rec.readiness, liveness: w.rec.liveness, started: w.rec.started, adopted: adopted,
		task: readiness.Task{Address: w.rec.address, Exec: w.h.probeCommand(ctx, w.name), FrozenSince: fulldisk.FrozenSince}}
	for _, c := range []*v1.Readiness{p.startup, p.readiness} {
		if c != nil {
			first := p.watch(*c).First()
			s.Reason, s.Message = first.Reason, first.Message
			break
		}
	}
	w.publish(s)
	snapshot := w.h.roots.Key(w.root())
	w.h.short.Begin(eviction.Attempt{State: s, Service: w.rec.service, OOMKills: w.reportedOOMKills,
		Dirs: func() []eviction.Dir { return w.h.writableDirs(ctx, s, snapshot, w.changedFiles.Load()) }})
	if w.h.support.Unified {
		go w.h.watchOOMKills(ctx, w.name, w.reportedOOMKills)
	}
	w.h.background.Go(func() { p.run(ctx) })
}

// withDefaults returns a copy, since tasks with the same template share their probes.
func withDefaults(probe *v1.Readiness) *v1.Readiness {
	if probe == nil {
		return nil
	}
	out := *probe
	if probe.HTTP != nil {
		check := *probe.HTTP
		out.HTTP = &check
	}
	out.Default()
	return &out
}

// cancelProbes ends what watchRunning has started.
func (w *worker) cancelProbes() {
	w.closeUpdateLock()
	if w.stopProbes != nil {
		w.stopProbes()
		w.stopProbes, w.evicted = nil, nil
	}
}

// prober runs the probes of one process.
type prober struct {
	w                            *worker
	failed                       chan<- string
	startup, readiness, liveness *v1.Readiness
	task                         readiness.Task
	started                      time.Time
	adopted                      bool
}

func (p prober) watch(c v1.Readiness) readiness.Watch {
	return readiness.Watch{Check: c, Task: p.task, Started: p.started, Adopted: p.adopted}
}

// run runs the startup probe until it has passed, and then the others.
func (p prober) run(ctx context.Context) {
	if c := p.startup; c != nil {
		started := p.started
		if p.adopted { // it has most likely passed long ago
			started = time.Now()
		}
		if problem := (readiness.Vital{Check: *c, Task: p.task, Started: started, Once: true}).Run(ctx); problem != "" {
			p.failed <- "did not pass its startup check: " + problem
			return
		}
		if p.readiness == nil {
			p.publish(ctx, readiness.Verdict{})
		}
		p.started = time.Now() // the start periods of the other probes begin now
	}
	if c := p.liveness; c != nil {
		p.w.h.background.Go(func() {
			if problem := (readiness.Vital{Check: *c, Task: p.task, Started: p.started}).Run(ctx); problem != "" {
				p.failed <- "failed its liveness check: " + problem
			}
		})
	}
	if c := p.readiness; c != nil {
		p.watch(*c).Run(ctx, func(v readiness.Verdict) { p.publish(ctx, v) })
	}
}

// publish publishes whether the task is ready, unless its process has ended.
func (p prober) publish(ctx context.Context, v readiness.Verdict) {
	p.w.h.mu.Lock()
	if ctx.Err() == nil {
		p.w.state.Reason, p.w.state.Message = v.Reason, v.Message
	}
	p.w.h.mu.Unlock()
	p.w.h.cfg.OnChange()
}
