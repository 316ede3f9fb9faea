package containerd

import (
	"context"
	"fmt"
	"net"

	"warren.io/warren/runtime/host"
	"warren.io/warren/runtime/host/containerd/internal/apisocket"
)

func (w *worker) openAPISocket() error {
	_ = w.closeAPISocket() // its files may be gone
	return w.serveAPI(w.life.Task)
}

// serveAPI serves the socket of a task that asks for one.
func (w *worker) serveAPI(want *host.Task) error {
	if !want.Template.APISocket || w.stopAPI != nil {
		return nil
	}
	if w.h.cfg.ServeAPI == nil {
		return fmt.Errorf("%w: this host serves no API", errInvalid)
	}
	ctx, cancel := context.WithCancel(w.h.ctx)
	serve := func(ctx context.Context, conn net.Conn) { w.h.cfg.ServeAPI(ctx, w.name, conn) }
	if err := apisocket.Listen(ctx, w.h.paths.TaskFiles(w.name), serve); err != nil {
		cancel()
		return err
	}
	w.stopAPI = cancel
	return nil
}

// adoptAPISocket serves the socket of a process that an earlier warren has started.
func (w *worker) adoptAPISocket() {
	want := w.desired()
	if want == nil || w.exit == nil {
		return
	}
	if err := w.serveAPI(want); err != nil {
		w.h.log.Error(err, "a task cannot reach the API; restart it", "task", w.name)
	}
}

func (w *worker) closeAPISocket() error {
	if w.stopAPI != nil {
		w.stopAPI()
		w.stopAPI = nil
	}
	return nil
}
