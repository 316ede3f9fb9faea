package containers

import (
	"cmp"
	"context"
	"fmt"

	"warren.io/warren/runtime/host"
	"warren.io/warren/runtime/host/containers/lifecycle"
)

func (w *worker) attachNetwork() (err error) {
	// After a reboot, tasks may be wanted before the node has its network. That must not count against them.
	w.networkReady = w.enterNetwork()
	if w.networkReady != nil {
		return lifecycle.Wait{Phase: host.Creating, Message: "waits for the network of its node"}
	}
	// This comes first, because an attachment with an exclusive LAN gets no route through the node.
	if err := w.detachEarlierLAN(); err != nil {
		return err
	}
	ctx, cancel := w.h.cleanupContext()
	defer cancel()
	w.attachment, err = w.attach(ctx, w.life.Task)
	if err != nil {
		return fmt.Errorf("attach to network: %w", err)
	}
	w.life.Address = w.attachment.Address.Addr()
	return nil
}

// adoptNetwork takes over the network that an earlier run has given to the container.
func (w *worker) adoptNetwork() {
	if !w.isAdopted || w.attachment.ID != "" {
		return
	}
	w.attachment.ID = w.networkID()
	w.h.mu.Lock()
	w.h.networks[w.name] = w.attachment.ID
	w.h.mu.Unlock()
	if w.exit == nil || w.life.HostNetwork {
		return
	}
	if err := w.h.cfg.Network.Adopt(w.h.ctx, w.attachment.ID, w.life.PID); err != nil {
		w.h.log.Error(err, "cannot adopt the network of a running task", "task", w.name)
	}
}

// attach returns the network of the container: its own, that of the task whose sidecar it is or whose network it shares, or that of the node.
func (w *worker) attach(ctx context.Context, want *host.Task) (host.Attachment, error) {
	t := &want.Template
	if t.HostNetwork {
		return w.h.cfg.Network.HostNetwork(ctx)
	}
	network := w.networkID()
	w.h.mu.Lock()
	w.h.networks[w.name] = network
	w.h.mu.Unlock()
	wide, canWiden := w.h.cfg.Network.(host.WideNetwork)
	switch {
	case w.life.NetworkOf != "":
		return w.h.cfg.Network.Join(ctx, network)
	case want.WideSubnet && canWiden:
		return wide.AttachWide(ctx, network, w.life.Address, t.Internal)
	case t.Internal:
		return w.h.cfg.Network.AttachInternal(ctx, network, w.life.Address)
	}
	return w.h.cfg.Network.Attach(ctx, network, w.life.Address)
}

// networkID returns the attachment that the container is in.
func (w *worker) networkID() string { return cmp.Or(w.life.NetworkOf, w.life.Within, w.name) }

// detachNetwork removes the network, unless another container is in it.
func (w *worker) detachNetwork() error {
	ctx, cancel := w.h.cleanupContext()
	defer cancel()
	network := w.networkID()
	w.h.mu.Lock()
	delete(w.h.networks, w.name)
	w.h.mu.Unlock()
	if w.h.networkUser(network) != "" {
		return nil
	}
	if err := w.h.cfg.Network.Detach(ctx, network); err != nil {
		return fmt.Errorf("detach from network: %w", err)
	}
	return nil
}
