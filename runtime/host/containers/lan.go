package containers

import (
	"fmt"

	v1 "warren.io/warren/apis/v1"
	"warren.io/warren/runtime/host"
	"warren.io/warren/runtime/host/containers/lifecycle"
)

const reasonLANUnavailable = "LANUnavailable"

// attachLAN gives the task its addresses on local networks. lanChanged ends the wait for them.
func (w *worker) attachLAN() error {
	want := w.life.Task
	network, isSupported := w.h.cfg.Network.(host.LAN)
	switch {
	case len(want.Template.LAN) == 0:
		return nil
	case !isSupported:
		return fmt.Errorf("%w: the network of this node does not support lan", errInvalid)
	}
	if err := network.AttachLAN(w.attachment.ID, want.Template.LAN, w.lanChanged); err != nil {
		return err
	}
	switch state := w.lanState(); {
	case !state.Pending:
		return nil
	case state.Problem == "":
		return lifecycle.Wait{Phase: host.Creating}
	default:
		return lifecycle.Wait{Phase: host.Pulling, Reason: reasonLANUnavailable, Message: state.Problem}
	}
}

// detachEarlierLAN removes the addresses that an earlier attempt of the task had and this one lacks, as when a trial is
// rolled back. Init containers and sidecars do that too, since they start first and count their own attempts.
func (w *worker) detachEarlierLAN() error {
	want := w.life.Task
	network, isSupported := w.h.cfg.Network.(host.LAN)
	mayFollowOthers := want.Attempt > 1 || want.Within != ""
	if !isSupported || !mayFollowOthers || len(want.Template.LAN) > 0 {
		return nil
	}
	return network.DetachLAN(v1.TaskOf(w.name))
}

func (w *worker) releaseLAN() error {
	if w.life.IsLeaving() { // they go with the network, in which a sidecar may still be at work
		return nil
	}
	return w.detachLAN()
}

// adoptLAN resumes the care of the addresses that an earlier run has given to the task.
func (w *worker) adoptLAN() {
	want := w.desired()
	network, ok := w.h.cfg.Network.(host.LAN)
	ownsLAN := want != nil && len(want.Template.LAN) > 0 && want.Within == ""
	if !ok || !ownsLAN {
		return
	}
	if err := network.AdoptLAN(w.name, want.Template.LAN, w.lanChanged); err != nil {
		w.h.log.Error(err, "cannot adopt the LAN addresses of a task", "task", w.name)
	}
}

// detachLAN does nothing for a container in the network of another one.
func (w *worker) detachLAN() error {
	if network, ok := w.h.cfg.Network.(host.LAN); ok {
		return network.DetachLAN(w.name)
	}
	return nil
}

func (w *worker) lanState() host.LANState {
	if network, ok := w.h.cfg.Network.(host.LAN); ok {
		return network.LANState(v1.TaskOf(w.name))
	}
	return host.LANState{}
}

// lanProblem returns why an address does not work, or "". The caller holds the table's lock.
func (w *worker) lanProblem() string {
	if w.want == nil || len(w.want.Template.LAN) == 0 {
		return ""
	}
	return w.lanState().Problem
}

// lanChanged wakes all containers of the task, since any of them may be waiting.
func (w *worker) lanChanged() {
	if problem := w.lanState().Problem; problem != "" { // a node without its cable can tell nobody else
		w.h.log.Info("a LAN address does not work", "task", v1.TaskOf(w.name), "problem", problem)
	}
	w.h.mu.Lock()
	for name, other := range w.h.workers {
		if v1.TaskOf(name) == v1.TaskOf(w.name) {
			other.notify()
		}
	}
	w.h.mu.Unlock()
	w.h.cfg.OnChange()
}
