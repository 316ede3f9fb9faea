// Package gittest serves a git repository for tests.
package gittest

import (
	"encoding/pem"
	"errors"
	"fmt"
	"math/rand/v2"
	"net"
	"net/http"
	"net/http/cgi"
	"net/http/httptest"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"sync/atomic"
	"testing"
)

// Server runs git http-backend for a repository. The login is anna with the password secret.
type Server struct {
	t    *testing.T
	Work string // the work tree
	URL  string
	Sent atomic.Int64 // bytes
	// Before, if set, is called before each answer.
	Before func()
	// Backend is git http-backend without a login, for servers of a test's own. The repository is at /work/.git.
	Backend http.Handler
	handler http.Handler
}

// Serve starts a server until the end of the test. If l is nil, it listens on loopback.
func Serve(t *testing.T, l net.Listener) *Server {
	t.Helper()
	backend, err := exec.Command("git", "--exec-path").Output()
	if err != nil {
		t.Skip("there is no git here, whose server this test is about")
	}
	top := t.TempDir()
	s := &Server{t: t, Work: filepath.Join(top, "work")}
	s.Git(top, "init", "-q", "-b", "main", s.Work)
	h := &cgi.Handler{Path: filepath.Join(strings.TrimSpace(string(backend)), "git-http-backend"), Env: []string{"GIT_PROJECT_ROOT=" + top, "GIT_HTTP_EXPORT_ALL=1"}}
	s.Backend = h
	s.handler = http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		if name, password, _ := r.BasicAuth(); name+password != "anna"+"secret" {
			w.Header().Set("WWW-Authenticate", "Basic")
			w.WriteHeader(http.StatusUnauthorized)
			return
		}
		if s.Before != nil {
			s.Before()
		}
		h.ServeHTTP(counted{w, &s.Sent}, r)
	})
	web := httptest.NewUnstartedServer(s.handler)
	if l != nil {
		_ = web.Listener.Close()
		web.Listener = l
	}
	web.Start()
	t.Cleanup(web.Close)
	s.URL = web.URL + "/work/.git"
	return s
}

// ServeTLS also serves the repository by HTTPS. It returns the certificate of the unknown authority.
func (s *Server) ServeTLS(t *testing.T) (url string, authority []byte) {
	t.Helper()
	web := httptest.NewTLSServer(s.handler)
	t.Cleanup(web.Close)
	return web.URL + "/work/.git", pem.EncodeToMemory(&pem.Block{Type: "CERTIFICATE", Bytes: web.Certificate().Raw})
}

// ServeLink serves a handler by HTTPS on a link of its own. It returns the address of the repository there, and the authority.
func ServeLink(t *testing.T, h http.Handler) (l *Link, url string, authority []byte) {
	t.Helper()
	web := httptest.NewUnstartedServer(h)
	_ = web.Listener.Close()
	l = NewLink(t)
	web.Listener, web.EnableHTTP2 = l, true
	web.StartTLS()
	t.Cleanup(web.Close)
	return l, web.URL + "/work/.git", pem.EncodeToMemory(&pem.Block{Type: "CERTIFICATE", Bytes: web.Certificate().Raw})
}

// Noise returns bytes that cannot be compressed. They depend on the seed only.
func Noise(seed byte, size int) string {
	data := make([]byte, size)
	_, _ = rand.NewChaCha8([32]byte{seed}).Read(data) // cannot fail
	return string(data)
}

// AddPullRequests adds references as a forge keeps them for pull requests, to the last commit.
func (s *Server) AddPullRequests(count int) {
	s.t.Helper()
	var text strings.Builder
	head := s.Git(s.Work, "rev-parse", "HEAD")
	for i := range count {
		fmt.Fprintf(&text, "%s refs/pull/%d/head\n", head, i)
	}
	if err := os.WriteFile(filepath.Join(s.Work, ".git", "packed-refs"), []byte(text.String()), 0o600); err != nil {
		s.t.Fatal(err)
	}
}

type counted struct {
	http.ResponseWriter
	sent *atomic.Int64
}

func (c counted) Write(b []byte) (int, error) {
	c.sent.Add(int64(len(b)))
	return c.ResponseWriter.Write(b)
}

// Git runs git in a directory and returns its output.
func (s *Server) Git(dir string, args ...string) string {
	s.t.Helper()
	cmd := exec.Command("git", args...)
	cmd.Dir = dir
	cmd.Env = append(os.Environ(), "GIT_AUTHOR_NAME=Anna", "GIT_AUTHOR_EMAIL=anna@example.org", "GIT_COMMITTER_NAME=Anna", "GIT_COMMITTER_EMAIL=anna@example.org",
		"GIT_CONFIG_GLOBAL=/dev/null")
	out, err := cmd.CombinedOutput()
	if err != nil {
		s.t.Fatalf("git %q: %v %s", args, err, out)
	}
	return strings.TrimSpace(string(out))
}

// Commit writes files, commits them and returns the hash.
func (s *Server) Commit(files map[string]string) string {
	s.t.Helper()
	for name, text := range files {
		at := filepath.Join(s.Work, name)
		if err := errors.Join(os.MkdirAll(filepath.Dir(at), 0o755), os.WriteFile(at, []byte(text), 0o600)); err != nil {
			s.t.Fatal(err)
		}
	}
	s.Git(s.Work, "add", "-A")
	s.Git(s.Work, "commit", "-q", "--allow-empty", "-m", "change\n\nwith a body")
	return s.Git(s.Work, "rev-parse", "HEAD")
}
