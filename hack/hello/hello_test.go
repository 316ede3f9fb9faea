package main

import (
	"bytes"
	"encoding/json"
	"io"
	"net/http"
	"net/http/httptest"
	"os"
	"path/filepath"
	"strings"
	"syscall"
	"testing"
)

func get(t *testing.T, url string) (int, string) {
	t.Helper()
	answer, err := http.Get(url)
	if err != nil {
		t.Fatal(err)
	}
	defer answer.Body.Close()
	body, err := io.ReadAll(answer.Body)
	if err != nil {
		t.Fatal(err)
	}
	return answer.StatusCode, string(body)
}

func TestPage(t *testing.T) {
	t.Setenv("WARREN_SERVICE", "web")
	t.Setenv("WARREN_TASK", "web-1-1")
	t.Setenv("WARREN_NODE", "n1")
	server := httptest.NewServer(newPage().handler())
	defer server.Close()

	for _, c := range []struct {
		path   string
		status int
		want   string
	}{
		{"/", 200, "Hello from web, task web-1-1 on node n1.\nThis is answer 1 "},
		{"/?format=json", 200, `"task":"web-1-1"`},
		{"/env", 200, "WARREN_NODE=n1\n"},
		{"/healthz", 200, "ok\n"},
		{"/slow?d=1ms", 200, "answered after 1ms"},
		{"/slow", 400, "such as /slow?d=2s"},
		{"/other", 404, "not found"},
	} {
		status, body := get(t, server.URL+c.path)
		if status != c.status || !strings.Contains(body, c.want) {
			t.Errorf("%s: %d %q, want %d with %q", c.path, status, body, c.status, c.want)
		}
	}
	_, body := get(t, server.URL+"/?format=json")
	var a about
	if err := json.Unmarshal([]byte(body), &a); err != nil || a.Count != 3 || a.Service != "web" {
		t.Errorf("third answer: %+v, %v", a, err)
	}
}

func TestSize(t *testing.T) {
	for text, want := range map[string]size{"17": 17, "2Ki": 2048, "64Mi": 64 << 20, "1Gi": 1 << 30} {
		var s size
		if err := s.Set(text); err != nil || s != want {
			t.Errorf("%s: %d, %v, want %d", text, s, err, want)
		}
	}
	var s size
	if s.Set("64Mo") == nil {
		t.Error("64Mo was taken for a size")
	}
}

func TestLineWidth(t *testing.T) {
	for _, width := range []int{0, 3, 9, 10, 100} {
		var b bytes.Buffer
		lines{width: width}.line(&b, 12)
		if got := b.Len(); got != max(width, len("line 12\n")) && width >= 10 || !strings.HasPrefix(b.String(), "line 12") {
			t.Errorf("width %d: %d bytes: %q", width, got, b.String())
		}
	}
}

// SIGHUP makes it read the followed file again and does not end it.
func TestFollowed(t *testing.T) {
	signals := make(chan os.Signal, 2)
	signals <- syscall.SIGHUP
	signals <- syscall.SIGTERM
	if s := <-printOnHUP(signals, filepath.Join(t.TempDir(), "none")); s != syscall.SIGTERM {
		t.Errorf("passed on %v", s)
	}
	if s := printOnHUP(signals, ""); s != (<-chan os.Signal)(signals) {
		t.Error("without a file there is nothing to follow")
	}
}

func TestRowsHaveKeysAndOneWriter(t *testing.T) {
	t.Setenv("WARREN_TASK", "db-1-1")
	file, p := filepath.Join(t.TempDir(), "rows"), newPage()
	var err error
	if p.rows, err = openRows(file); err != nil {
		t.Fatal(err)
	}
	for _, path := range []string{"/rows?key=7", "/rows", "/rows?key=a%0Ab"} {
		w := httptest.NewRecorder()
		p.handler().ServeHTTP(w, httptest.NewRequest(http.MethodPost, path, nil))
		if w.Code != http.StatusOK || w.Header().Get("Task") != "db-1-1" {
			t.Errorf("POST %s: %d %v", path, w.Code, w.Header())
		}
	}
	if _, err := openRows(file); err == nil {
		t.Error("a second writer opened the file")
	}
	w := httptest.NewRecorder()
	p.handler().ServeHTTP(w, httptest.NewRequest(http.MethodGet, "/rows/keys", nil))
	if got, want := w.Body.String(), `{"keys":["7","a%0Ab"],"refused":"db-1-1","task":"db-1-1"}`+"\n"; got != want {
		t.Errorf("got %s, want %s", got, want)
	}
}
