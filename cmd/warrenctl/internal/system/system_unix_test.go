//go:build !windows

package system

import (
	"errors"
	"os"
	"path/filepath"
	"testing"
	"time"

	"golang.org/x/sys/unix"
)

func TestLock(t *testing.T) {
	dir := t.TempDir()
	first, err := Lock(dir)
	if err != nil {
		t.Fatal(err)
	}
	locked := make(chan error, 1)
	go func() {
		second, err := Lock(dir)
		if err == nil {
			err = second.Close()
		}
		locked <- err
	}()
	select {
	case err := <-locked:
		t.Fatalf("locked twice: %v", err)
	case <-time.After(50 * time.Millisecond):
	}
	if err := first.Close(); err != nil {
		t.Fatal(err)
	}
	if err := <-locked; err != nil {
		t.Error(err)
	}
	if _, err := Lock(filepath.Join(dir, "none")); err == nil {
		t.Error("a missing directory was locked")
	}
}

func TestTryLockWithoutStableInodeNumbers(t *testing.T) {
	path := filepath.Join(t.TempDir(), "lock")
	never := func(_, _ os.FileInfo) bool { return false }
	unlock, err := tryLock(path, 1, never)
	if err != nil {
		t.Fatal(err)
	}
	defer unlock()
	if _, err := tryLock(path, 1, never); !errors.Is(err, ErrLocked) {
		t.Errorf("second lock: %v, want a refusal", err)
	}
}

func TestEdit(t *testing.T) {
	file := filepath.Join(t.TempDir(), "a file")
	if err := os.WriteFile(file, []byte("one"), 0o600); err != nil {
		t.Fatal(err)
	}
	if out, err := Edit("sed -i s/one/two/", file).CombinedOutput(); err != nil {
		t.Fatalf("%v: %s", err, out)
	}
	if data, err := os.ReadFile(file); err != nil || string(data) != "two" {
		t.Errorf("the file has %q: %v", data, err)
	}
}

func TestSignals(t *testing.T) {
	if !IsResize(unix.SIGWINCH) || IsResize(unix.SIGTERM) {
		t.Error("SIGWINCH is the signal for a resized terminal, and no other")
	}
	for s, name := range Signals {
		if !IsResize(s) && unix.SignalName(s.(unix.Signal)) != name {
			t.Errorf("%v is called %s", s, name)
		}
	}
}
