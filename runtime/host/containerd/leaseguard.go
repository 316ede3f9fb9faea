package containerd

import (
	"errors"

	"warren.io/warren/runtime/host"
	"warren.io/warren/runtime/host/containerd/internal/leaseguard"
	"warren.io/warren/runtime/host/internal/arp"
)

// guardLease has the kernel end a process with its lease, if it has one. Unlike its shim, that cannot die first.
func (c *container) guardLease(want *host.Task, pid int) error {
	if _, leased := c.h.leases().Get(c.name); !leased {
		return nil
	}
	writer := leaseguard.Writer{PID: pid, Lease: c.h.leases().Path(c.name)}
	if ownsLAN := len(want.Template.LAN) > 0 && want.Within == ""; ownsLAN {
		writer.LinkGroup = arp.TaskLinkGroup
	}
	err := leaseguard.Start(c.h.programs.shim, writer, func(guard int) { c.h.service.Adopt(guard) })
	if errors.Is(err, leaseguard.ErrUntraced) { // as where a security module forbids ptrace
		message := "it would outlast its lease if all of Warren's processes on its node died: " + err.Error()
		c.h.emit(host.Event{Task: c.name, Warning: true, Reason: "LeaseUnguarded", Message: message})
		return nil
	}
	return err
}

// adoptLease guards a process that an earlier release has started.
func (w *worker) adoptLease(want *host.Task) {
	if w.exit == nil || w.guarded == w.rec {
		return
	}
	w.guarded = w.rec
	if err := w.guardLease(want, w.pid); err != nil {
		w.h.log.Error(err, "only its shim enforces the lease of a task", "task", w.name)
	}
}
