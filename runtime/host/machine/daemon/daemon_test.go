package daemon_test

import (
	"context"
	"encoding/json"
	"errors"
	"os"
	"os/signal"
	"path/filepath"
	"runtime"
	"strings"
	"syscall"
	"testing"
	"time"

	"warren.io/warren/runtime/host/machine/daemon"
)

// TestMain also runs as the daemon, which is this test program.
func TestMain(m *testing.M) {
	if len(os.Args) > 1 && !strings.HasPrefix(os.Args[1], "-") {
		os.Exit(be(os.Args[1:]))
	}
	os.Exit(m.Run())
}

func be(args []string) int {
	self, err := daemon.Attach()
	if err != nil || args[0] == "broken" {
		os.Stderr.WriteString("cannot be")
		return 1
	}
	if args[0] == "files" {
		_ = self.Files()
		for range 10 { // closes files that are no longer referenced
			runtime.GC()
			runtime.Gosched()
		}
	}
	end := make(chan os.Signal, 1)
	signal.Notify(end, syscall.SIGTERM)
	if err := self.Ready(); err != nil {
		return 1
	}
	<-end
	return 0
}

func program(t *testing.T, name string) daemon.Program {
	p := daemon.Program{Name: name, RunDir: t.TempDir(), Version: "1"}
	t.Cleanup(func() {
		if err := daemon.StopAll(context.Background(), p.RunDir); err != nil {
			t.Error(err)
		}
	})
	return p
}

func ensure(t *testing.T, p daemon.Program, want bool) {
	t.Helper()
	if started, err := p.Ensure(t.Context()); err != nil || started != want {
		t.Fatalf("ensure %+v: started %t, %v; want %t", p, started, err, want)
	}
}

func TestEnsure(t *testing.T) {
	p := program(t, "one")
	ensure(t, p, true)
	ensure(t, p, false)
	newer := p
	newer.Version = "2"
	ensure(t, newer, true)
	p.Version = ""
	ensure(t, p, false)
	if err := daemon.Stop(t.Context(), p.RunDir, p.Name); err != nil || daemon.Running(p.RunDir, p.Name) {
		t.Fatal("it lives after Stop", err)
	}
	if err := daemon.Stop(t.Context(), p.RunDir, "other"); err != nil {
		t.Fatal("stop one that never was:", err)
	}
}

func TestWait(t *testing.T) {
	p := program(t, "one")
	ensure(t, p, true)
	short, cancel := context.WithTimeout(t.Context(), 20*time.Millisecond)
	defer cancel()
	if err := daemon.Wait(short, p.RunDir, p.Name); !errors.Is(err, context.DeadlineExceeded) {
		t.Fatal("wait for one that lives:", err)
	}
	ended := make(chan error, 1)
	go func() { ended <- daemon.Wait(t.Context(), p.RunDir, p.Name) }()
	if err := daemon.Stop(t.Context(), p.RunDir, p.Name); err != nil {
		t.Fatal(err)
	}
	if err := <-ended; err != nil {
		t.Fatal(err)
	}
	if err := daemon.Wait(t.Context(), p.RunDir, p.Name); err != nil {
		t.Fatal("wait for one that is gone:", err)
	}
}

// TestRunDirectoryRemoved: a daemon whose run directory was removed makes way for its successor.
func TestRunDirectoryRemoved(t *testing.T) {
	p := program(t, "one")
	remove := func() *os.Process {
		t.Helper()
		data, err := os.ReadFile(filepath.Join(p.RunDir, "companions", p.Name))
		var r struct{ PID int }
		if err = errors.Join(err, json.Unmarshal(data, &r), os.RemoveAll(filepath.Join(p.RunDir, "companions"))); err != nil {
			t.Fatal(err)
		}
		old, err := os.FindProcess(r.PID) // keeps the process ID from being reused
		if err != nil {
			t.Fatal(err)
		}
		return old
	}
	// A killed process exists for a moment after its files are closed.
	ended := func(p *os.Process) bool {
		for end := time.Now().Add(20 * time.Second); p.Signal(syscall.Signal(0)) == nil; time.Sleep(time.Millisecond) {
			if time.Now().After(end) {
				return false
			}
		}
		return true
	}
	ensure(t, p, true)
	old := remove()
	ensure(t, p, true)
	if !ended(old) {
		t.Error("the old one runs beside the new one")
	}
	old = remove()
	if err := daemon.StopAll(t.Context(), p.RunDir); err != nil {
		t.Fatal(err)
	}
	if !ended(old) {
		t.Error("it runs after all were stopped")
	}
}

func TestBroken(t *testing.T) {
	p := program(t, "broken")
	if _, err := p.Ensure(t.Context()); err == nil || !strings.Contains(err.Error(), "cannot be") {
		t.Fatal("a program that ends at once:", err)
	}
	if _, err := os.Stat(filepath.Join(p.RunDir, "companions", "broken")); err != nil {
		t.Fatal(err)
	}
}

// TestFilesStayOpen: the files that a daemon inherited are available to the next warren while it runs.
func TestFilesStayOpen(t *testing.T) {
	p := program(t, "files")
	in, out, err := os.Pipe()
	if err != nil {
		t.Fatal(err)
	}
	defer in.Close()
	defer out.Close()
	p.Files = []int{int(in.Fd())}
	ensure(t, p, true)
	got, err := daemon.Files(p.RunDir, p.Name, 1)
	if err != nil {
		t.Fatal(err)
	}
	again := os.NewFile(uintptr(got[0]), "again")
	defer again.Close()
	had, _ := in.Stat()
	if has, err := again.Stat(); err != nil || !os.SameFile(had, has) {
		t.Errorf("it has another file: %v", err)
	}
}
