package containers

import (
	"context"
	"fmt"
	"net"

	"warren.io/warren/runtime/host"
	"warren.io/warren/runtime/host/containers/mounts"
	"warren.io/warren/runtime/host/machine/daemon"
)

func (w *worker) openAPISocket() error {
	_ = w.closeAPISocket()                                            // its files may be gone
	return w.serveAPI(w.life.Task, func(string) error { return nil }) // the container will mount it
}

// serveAPI serves the sockets that a task asks for: that of Warren's API, and that of Docker's. It calls mount if the
// latter is new.
func (w *worker) serveAPI(want *host.Task, mount func(source string) error) (err error) {
	hasAPI, hasDocker := want.Template.APISocket, want.Template.DockerSocket != ""
	if !hasAPI && !hasDocker {
		return nil
	}
	if w.h.cfg.ServeAPI == nil || hasDocker && w.h.cfg.ServeDocker == nil {
		return fmt.Errorf("%w: this host serves no API", errInvalid)
	}
	ctx, cancel := context.WithCancel(w.h.ctx)
	files := w.h.paths.TaskFiles(w.name)
	if hasAPI {
		err = mounts.ListenForAPI(ctx, files, func(ctx context.Context, conn net.Conn) { w.h.cfg.ServeAPI(ctx, w.name, conn) })
	}
	if hasDocker && err == nil {
		var l net.Listener
		if l, err = w.dockerSocket().Open(ctx, want.DockerID, mount); err == nil {
			mounts.ServeDocker(ctx, l, func(ctx context.Context, conn net.Conn) { w.h.cfg.ServeDocker(ctx, w.name, conn) })
		}
	}
	if err != nil {
		cancel()
		return err
	}
	w.stopAPI = cancel
	return nil
}

// adoptAPISocket serves the sockets of a process that an earlier warren has started.
func (w *worker) adoptAPISocket() {
	want := w.desired()
	if want == nil || w.exit == nil || w.stopAPI != nil {
		return
	}
	err := w.serveAPI(want, func(source string) error {
		return mounts.ReplaceSocket(w.h.exec, w.life.State(), source, want.Template.DockerSocket)
	})
	if err != nil {
		w.h.log.Error(err, "a task cannot reach the API; restart it", "task", w.name)
	}
}

func (w *worker) closeAPISocket() error {
	if w.stopAPI != nil {
		w.stopAPI()
		w.stopAPI = nil
	}
	return w.dockerSocket().Remove(w.h.ctx)
}

func (w *worker) dockerSocket() mounts.DockerSocket {
	return mounts.DockerSocket{RunDir: w.h.paths.Run, Files: w.h.paths.TaskFiles(w.name), OnRunning: w.h.limits.service.Adopt,
		Log: w.h.log.WithValues("task", w.name)}
}

// DockerKeeperName is the name of the daemon that KeepDockerSocket runs as.
const DockerKeeperName = mounts.DockerKeeperName

// KeepDockerSocket keeps the Docker socket of a task open while warren is gone.
func KeepDockerSocket(self *daemon.Process, args []string) error {
	return mounts.KeepDockerSocket(self, args)
}
