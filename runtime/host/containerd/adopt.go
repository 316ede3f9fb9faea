package containerd

import (
	"os"
	"slices"
	"time"

	tasktypes "github.com/containerd/containerd/api/types/task"
	"github.com/containerd/containerd/v2/core/containers"

	"warren.io/warren/runtime/host"
	"warren.io/warren/runtime/host/containerd/images"
	"warren.io/warren/runtime/host/containerd/internal/mounts"
	"warren.io/warren/runtime/host/containerd/internal/shims"
	"warren.io/warren/runtime/host/internal/proc"
	"warren.io/warren/runtime/internal/delay"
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
	h.roots.Adopt(there, procs, labelResult)
	h.mu.Lock()
	h.workers = map[string]*worker{}
	h.mu.Unlock()
	for i, c := range there {
		h.adoptContainer(c, procs[i], networks)
	}
	return nil
}

func (h *Host) adoptContainer(c containers.Container, p *tasktypes.Process, networks []string) {
	rec, err := readRecord(c.Labels)
	if err == nil && rec.cluster != h.cfg.Cluster {
		h.log.Info("leaving a container of another cluster alone", "container", c.ID, "cluster", rec.cluster)
		h.foreign[c.ID] = true
		return
	}
	if err != nil {
		h.log.Error(err, "removing a container that is not ours", "container", c.ID)
		rec = &record{uid: -1, outcome: outcome{result: host.Failed, reason: host.ReasonLost, message: err.Error()}}
	}
	network := rec.networkID(c.ID)
	// A network goes when the machine does.
	rec.rebooted = rec.boot != "" && rec.boot != images.BootID() || !rec.hostNetwork && rec.result != host.Failed && !slices.Contains(networks, network)
	h.mu.Lock()
	w := h.newWorker(c.ID)
	w.rec, w.leftovers = rec, true
	h.shares.Adopt(c.ID)
	h.networks[c.ID] = network
	h.mu.Unlock()
	w.reportedOOMKills = proc.ReadNumber(h.paths.OOMKills(c.ID))
	if rec.result == "" {
		h.cfg.Devices.Hold(c.ID, rec.devices, rec.heldDevices...)
	}
	h.short.Adopt(w.runningState(), rec.eviction)
	w.adopt(p)
}

// adopt finds out in what state an earlier run has left a container.
func (w *worker) adopt(p *tasktypes.Process) {
	w.shimUnknown = p == nil // if the run directory was removed, containerd does not know what still runs
	_, marker := os.Stat(w.h.paths.Marker(w.name))
	switch {
	case w.rec.result == host.Exited && w.rec.within != "" && w.rec.rebooted:
		// What an init container has done to the network, or to what is in memory, is gone since the machine was off.
		w.rec.reason, w.rec.message = host.ReasonLost, "the machine was off since"
		w.complete()
	case w.rec.result != "":
		w.state = w.rec.state(w.name, w.rec.result)
	case p == nil && marker == nil, p != nil && p.Status == tasktypes.Status_CREATED:
		w.unstarted, w.shimUnknown = true, true
		w.state = w.rec.state(w.name, host.Creating)
	case p == nil:
		w.rec.outcome = outcome{result: host.Exited, reason: host.ReasonLost, message: "it was not there any more", exitCode: 255, started: w.rec.started, exited: time.Now()}
		w.blameShortage(&w.rec.outcome)
		w.complete()
	case p.Status == tasktypes.Status_STOPPED:
		w.recordExit(exitStatus{code: int(p.ExitStatus), at: p.ExitedAt.AsTime()})
	case p.Status == tasktypes.Status_UNKNOWN:
		w.markLost(shims.ErrHung)
	default:
		w.adoptRunning(p)
	}
}

func (w *worker) adoptRunning(p *tasktypes.Process) {
	_ = os.Remove(w.h.paths.Marker(w.name))
	w.pid = int(p.Pid)
	if at, ok := proc.StartedAt(w.pid); ok {
		w.rec.started = at
	}
	if !w.rec.hostNetwork {
		if err := w.h.cfg.Network.Adopt(w.h.ctx, w.rec.networkID(w.name), w.pid); err != nil {
			w.h.log.Error(err, "cannot adopt the network of a running task", "task", w.name)
		}
	}
	w.watchRunning(true)
	w.awaitExit(w.pid)
	w.oomReport = time.After(oomExitWindow) // for what has happened meanwhile
}
