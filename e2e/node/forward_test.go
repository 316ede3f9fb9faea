//go:build e2e

package node

import (
	"context"
	"fmt"
	"io"
	"net"
	"net/http"
	"strings"
	"sync"
	"syscall"
	"testing"
	"time"

	"warren.io/warren/e2e/artifacts"
	"warren.io/warren/e2e/harness"
)

func TestPortForward(t *testing.T) {
	w := startNode(t)
	w.Apply(service("web", image+"replicas: 2"), "--wait")
	cmd := w.Command(context.Background(), artifacts.Warrenctl, "port-forward", "service/web", "0:8080", "0:81")
	out, err := cmd.StdoutPipe()
	if err != nil {
		t.Fatal(err)
	}
	var errs strings.Builder
	cmd.Stderr = &errs
	s := w.session(cmd, out)
	local := func() string {
		select {
		case line := <-s.lines:
			at, rest, _ := strings.Cut(line, " -> ")
			t.Log(rest)
			return at
		case <-time.After(harness.Timeout):
			t.Fatal("port-forward says nothing")
			return ""
		}
	}
	open, closed := local(), local()
	answer := func() {
		a, err := get(w.hostHTTP, "http://"+open+"/healthz")
		if err != nil || a.body != "ok\n" && a.body != "ok" {
			t.Errorf("%+v %v", a, err)
		}
	}
	answer()
	routines := w.goroutines()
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
	if _, err := get(w.hostHTTP, "http://"+closed+"/"); err == nil {
		t.Error("a port where nobody listens answers")
	}

	// The task is replaced: the next connection goes to another.
	w.Ctl("scale", "service/web=1")
	w.awaitTask("web", "one is left", ready)
	w.Await("an answer of the task that is left", func() bool {
		a, err := get(w.hostHTTP, "http://"+open+"/healthz")
		return err == nil && a.code == http.StatusOK
	})
	w.Await("connections are gone", func() bool { return w.goroutines() <= routines+5 })
	_ = cmd.Process.Signal(syscall.SIGINT)
	if code := s.code(); code != 130 {
		t.Errorf("exit code %d", code)
	}
	contains(t, "stderr", errs.String(), "port 81: connection refused: nothing is listening on 10.")
}
