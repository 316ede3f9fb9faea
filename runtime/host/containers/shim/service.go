package main

import (
	"context"
	"net/url"
	"os"
	"path/filepath"
	"sync"
	"sync/atomic"

	taskapi "github.com/containerd/containerd/api/runtime/task/v3"
	tasktypes "github.com/containerd/containerd/api/types/task"
	"github.com/containerd/errdefs"
	"github.com/containerd/errdefs/pkg/errgrpc"
	"github.com/containerd/ttrpc"

	"warren.io/warren/runtime/host/volumes/leases"
)

// service is the task service for runc, but it writes the task's output itself, and reports the end of the task only when its last line is in the
// log.
type service struct {
	taskapi.TTRPCTaskService
	shared bool
	exit   func()

	mu         sync.Mutex
	containers map[string]*container
	closed     bool // a shared shim gets no more containers
}

// container is what the shim has of a container besides the state of containerd's service.
type container struct {
	id        string
	out       output
	link      *os.File      // see layout.SharedShimLink; nil unless the shim is shared
	created   chan struct{} // closed when Create has returned
	deleted   atomic.Bool   // it is forgotten at Shutdown, so that the answer to Delete gets out before the shim exits
	forgotten chan struct{}
}

// container returns nil for an unknown ID.
func (s *service) container(id string) *container {
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.containers[id]
}

// RegisterTTRPC registers this as the service that containerd calls.
func (s *service) RegisterTTRPC(server *ttrpc.Server) error {
	taskapi.RegisterTTRPCTaskService(server, s)
	return nil
}

// Create handles stdout and stderr if they are a log of ours. If they name a lease, the task ends when it expires.
func (s *service) Create(ctx context.Context, r *taskapi.CreateTaskRequest) (*taskapi.CreateTaskResponse, error) {
	c, err := s.add(r)
	if err != nil {
		return nil, err
	}
	defer close(c.created)
	lease := leaseOf(r.Stdout)
	answer, err := s.create(ctx, r, &c.out)
	if err != nil {
		s.forget(c)
		return nil, err
	}
	if s.shared {
		go s.forgetIfAbandoned(c)
	}
	if lease != "" {
		go func() { _ = leases.Enforce(lease, int(answer.Pid)) }() // the node sees by the task if that fails
	}
	return answer, nil
}

// leaseOf returns the file with a task's lease, or "".
func leaseOf(uri string) string {
	u, err := url.Parse(uri)
	if err != nil {
		return ""
	}
	return u.Query().Get("lease")
}

func (s *service) create(
	ctx context.Context, r *taskapi.CreateTaskRequest, out *output,
) (*taskapi.CreateTaskResponse, error) {
	if !isLog(r.Stdout) {
		return s.TTRPCTaskService.Create(ctx, r)
	}
	if r.Terminal {
		path := filepath.Join(r.Bundle, "terminal")
		cancel, err := out.terminal(r.Stdout, path)
		if err != nil {
			return nil, err
		}
		r.Stdout, r.Stderr = path, ""
		answer, err := s.TTRPCTaskService.Create(ctx, r)
		if err != nil {
			cancel()
		}
		_ = os.Remove(path) // not earlier: containerd opens it twice
		return answer, err
	}
	if err := out.prepare(r.Stdout); err != nil {
		return nil, err
	}
	r.Stdout, r.Stderr = "", ""
	answer, err := s.TTRPCTaskService.Create(ctx, r)
	out.started()
	return answer, err
}

// Pids returns the task's first process even after it has ended, until the task is deleted: when containerd starts, it takes a shim without processes
// for a leftover, and removes it with everything that it knows about how the task has ended.
func (s *service) Pids(ctx context.Context, r *taskapi.PidsRequest) (*taskapi.PidsResponse, error) {
	answer, err := s.TTRPCTaskService.Pids(ctx, r)
	if err != nil || len(answer.Processes) > 0 {
		return answer, err
	}
	if is, err := s.State(ctx, &taskapi.StateRequest{ID: r.ID}); err == nil && is.Status == tasktypes.Status_STOPPED {
		answer.Processes = append(answer.Processes, &tasktypes.ProcessInfo{Pid: is.Pid})
	}
	return answer, nil
}

func (s *service) Wait(ctx context.Context, r *taskapi.WaitRequest) (*taskapi.WaitResponse, error) {
	c := s.container(r.ID)
	answer, err := s.TTRPCTaskService.Wait(ctx, r)
	if err == nil && r.ExecID == "" && c != nil {
		c.out.drain()
	}
	return answer, err
}

func (s *service) Delete(ctx context.Context, r *taskapi.DeleteRequest) (*taskapi.DeleteResponse, error) {
	if r.ExecID != "" {
		return s.TTRPCTaskService.Delete(ctx, r)
	}
	notFound := errgrpc.ToGRPCf(errdefs.ErrNotFound, "container %s", r.ID)
	c := s.container(r.ID)
	if c == nil {
		return nil, notFound
	}
	select {
	case <-c.created: // an interrupted Create must not clean up while the next attempt starts
	case <-ctx.Done():
		return nil, ctx.Err()
	}
	if c.isAbandoned() {
		s.forget(c)
		return nil, notFound
	}
	answer, err := s.TTRPCTaskService.Delete(ctx, r)
	if err == nil {
		c.out.drain()
		c.deleted.Store(true)
	}
	return answer, err
}
