package dockerapi

import (
	"context"
	"io"
	"net"
	"net/http"
	"path/filepath"
	"strings"
	"testing"

	"google.golang.org/grpc"

	"warren.io/warren/runtime/client"
)

// Docker's client learns why the manager cannot serve it.
func TestRefusalReachesTheClient(t *testing.T) {
	path := filepath.Join(t.TempDir(), "sock")
	l, err := net.Listen("unix", path)
	if err != nil {
		t.Fatal(err)
	}
	manager := grpc.NewServer()
	go manager.Serve(l)
	defer manager.Stop()
	s, err := client.Dial("unix://"+path, client.Options{})
	if err != nil {
		t.Fatal(err)
	}
	defer s.Close()
	web := &http.Client{Transport: &http.Transport{DialContext: func(context.Context, string, string) (net.Conn, error) {
		theirs, ours := net.Pipe()
		go forward(t.Context(), s, ours)
		return theirs, nil
	}}}
	answer, err := web.Get("http://docker/containers/json")
	if err != nil {
		t.Fatal(err)
	}
	defer answer.Body.Close()
	text, _ := io.ReadAll(answer.Body)
	if answer.StatusCode != http.StatusServiceUnavailable || !strings.HasPrefix(string(text), `{"message":"`) {
		t.Errorf("answer = %s %s", answer.Status, text)
	}
}

func TestListenReplacesADeadSocket(t *testing.T) {
	path := filepath.Join(t.TempDir(), "sockets", "a.sock")
	for range 2 {
		l, err := listen(path)
		if err != nil {
			t.Fatal(err)
		}
		l.(*net.UnixListener).SetUnlinkOnClose(false)
		l.Close()
	}
	if _, err := listen(strings.Replace(path, "a.sock", strings.Repeat("a", 110), 1)); err == nil || !strings.Contains(err.Error(), "too long") {
		t.Errorf("a long path: %v", err)
	}
}
