package containerd

import (
	"fmt"
	"reflect"
	"time"

	v1 "warren.io/warren/apis/v1"
	"warren.io/warren/runtime/host"
	"warren.io/warren/runtime/internal/chans"
)

const reasonLANUnavailable = "LANUnavailable"

// awaitLAN gives the task its addresses on local networks, and waits until the container may start. It returns false
// if the attempt has failed, the desired state has changed, or the host is being closed.
func (w *worker) awaitLAN(want host.Task) bool {
	if err := w.attachLAN(want); err != nil {
		w.failStart(want, err)
		return false
	}
	if len(want.Template.LAN) == 0 {
		return true
	}
	for w.mayStillStart(want) {
		switch state := w.lanState(); {
		case !state.Pending:
			return true
		case state.Problem == "":
			w.publish(w.rec.state(w.name, host.Creating))
		default:
			w.publishPulling(state.Problem, time.Time{}, reasonLANUnavailable)
		}
		if !chans.Wait(w.h.ctx, w.wake) {
			break
		}
	}
	return false
}

// mayStillStart reports whether an attempt that has waited is wanted as before, apart from its admission.
func (w *worker) mayStillStart(want host.Task) bool {
	now, _ := w.desired()
	if now == nil || w.isDisplaced() {
		return false
	}
	want.Admitted = now.Admitted
	return reflect.DeepEqual(*now, want) || addsDigest(&want, now, w.rec.digest)
}

func (w *worker) attachLAN(want host.Task) error {
	network, isSupported := w.h.cfg.Network.(host.LAN)
	switch hasLAN := len(want.Template.LAN) > 0; {
	case !hasLAN && want.Attempt > 1: // a task on trial changes its template between attempts
		return w.detachLAN()
	case !hasLAN:
		return nil
	case !isSupported:
		return fmt.Errorf("%w: the network of this node does not support lan", errInvalid)
	}
	attachment, err := w.attachNetwork(w.h.ctx, want)
	if err != nil {
		return fmt.Errorf("attach to network: %w", err)
	}
	w.rec.address = attachment.Address.Addr()
	return network.AttachLAN(attachment.ID, want.Template.LAN, w.lanChanged)
}

// adoptLAN resumes the care of the addresses that an earlier run has given to the task.
func (w *worker) adoptLAN(want *host.Task) {
	network, ok := w.h.cfg.Network.(host.LAN)
	if !ok || len(want.Template.LAN) == 0 || want.Within != "" {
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
