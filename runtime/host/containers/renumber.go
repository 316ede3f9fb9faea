package containers

import (
	"warren.io/warren/runtime/host"
	"warren.io/warren/runtime/internal/chans"
)

// networkUse is how a container stands to the network of its node. It is guarded by the table's lock.
type networkUse struct {
	starting  bool // it has its address, and no process yet
	displaced bool // it has to leave the network, and has not yet
}

// LeaveNetwork stops all processes, each with its signal and grace period, and holds new attempts back until
// RejoinNetwork. As after a reboot, the containers stay and their attempts are lost. It does not wait, and is called
// again until it reports that no process is left or, if the change is overdue, that all were told to stop.
func (h *Host) LeaveNetwork(overdue bool) (left bool) {
	h.mu.Lock()
	defer h.mu.Unlock()
	if !h.ready || !h.desiredKnown {
		return false
	}
	begins := h.rejoined == nil
	if begins {
		h.rejoined = make(chan struct{})
	}
	left = true
	for _, w := range h.workers {
		if begins {
			w.network.displaced = w.usesNetwork() || w.state.Phase == host.Exited
		}
		if w.network.displaced {
			w.notify()
		}
		left = left && !w.usesNetwork()
	}
	return left || overdue && !begins
}

// RejoinNetwork lets attempts start again.
func (h *Host) RejoinNetwork() {
	h.mu.Lock()
	defer h.mu.Unlock()
	if h.rejoined == nil {
		return
	}
	close(h.rejoined)
	h.rejoined = nil
	h.notifyAll()
}

// usesNetwork reports whether the container has a process, or is about to. The caller holds the lock.
func (w *worker) usesNetwork() bool {
	return w.network.starting || w.state.Phase == host.Running || w.state.Phase == host.Stopping
}

// enterNetwork returns nil if an attempt may use the network from now on, and otherwise what to wait for.
func (w *worker) enterNetwork() <-chan struct{} {
	configured := w.h.cfg.Network.Configured()
	if !chans.IsClosed(configured) {
		return configured
	}
	w.h.mu.Lock()
	defer w.h.mu.Unlock()
	w.network = networkUse{starting: w.h.rejoined == nil}
	return w.h.rejoined
}

// mustLeaveNetwork reports once that it is the container's turn in LeaveNetwork. The caller holds the lock.
func (w *worker) mustLeaveNetwork() bool {
	task := w.h.workers[w.state.Within]
	outlivesTask := w.exit != nil && task != nil && task.usesNetwork() // as a sidecar does
	due := w.network.displaced && (!outlivesTask || w.h.rejoined == nil)
	w.network.displaced = w.network.displaced && !due
	return due
}
