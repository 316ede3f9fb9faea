package containers

import (
	"context"

	"warren.io/warren/runtime/host/containers/lifecycle"
	"warren.io/warren/runtime/host/machine/diskhealth"
)

// stopTurnOf reads the turn of a container. It does not use the disk.
func (e *env) stopTurnOf(name string) stopTurn {
	r := e.copiedRecord(name)
	return stopTurn{Name: name, Service: r.Service, Within: r.Within, DependsOn: r.DependsOn, Timeout: r.Grace + lifecycle.KillTimeout}
}

// StopInOrder is StopAll for a planned stop: a task runs until those that depend on it have ended.
func (h *Host) StopInOrder(ctx context.Context) error {
	if err := h.wait(ctx, func() bool { return h.ready || diskhealth.Broken(h.diskFault) }); err != nil {
		return err
	}
	if _, err := h.Observe(ctx); err == nil { // StopAll explains the error
		done := make(chan struct{})
		h.background.Go(func() { // it goes on without the caller, since Set is refused from now on
			defer close(done)
			h.dismissAll()
		})
		select {
		case <-done:
		case <-ctx.Done():
			return ctx.Err()
		}
	}
	return h.StopAll(ctx)
}

// IsStopping reports whether a stop of all tasks has begun.
func (h *Host) IsStopping() bool {
	h.mu.Lock()
	defer h.mu.Unlock()
	return h.frozen
}

// dismissAll freezes the desired state, and takes one container after the other out of it.
func (h *Host) dismissAll() {
	h.keepLogs.Store(true)
	h.mu.Lock()
	h.frozen = true
	var turns []stopTurn
	for name, w := range h.workers {
		t := h.stopTurnOf(name)
		if w.want != nil { // dependencies change without a restart
			t.Service, t.DependsOn = w.want.Service, w.want.DependsOn
		}
		turns = append(turns, t)
	}
	h.mu.Unlock()

	stopInTurns(h.ctx, turns, func(i int) { h.dismiss(turns[i]) })

	h.mu.Lock()
	defer h.mu.Unlock()
	if !h.desiredKnown { // as the first Set does
		h.desiredKnown = true
		h.updateForcedStops()
		h.background.Go(h.sweep)
	}
}

// dismiss has a container removed, and waits until its process has ended.
func (h *Host) dismiss(t stopTurn) {
	h.mu.Lock()
	w := h.workers[t.Name]
	if w == nil {
		h.mu.Unlock()
		return
	}
	w.dismissed = true
	w.setDesired(nil)
	w.notify()
	h.updateForcedStops()
	h.mu.Unlock()

	ctx, cancel := context.WithTimeout(h.ctx, t.Timeout)
	defer cancel()
	_ = h.wait(ctx, func() bool { return w.state.PID == 0 || w.wasForced() }) // StopAll waits for one that is stuck
}
