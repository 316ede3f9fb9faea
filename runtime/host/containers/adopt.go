package containers

import (
	"slices"
	"time"

	tasktypes "github.com/containerd/containerd/api/types/task"
	"github.com/containerd/containerd/v2/core/containers"

	"warren.io/warren/runtime/host"
	"warren.io/warren/runtime/host/containers/lifecycle"
	"warren.io/warren/runtime/host/containers/mounts"
	"warren.io/warren/runtime/host/containers/shims"
	"warren.io/warren/runtime/host/images"
	"warren.io/warren/runtime/host/machine/proc"
	"warren.io/warren/runtime/internal/delay"
	"warren.io/warren/runtime/internal/osfile"
)

// adoptAll takes over the containers that are there. Only then is the desired state acted on.
func (h *Host) adoptAll() {
	stale := h.exec.Stale() // before the probes of adopted tasks start others
	for tries := 1; ; tries++ {
		err := h.adopt()
		if err == nil {
			break
		}
		if h.ctx.Err() != nil {
			return
		}
		h.log.Error(err, "cannot adopt running tasks, will try again")
		if !delay.Sleep(h.ctx, delay.JitteredBackoff(tries, 100*time.Millisecond, 10*time.Second)) {
			return
		}
	}
	h.exec.KillStale(stale)
	mounts.UnmountStaleShm(h.paths)
	h.startWorkers()
	h.background.Go(func() { h.shares.Run(h.ctx) })
	h.background.Go(h.short.Run)
	h.cfg.OnChange()
}

// startWorkers starts the workers of adopted containers, and applies a desired state that came early.
func (h *Host) startWorkers() {
	h.mu.Lock()
	defer h.mu.Unlock()
	h.ready = true
	for _, w := range h.workers {
		h.background.Go(w.run)
	}
	if !h.desiredKnown {
		return
	}
	byName := map[string]*host.Task{}
	for _, t := range h.pending {
		byName[t.Name] = &t
	}
	h.pending = nil
	h.apply(byName)
	h.background.Go(h.sweep)
}

// adopt makes a worker for each container.
func (h *Host) adopt() error {
	ctx, cancel := h.cleanupContext()
	defer cancel()
	if h.daemon != nil { // otherwise they are children of that containerd
		h.shims.KillStrays()
	}
	there, err := h.client.ContainerService().List(ctx)
	if err != nil {
		return err
	}
	if there, err = h.reconcileRecords(ctx, there); err != nil {
		return err
	}
	networks, err := h.cfg.Network.List(ctx)
	if err != nil {
		return err
	}
	procs, err := h.shims.Statuses(ctx, there)
	if err != nil {
		return err
	}
	h.roots.Adopt(there, procs)
	h.mu.Lock()
	h.workers = map[string]*worker{}
	h.mu.Unlock()
	for i, c := range there {
		h.adoptContainer(c, procs[i], networks)
	}
	return nil
}

func (h *Host) adoptContainer(c containers.Container, p *tasktypes.Process, networks []string) {
	rec, err := lifecycle.ReadRecord(c.Labels)
	if err == nil && rec.Cluster != h.cfg.Cluster {
		h.log.Info("leaving a container of another cluster alone", "container", c.ID, "cluster", rec.Cluster)
		h.foreign[c.ID] = true
		return
	}
	if err != nil {
		h.log.Error(err, "removing a container that is not ours", "container", c.ID)
		rec = lifecycle.Record{UID: -1, Outcome: lifecycle.Outcome{Result: host.Failed, Reason: host.ReasonLost, Message: err.Error()}}
	}
	life := &lifecycle.Container{Name: c.ID, Record: rec}
	life.Report(lifecycle.Wait{Phase: host.Creating})
	h.mu.Lock()
	w := h.newWorker(life)
	h.mu.Unlock()
	w.isAdopted, w.reportedOOMKills = true, proc.ReadNumber(h.paths.OOMKills(c.ID))
	w.readStopCause()
	h.shares.Adopt(c.ID)
	h.short.Adopt(life.State(), rec.Eviction)
	found := lifecycle.Found{Starting: osfile.Exists(h.paths.Marker(c.ID)), Boot: images.BootID(),
		HasNetwork: slices.Contains(networks, w.networkID())}
	found.Process, found.Exit = w.findProcess(p)
	life.Adopt(found, time.Now())
	for step := w.next(nil); life.IsUrgent(); {
		step = w.next([]lifecycle.Event{w.perform(step.Action)})
	}
}

// findProcess finds out in what state an earlier run has left the process. p is nil if containerd knows none.
func (w *worker) findProcess(p *tasktypes.Process) (_ lifecycle.Process, exit lifecycle.Exit) {
	// If the run directory was removed, containerd does not know what still runs.
	w.shimUnknown = p == nil || p.Status == tasktypes.Status_CREATED
	switch {
	case w.life.Result != "":
		return lifecycle.Absent, exit
	case p == nil:
		return lifecycle.Absent, w.withShortage(lifecycle.Exit{Code: lifecycle.CodeKilled})
	case p.Status == tasktypes.Status_CREATED:
		return lifecycle.Created, exit
	case p.Status == tasktypes.Status_STOPPED:
		return lifecycle.Exited, w.explainExit(int(p.ExitStatus), p.ExitedAt.AsTime())
	case p.Status == tasktypes.Status_UNKNOWN:
		return lifecycle.Exited, w.giveUp(shims.ErrHung)
	}
	w.life.PID = int(p.Pid)
	if at, ok := proc.StartedAt(w.life.PID); ok {
		w.life.Started = at
	}
	w.noteRunning()
	w.awaitExit(w.life.PID)
	w.oomReport = time.After(oomExitWindow) // for what has happened meanwhile
	return lifecycle.Running, exit
}
