package client_test

import (
	"context"
	"errors"
	"net"
	"path/filepath"
	"runtime"
	"strings"
	"sync/atomic"
	"testing"

	"google.golang.org/grpc"

	"warren.io/warren/apis/meta"
	"warren.io/warren/apis/rpc"
	v1 "warren.io/warren/apis/v1"
	"warren.io/warren/runtime/api/server"
	"warren.io/warren/runtime/client"
	"warren.io/warren/runtime/store"
)

// stub is a node that counts the calls which reach it. It is too old unless it has the service SignOn.
type stub struct {
	rpc.UnimplementedWarrenServer
	calls atomic.Int32
}

func (s *stub) Commit(context.Context, *rpc.CommitRequest) (*rpc.CommitResponse, error) {
	s.calls.Add(1)
	return &rpc.CommitResponse{}, nil
}

func (s *stub) List(*rpc.ListRequest, grpc.ServerStreamingServer[rpc.ListResponse]) error {
	s.calls.Add(1)
	return nil
}

func (*stub) Stop(context.Context, *rpc.StopRequest) (*rpc.StopResponse, error) {
	return &rpc.StopResponse{}, nil
}

func (s *stub) serve(t *testing.T, socket string, isRecent bool) (stop func()) {
	l, err := net.Listen("unix", socket)
	if err != nil {
		t.Fatal(err)
	}
	g := grpc.NewServer()
	rpc.RegisterWarrenServer(g, s)
	if isRecent {
		rpc.RegisterSignOnServer(g, rpc.UnimplementedSignOnServer{})
	}
	go func() { _ = g.Serve(l) }()
	t.Cleanup(g.Stop)
	return g.Stop
}

func TestOldNodeGetsNoCall(t *testing.T) {
	old, socket := &stub{}, filepath.Join(t.TempDir(), "s")
	old.serve(t, socket, false)
	s := dial(t, "unix://"+socket, client.Options{})
	_, commitErr := s.Commit(t.Context(), store.CreateOp(meta.New[v1.Service]("web")))
	_, _, listErr := s.List(t.Context())
	for _, err := range []error{commitErr, listErr} {
		if !errors.Is(err, client.ErrTooOld) || errors.Is(err, store.ErrUnknown) || old.calls.Load() > 0 {
			t.Fatalf("after %d calls: %v", old.calls.Load(), err)
		}
		if text := err.Error(); !strings.Contains(text, "release by release") || !strings.Contains(text, "stop all nodes") {
			t.Errorf("the refusal does not name both ways: %s", text)
		}
	}
	if err := s.Stop(t.Context(), false); err != nil {
		t.Errorf("Stop: %v", err)
	}
	if _, _, err := dial(t, s.Target(), client.Options{AnyRelease: true}).List(t.Context()); err != nil {
		t.Errorf("with AnyRelease: %v", err)
	}
}

func TestEachConnectionIsChecked(t *testing.T) {
	old, socket := &stub{}, filepath.Join(t.TempDir(), "s")
	stop := new(stub).serve(t, socket, true)
	s := dial(t, "unix://"+socket, client.Options{})
	if _, err := s.Commit(t.Context()); err != nil {
		t.Fatalf("at the last release: %v", err)
	}
	stop()
	// No program is replaced faster than a client notices the end of its connection.
	for s.CheckRelease(t.Context()) == nil {
		runtime.Gosched()
	}
	old.serve(t, socket, false)
	_, err := s.Commit(t.Context())
	for errors.Is(err, client.ErrUnavailable) && t.Context().Err() == nil {
		_, err = s.Commit(t.Context())
	}
	if !errors.Is(err, client.ErrTooOld) || old.calls.Load() > 0 {
		t.Errorf("after %d calls: %v", old.calls.Load(), err)
	}
}

func TestOldManagerIsPassedOver(t *testing.T) {
	old, socket := &stub{}, filepath.Join(t.TempDir(), "s")
	old.serve(t, socket, false)
	targets := []string{"unix://" + socket, onUnix(t, server.Config{}).Target()}
	_, commitErr := anyOf(t, targets...).Commit(t.Context(), store.CreateOp(meta.New[v1.Service]("web")))
	all, _, listErr := anyOf(t, targets...).List(t.Context())
	if err := errors.Join(commitErr, listErr); err != nil || len(all) != 1 || old.calls.Load() > 0 {
		t.Errorf("%d objects, and %d calls at the old manager: %v", len(all), old.calls.Load(), err)
	}
}

func TestReleaseIsKnownWithoutStore(t *testing.T) {
	if err := onUnix(t, server.Config{Store: store.NewDeferred("it is starting")}).CheckRelease(t.Context()); err != nil {
		t.Error(err)
	}
}
