package shares

import (
	"errors"
	"io"
	"os"
	"path/filepath"
	"runtime"
	"strings"
	"testing"
	"time"

	"github.com/go-logr/logr/funcr"
	"golang.org/x/sys/unix"
)

func TestChildReturnsResultsOfCalls(t *testing.T) {
	missing := filepath.Join(t.TempDir(), "missing")
	for _, executable := range []string{defaultChild.executable, missing} {
		c := &child{executable: executable}
		if err := errors.Join(c.call(request{Op: opStatfs, Dir: "/"}), c.call(request{Op: opSyncfs, file: pipeEnd(t)})); err != nil {
			t.Errorf("%s: %v", executable, err)
		}
		if err := c.call(request{Op: opStatfs, Dir: missing}); !errors.Is(err, unix.ENOENT) {
			t.Errorf("%s: statfs of a missing directory: %v", executable, err)
		}
	}
}

// pipeEnd returns a file whose file system has nothing to sync.
func pipeEnd(t *testing.T) *os.File {
	t.Helper()
	r, w, err := os.Pipe()
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { _ = errors.Join(r.Close(), w.Close()) })
	return r
}

// heldPipe returns the reading end of a pipe whose other end only a child has open.
func heldPipe(t *testing.T, c *child) (r *os.File, release func()) {
	t.Helper()
	r, w, err := os.Pipe()
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { r.Close() })
	release = c.hold(w)
	if err := errors.Join(w.Close(), c.call(request{Op: opStatfs, Dir: "/"})); err != nil {
		t.Fatal(err)
	}
	if err := readWithin(r, 10*time.Millisecond); !errors.Is(err, os.ErrDeadlineExceeded) {
		t.Fatalf("the child does not hold the file: %v", err)
	}
	return r, release
}

func readWithin(r *os.File, limit time.Duration) error {
	if err := r.SetReadDeadline(time.Now().Add(limit)); err != nil {
		return err
	}
	_, err := r.Read(make([]byte, 1))
	return err
}

func TestChildClosesFileLast(t *testing.T) {
	r, release := heldPipe(t, &child{executable: defaultChild.executable})
	release()
	if err := readWithin(r, time.Minute); !errors.Is(err, io.EOF) {
		t.Errorf("the released file is still open: %v", err)
	}
}

func TestChildIsReplaced(t *testing.T) {
	c := &child{executable: defaultChild.executable, linger: time.Hour, restart: time.Hour}
	r, release := heldPipe(t, c)
	defer release()
	if err := unix.Shutdown(int(c.control.Fd()), unix.SHUT_WR); err != nil {
		t.Fatal(err)
	}
	if err := readWithin(r, time.Minute); !errors.Is(err, io.EOF) {
		t.Fatalf("the child outlives its control socket: %v", err)
	}
	_, release = heldPipe(t, c)
	release()
}

func TestSuccessorTakesOverHeldFile(t *testing.T) {
	logged := make(chan string, 1)
	c := &child{executable: defaultChild.executable, log: funcr.New(func(_, line string) { logged <- line }, funcr.Options{})}
	r, w, err := os.Pipe()
	if err != nil {
		t.Fatal(err)
	}
	defer r.Close()
	release := c.hold(w)
	pid := func() int {
		c.mu.Lock()
		defer c.mu.Unlock()
		return c.pid
	}
	first := pid()
	if err := unix.Kill(first, unix.SIGKILL); err != nil {
		t.Fatal(err)
	}
	if line := <-logged; !strings.Contains(line, "has died") {
		t.Errorf("logged %s, want the death of the child", line)
	}
	for deadline := time.Now().Add(time.Minute); pid() == first; runtime.Gosched() {
		if time.Now().After(deadline) {
			t.Fatal("the child has no successor")
		}
	}
	w.Close()
	if err := readWithin(r, 10*time.Millisecond); !errors.Is(err, os.ErrDeadlineExceeded) {
		t.Fatalf("the successor does not hold the file: %v", err)
	}
	release()
	if err := readWithin(r, time.Minute); !errors.Is(err, io.EOF) {
		t.Errorf("the released file is still open: %v", err)
	}
}

func TestFailureToStartIsLoggedOnce(t *testing.T) {
	var logged []string
	log := funcr.New(func(_, line string) { logged = append(logged, line) }, funcr.Options{})
	c := &child{executable: filepath.Join(t.TempDir(), "missing"), log: log}
	for range 2 {
		if err := c.call(request{Op: opStatfs, Dir: "/"}); err != nil {
			t.Fatal(err)
		}
	}
	if len(logged) != 1 || !strings.Contains(logged[0], "cannot start "+childName) {
		t.Errorf("logged %q, want one failure to start", logged)
	}
}
