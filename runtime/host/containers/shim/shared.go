package main

import (
	"context"
	"fmt"
	"io"
	"os"
	"path/filepath"
	"time"

	bootapi "github.com/containerd/containerd/api/runtime/bootstrap/v1"
	taskapi "github.com/containerd/containerd/api/runtime/task/v3"
	"github.com/containerd/containerd/v2/pkg/protobuf/types"
	"github.com/containerd/containerd/v2/pkg/shim"
	"github.com/containerd/errdefs"
	"github.com/containerd/errdefs/pkg/errgrpc"
	"golang.org/x/sys/unix"

	"warren.io/warren/runtime/host/containers/layout"
	"warren.io/warren/runtime/internal/osfile"
)

// starter answers containerd's request for a shim.
type starter struct{ shim.Shim }

// Start returns the shared shim that the container names, or starts one for it alone.
func (s starter) Start(ctx context.Context, params *bootapi.BootstrapParams) (*bootapi.BootstrapResult, error) {
	var spec struct{ Annotations map[string]string }
	if err := osfile.ReadJSON("config.json", &spec); err != nil {
		return nil, fmt.Errorf("read specification: %w", err)
	}
	if socket := spec.Annotations[layout.SharedShimAnnotation]; socket != "" {
		return &bootapi.BootstrapResult{Version: 3, Protocol: "ttrpc", Address: "unix://" + socket}, nil
	}
	return s.Shim.Start(ctx, params)
}

// closeAfter accepts new containers until the node closes its end of a pipe, or dies.
func (s *service) closeAfter(pipe io.Reader) {
	_, _ = io.Copy(io.Discard, pipe)
	s.mu.Lock()
	defer s.mu.Unlock()
	s.closed = true
	s.exitIfUnused()
}

// exitIfUnused ends a shared shim that has no container and will get none. The caller holds the lock.
func (s *service) exitIfUnused() {
	if s.closed && len(s.containers) == 0 {
		s.exit()
	}
}

// Shutdown follows each Delete. A shared shim must not exit just because it is empty: a start may be under way.
func (s *service) Shutdown(ctx context.Context, r *taskapi.ShutdownRequest) (*types.Empty, error) {
	if !s.shared {
		return s.TTRPCTaskService.Shutdown(ctx, r)
	}
	if c := s.container(r.ID); c != nil && c.deleted.Load() {
		s.forget(c)
	}
	return &types.Empty{}, nil
}

// add registers a container that is about to be created.
func (s *service) add(r *taskapi.CreateTaskRequest) (_ *container, err error) {
	c := &container{id: r.ID, created: make(chan struct{}), forgotten: make(chan struct{})}
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.closed {
		return nil, errgrpc.ToGRPCf(errdefs.ErrUnavailable, "the shim accepts no more containers")
	}
	if s.containers[r.ID] != nil {
		return nil, errgrpc.ToGRPCf(errdefs.ErrFailedPrecondition, "the shim still has a container %s", r.ID)
	}
	if s.shared {
		if c.link, err = os.Open(filepath.Join(r.Bundle, layout.SharedShimLink)); err != nil {
			return nil, err
		}
	}
	s.containers[r.ID] = c
	return c, nil
}

// forget releases what the shim holds of a container.
func (s *service) forget(c *container) {
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.containers[c.id] != c {
		return
	}
	delete(s.containers, c.id)
	close(c.forgotten)
	_, _ = c.link.Close(), c.out.stdin.Close() // either may be nil
	s.exitIfUnused()
}

// isAbandoned reports whether the node or containerd has given up a container of a shared shim.
// Its name and its paths may belong to the next attempt by now, so nothing may be cleaned up for it.
func (c *container) isAbandoned() bool {
	var stat unix.Stat_t
	return c.link != nil && unix.Fstat(int(c.link.Fd()), &stat) == nil && stat.Nlink == 0
}

// forgetIfAbandoned keeps a container that nobody will delete from holding the shim for ever.
// It polls only between the exit and the deletion, which is a moment unless the node is down.
func (s *service) forgetIfAbandoned(c *container) {
	_, _ = s.Wait(context.Background(), &taskapi.WaitRequest{ID: c.id})
	for !c.isAbandoned() {
		select {
		case <-c.forgotten:
			return
		case <-time.After(time.Second):
		}
	}
	s.forget(c)
}
