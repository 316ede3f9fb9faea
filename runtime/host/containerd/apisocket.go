package containerd

import (
	"context"
	"fmt"
	"net"

	"warren.io/warren/runtime/host"
	"warren.io/warren/runtime/host/containerd/internal/apisocket"
)

// openAPISocket serves the socket of a task that asks for one, until its container is removed.
func (c *container) openAPISocket(want *host.Task) error {
	if !want.Template.APISocket || c.stopAPI != nil {
		return nil
	}
	if c.h.cfg.ServeAPI == nil {
		return fmt.Errorf("%w: this host serves no API", errInvalid)
	}
	ctx, cancel := context.WithCancel(c.h.ctx)
	serve := func(ctx context.Context, conn net.Conn) { c.h.cfg.ServeAPI(ctx, c.name, conn) }
	if err := apisocket.Listen(ctx, c.h.paths.TaskFiles(c.name), serve); err != nil {
		cancel()
		return err
	}
	c.stopAPI = cancel
	return nil
}

// adoptAPISocket serves the socket of a process that an earlier warren has started.
func (w *worker) adoptAPISocket(want *host.Task) {
	if w.exit == nil {
		return
	}
	if err := w.openAPISocket(want); err != nil {
		w.h.log.Error(err, "a task cannot reach the API; restart it", "task", w.name)
	}
}

func (c *container) closeAPISocket() {
	if c.stopAPI != nil {
		c.stopAPI()
		c.stopAPI = nil
	}
}
