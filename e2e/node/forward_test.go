//go:build e2e

package node

import (
	"fmt"
	"io"
	"net"
	"net/http"
	"strings"
	"sync"
	"syscall"
	"testing"
	"time"

	"warren.io/warren/e2e/harness"
)

func TestPortForward(t *testing.T) {
	w := startNode(t)
	w.Apply(service("web", image+"replicas: 2"), "--wait")
	cmd := w.Program(w.Binary("warrenctl"), "port-forward", "service/web", "0:8080", "0:81")
	var errs strings.Builder
	cmd.Stderr = &errs
	s := harness.Begin(w.T, cmd)
	local := func() string {
		at, _, _ := strings.Cut(s.AwaitLine(" -> "), " -> ")
		return at
	}
	open, closed := local(), local()
	answer := func() {
		a := w.Visit("http://" + open + "/healthz")
		if a.Err != nil || a.Body != "ok\n" && a.Body != "ok" {
			t.Errorf("%+v %v", a, a.Err)
		}
	}
	answer()
	routines := goroutines(w)
	begin := time.Now()
	var all sync.WaitGroup
	for range 200 {
		all.Go(answer)
	}
	all.Wait()
	t.Logf("200 connections at once took %v", time.Since(begin))

	// A half-closed connection: the request is complete, the answer still arrives.
	c, err := w.Dial(t.Context(), "tcp", open)
	if err != nil {
		t.Fatal(err)
	}
	fmt.Fprint(c, "GET /slow?d=300ms HTTP/1.0\r\n\r\n")
	_ = c.(*net.TCPConn).CloseWrite()
	if text, err := io.ReadAll(c); err != nil || !strings.HasPrefix(string(text), "HTTP/1.0 200") {
		t.Errorf("half-closed: %q %v", text, err)
	}
	_ = c.Close()
	if err := w.Visit("http://" + closed + "/").Err; err == nil {
		t.Error("a port where nobody listens answers")
	}

	// The task is replaced: the next connection goes to another.
	w.Ctl("scale", "service/web=1")
	w.AwaitTask("web", "one is left", ready)
	w.Await("an answer of the task that is left", func() bool {
		a := w.Visit("http://" + open + "/healthz")
		return a.Err == nil && a.Code == http.StatusOK
	})
	w.Await("connections are gone", func() bool { return goroutines(w) <= routines+5 })
	_ = cmd.Process.Signal(syscall.SIGINT)
	if code := s.Wait().Code; code != 130 {
		t.Errorf("exit code %d", code)
	}
	contains(t, "stderr", errs.String(), "port 81: connection refused: nothing is listening on 10.")
}
