// Package examples tests the programs below it. Each is a module of its own, and uses Warren as any other program would.
package examples

import (
	"context"
	"io"
	"net/http"
	"net/http/httptest"
	"os"
	"os/exec"
	"path/filepath"
	"strconv"
	"strings"
	"sync/atomic"
	"syscall"
	"testing"
	"time"

	"github.com/go-logr/logr"

	"warren.io/warren/apis/meta"
	v1 "warren.io/warren/apis/v1"
	"warren.io/warren/runtime/server"
	"warren.io/warren/runtime/store"
	"warren.io/warren/runtime/store/memstore"
)

func check(t *testing.T, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}

// build builds a copy of an example against this checkout, without a network.
func build(t *testing.T, name string) string {
	t.Helper()
	top, err := filepath.Abs("../..")
	check(t, err)
	read := func(path string) string {
		data, err := os.ReadFile(path)
		check(t, err)
		return string(data)
	}
	// In a workspace the example has Warren's requirements without go mod tidy, which would download the dependencies of other
	// modules' tests. And Warren's packages come from the build cache, which they do not as a replaced module.
	_, version, _ := strings.Cut(read("../../go.mod"), "\ngo ")
	version, _, _ = strings.Cut(version, "\n")
	dir := t.TempDir()
	for file, text := range map[string]string{
		"main.go": read(name + "/main.go"),
		"go.mod":  strings.Replace(read(name+"/go.mod"), "../../..", top, 1),
		"go.work": "go " + version + "\nuse .\nuse " + strconv.Quote(top) + "\n",
	} {
		check(t, os.WriteFile(filepath.Join(dir, file), []byte(text), 0o600))
	}
	// A workspace reads the go.mod of every module in the graph, which building Warren does not fetch.
	check(t, exec.CommandContext(t.Context(), "go", "mod", "graph").Run())
	cmd := exec.CommandContext(t.Context(), "go", "build", "-o", name)
	cmd.Dir, cmd.Env = dir, append(os.Environ(), "GOPROXY=off", "GOWORK="+filepath.Join(dir, "go.work"))
	if out, err := cmd.CombinedOutput(); err != nil {
		t.Fatalf("go build: %v\n%s", err, out)
	}
	return filepath.Join(dir, name)
}

// serve serves a store on the socket in dir until stop is called.
func serve(t *testing.T, dir string, s store.Store) (stop func()) {
	t.Helper()
	l, err := server.ListenUnix(dir)
	check(t, err)
	api := server.New(server.Config{Store: s, Kinds: v1.Kinds, Log: logr.Discard()})
	go func() { _ = api.Serve(l) }()
	return func() { _ = api.Shutdown(context.Background()) }
}

// await waits until the Config has this content and an error with these words, or none.
func await(t *testing.T, s store.Store, content, problem string) *v1.Config {
	t.Helper()
	ctx, cancel := context.WithTimeout(t.Context(), time.Minute)
	defer cancel()
	all, rev, err := s.List(ctx)
	check(t, err)
	c := all[0].(*v1.Config)
	for commits := s.Watch(ctx, rev); ; {
		failure := c.Metadata.Annotations["example.com/error"]
		if c.Spec.Data["content"] == content && strings.Contains(failure, problem) && (failure == "") == (problem == "") {
			return c
		}
		b, ok := <-commits
		if !ok || b.Err != nil {
			t.Fatalf("want %q and error %q, have %+v", content, problem, c)
		}
		c = b.Changes[0].Object.(*v1.Config)
	}
}

func TestURLConfig(t *testing.T) {
	program := build(t, "urlconfig")
	var document atomic.Pointer[string] // nil: not found
	requests := make(chan struct{})
	web := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		select {
		case requests <- struct{}{}:
		default:
		}
		if text := document.Load(); text != nil {
			_, _ = io.WriteString(w, *text)
		} else {
			http.NotFound(w, r)
		}
	}))
	defer web.Close()

	dir, err := os.MkdirTemp("", "examples") // a socket's path has to be short
	check(t, err)
	defer func() { _ = os.RemoveAll(dir) }()
	s := store.Admit(memstore.New(), v1.Kinds, time.Now)
	stop := serve(t, dir, s)
	defer func() { stop() }()
	cmd := exec.CommandContext(t.Context(), program, "-server", "unix://"+filepath.Join(dir, server.SocketName), "-interval", "20ms")
	cmd.Stderr = t.Output()
	check(t, cmd.Start())

	document.Store(new("one"))
	config := meta.New[v1.Config]("motd")
	config.Metadata.Annotate("example.com/url", web.URL)
	_, err = s.Commit(t.Context(), store.CreateOp(config))
	check(t, err)
	first := await(t, s, "one", "")
	for range 3 {
		<-requests
	}
	if again := await(t, s, "one", ""); again.Metadata.Revision != first.Metadata.Revision {
		t.Error("an unchanged document was written again")
	}

	document.Store(nil)
	await(t, s, "one", "404")

	stop()
	document.Store(new("two"))
	stop = serve(t, dir, s)
	await(t, s, "two", "")

	check(t, cmd.Process.Signal(syscall.SIGTERM))
	check(t, cmd.Wait())
}
