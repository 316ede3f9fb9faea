package rollout

import (
	"slices"
	"time"

	"warren.io/warren/apis/meta"
	v1 "warren.io/warren/apis/v1"
	"warren.io/warren/cmd/warrenctl/internal/ctl"
	"warren.io/warren/runtime/why"
)

// reportTime is how long a node is given to report a port that it cannot open.
const reportTime = 2 * time.Second

// restartTime is how long a task may stay pending after its node was restarted to allow its host path.
const restartTime = 15 * time.Second

// publishesMore reports whether a change of a service opens a port on nodes. from may be nil.
func publishesMore(from, to meta.Object) bool {
	var had []v1.NodePort
	if svc, ok := from.(*v1.Service); ok {
		had = svc.Spec.Published()
	}
	svc, ok := to.(*v1.Service)
	return ok && slices.ContainsFunc(svc.Spec.Published(), func(p v1.NodePort) bool { return !slices.Contains(had, p) })
}

// warnHeldPorts names the published ports of the services that other programs hold.
func (w *Waiter) warnHeldPorts() {
	w.mu.Lock()
	defer w.mu.Unlock()
	w.snapshot.Each(v1.NodeKind.Name, func(o meta.Object) bool {
		n := o.(*v1.Node)
		for _, b := range n.Status.Blocked {
			isAwaited := slices.Contains(w.Keys, meta.Key{Kind: v1.ServiceKind.Name, Name: b.Service})
			if b.Traffic == v1.TrafficPort && isAwaited && n.Status.State != v1.NodeDown {
				w.p.Note("warning: on node %s %s; stop that program, or publish another port", n.Metadata.Name, ctl.Sanitize(b.Message))
			}
		}
		return true
	})
}

// lackingHostPath returns a task of a service for which it is pointless to wait, or nil.
func (w *Waiter) lackingHostPath(s *v1.Service) *v1.Task {
	if time.Since(w.began) < restartTime {
		return nil
	}
	for _, t := range w.tasksOf(s.Metadata.Name) {
		if why.IsCurrent(s, t) && why.LacksHostPath(t) {
			return t
		}
	}
	return nil
}
