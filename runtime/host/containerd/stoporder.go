package containerd

import (
	"context"
	"slices"
	"sync"
	"time"

	"warren.io/warren/runtime/internal/chans"
	"warren.io/warren/runtime/internal/machine/diskhealth"
)

// maxClientWait leaves a dependency half of the time that systemd gives all tasks to stop.
const maxClientWait = 5 * time.Minute

// stopTurn is the place of a container in the order of stopping.
type stopTurn struct {
	name, service, within string
	dependsOn             []string
	timeout               time.Duration // after which its stop counts as stuck
}

// stopTurnOf reads the turn of a container. It does not use the disk.
func (e *env) stopTurnOf(name string) stopTurn {
	labels := e.copiedLabels(name)
	_, grace := e.stopSettings(name)
	return stopTurn{name: name, service: labels[labelService], within: labels[labelWithin],
		dependsOn: readTies(labels).dependsOn, timeout: grace + killTimeout}
}

// stopInTurns calls stop for each container as soon as it has returned for its clients, and for the task of a sidecar.
func stopInTurns(ctx context.Context, turns []stopTurn, stop func(i int)) {
	stopped := make([]chan struct{}, len(turns))
	var oneByOne time.Duration
	for i, t := range turns {
		stopped[i] = make(chan struct{})
		oneByOne += t.timeout
	}
	// This also ends a cycle, which containers of different revisions can form.
	limited, cancel := context.WithTimeout(ctx, min(oneByOne, maxClientWait))
	defer cancel()
	var stopping sync.WaitGroup
	for i, t := range turns {
		stopping.Go(func() {
			defer close(stopped[i])
			for j, other := range turns {
				if other.name == t.within {
					chans.Wait(ctx, stopped[j])
				} else if slices.Contains(other.dependsOn, t.service) {
					chans.Wait(limited, stopped[j])
				}
			}
			stop(i)
		})
	}
	stopping.Wait()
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

// dismissAll freezes the desired state, and takes one container after the other out of it.
func (h *Host) dismissAll() {
	h.keepLogs.Store(true)
	h.mu.Lock()
	h.frozen = true
	var turns []stopTurn
	for name, w := range h.workers {
		t := h.stopTurnOf(name)
		if w.want != nil { // dependencies change without a restart
			t.service, t.dependsOn = w.want.Service, w.want.DependsOn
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
	w := h.workers[t.name]
	if w == nil {
		h.mu.Unlock()
		return
	}
	w.dismissed = true
	w.setDesired(nil)
	w.notify()
	h.updateForcedStops()
	h.mu.Unlock()

	ctx, cancel := context.WithTimeout(h.ctx, t.timeout)
	defer cancel()
	_ = h.wait(ctx, func() bool { return w.state.PID == 0 || w.wasForced() }) // StopAll waits for one that is stuck
}
