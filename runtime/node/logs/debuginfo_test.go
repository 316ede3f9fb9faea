package logs

import (
	"context"
	"errors"
	"fmt"
	"io"
	"log/slog"
	"net/http"
	"net/http/httptest"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"warren.io/warren/apis/rpc"
	"warren.io/warren/runtime/node/metrics"
)

func TestLogBuffer(t *testing.T) {
	l := &LogBuffer{}
	log := slog.New(slog.NewTextHandler(l, nil))
	for i := range 2500 {
		log.Info("something", "n", i)
	}
	text := string(l.Bytes())
	if n := strings.Count(text, "\n"); n != maxBufferLines || strings.Contains(text, "n=1499\n") || !strings.Contains(text, "n=1500\n") || !strings.HasSuffix(text, "n=2499\n") {
		t.Errorf("%d lines, from %.80q", n, text)
	}
	long := strings.Repeat("x", 1<<17)
	for range 2500 {
		fmt.Fprintln(l, long)
	}
	if n := len(l.Bytes()); n > maxBufferBytes || n < maxBufferBytes/2 {
		t.Errorf("%d bytes of long lines", n)
	}
}

// A node that is only just starting tells what it can.
func TestReportsOfAStartingNode(t *testing.T) {
	n := &DebugReporter{DataDir: t.TempDir(), RunDir: "/nonexistent", Log: &LogBuffer{}, Metrics: metrics.New().Handler(),
		Host: func() (DebugHost, error) { return nil, errors.New("containers are not up yet") }}
	if err := os.WriteFile(filepath.Join(n.DataDir, "big"), make([]byte, 12345), 0o600); err != nil {
		t.Fatal(err)
	}
	_, _ = io.WriteString(n.Log, "a line of the log\n")
	got := map[string]rpc.Report{}
	if err := n.Report(t.Context(), func(r rpc.Report) error { got[r.Name] = r; return nil }); err != nil {
		t.Fatal(err)
	}
	for name, want := range map[string]string{
		"log.txt": "a line of the log\n", "goroutines.txt": "TestReportsOfAStartingNode", "metrics.txt": "\nwarren_store_commit_bytes_total 0\n",
		"memory.txt": "VmRSS:", "disk.txt": "big: 12345 bytes in 1 files\n", "process.txt": "up ",
	} {
		if r := got[name]; !strings.Contains(string(r.Data), want) || r.Err != "" {
			t.Errorf("%s lacks %q: %q %.300s", name, want, r.Err, r.Data)
		}
	}
	if r := got["tasks.txt"]; !strings.Contains(r.Err, "containers are not up yet") {
		t.Errorf("tasks: %+v", r)
	}
	gone := errors.New("nobody listens")
	if err := n.Report(context.Background(), func(rpc.Report) error { return gone }); !errors.Is(err, gone) {
		t.Errorf("got %v", err)
	}
}

func TestPprof(t *testing.T) {
	for path, want := range map[string]string{"/debug/pprof/": "goroutine", "/debug/pprof/goroutine?debug=1": "TestPprof", "/debug/pprof/cmdline": os.Args[0]} {
		w := httptest.NewRecorder()
		Pprof().ServeHTTP(w, httptest.NewRequest(http.MethodGet, path, nil))
		if w.Code != http.StatusOK || !strings.Contains(w.Body.String(), want) {
			t.Errorf("%s: %d %.300s", path, w.Code, w.Body)
		}
	}
}

func TestTokenIsNotReported(t *testing.T) {
	for _, args := range [][]string{{"warren", "join", "h:1", "--token", "s3cr3t"}, {"warren", "join", "--token=s3cr3t", "h:1"}, {"warren", "join", "-token", "s3cr3t"}} {
		if got := strings.Join(redactToken(args), " "); strings.Contains(got, "s3cr3t") || !strings.Contains(got, "token") {
			t.Errorf("%s", got)
		}
	}
}
