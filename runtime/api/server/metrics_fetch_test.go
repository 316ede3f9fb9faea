package server

import (
	"context"
	"errors"
	"net"
	"net/http"
	"net/http/httptest"
	"testing"

	"warren.io/warren/apis/rpc"
)

func TestTasksLeaveHalfOfTheMemoryToNodes(t *testing.T) {
	metrics := http.HandlerFunc(func(w http.ResponseWriter, _ *http.Request) { _, _ = w.Write([]byte("up 1\n")) })
	task := httptest.NewServer(metrics)
	defer task.Close()
	dial := func(ctx context.Context, _ string, _ int) (net.Conn, error) {
		return new(net.Dialer).DialContext(ctx, "tcp", task.Listener.Addr().String())
	}
	for _, c := range []struct {
		held           int64
		ofTask, ofNode error
	}{{0, nil, nil}, {maxPageMemory / 2, errScrapesBusy, nil}, {maxPageMemory, errScrapesBusy, errScrapesBusy}} {
		var m pageMemory
		m.used.Store(c.held)
		page := m.NewPage()
		ofTask := page.FromTask(t.Context(), dial, &rpc.ScrapeRequest{Task: "web", Port: 80, Path: "/metrics"})
		page.Release()
		page = m.NewPage()
		ofNode := page.FromHandler(t.Context(), metrics)
		page.Release()
		if !errors.Is(ofTask, c.ofTask) || !errors.Is(ofNode, c.ofNode) || m.used.Load() != c.held {
			t.Errorf("with %d bytes held: a task gets %v, a node %v, and %d stay held", c.held, ofTask, ofNode, m.used.Load())
		}
	}
}
