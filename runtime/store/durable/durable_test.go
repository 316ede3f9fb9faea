package durable

import (
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"runtime"
	"strings"
	"sync"
	"syscall"
	"testing"
	"time"

	"warren.io/warren/runtime/internal/stall"
)

func TestWrite(t *testing.T) {
	dir := t.TempDir()
	path := filepath.Join(dir, "file")
	if err := os.WriteFile(path+".new", []byte("a longer text that a power cut has left behind"), 0o600); err != nil {
		t.Fatal(err)
	}
	var all sync.WaitGroup
	for _, letter := range []string{"a", "b", "c", "d"} {
		all.Go(func() {
			if err := Write(path, []byte(strings.Repeat(letter, 20))); err != nil {
				t.Error(err)
			}
		})
	}
	all.Wait()
	data, err := os.ReadFile(path)
	if len(data) != 20 || strings.Count(string(data), string(data[:1])) != 20 {
		t.Errorf("the file is %q, %v: a mixture", data, err)
	}
	info, err := os.Stat(path)
	if err != nil || info.Mode().Perm() != 0o600 {
		t.Errorf("its mode is %v, %v", info.Mode(), err)
	}
	if left, _ := os.ReadDir(dir); len(left) != 1 {
		t.Errorf("%d files are left", len(left))
	}
}

func TestHangingWriteHoldsOnlyItsFile(t *testing.T) {
	path := filepath.Join(t.TempDir(), "file")
	_ = guardOf(path).Within(0, func() error { // it is left behind
		<-t.Context().Done()
		return nil
	})
	runtime.GC()
	if err := guardOf(path).Within(time.Minute, func() error { return nil }); !errors.Is(err, stall.ErrStalled) {
		t.Errorf("a later write of the same file: %v, want ErrStalled", err)
	}
	if err := Write(path+"2", nil); err != nil {
		t.Error(err)
	}
}

func TestWriteFails(t *testing.T) {
	dir := t.TempDir()
	if err := os.MkdirAll(filepath.Join(dir, "taken", "x"), 0o700); err != nil {
		t.Fatal(err)
	}
	if err := Write(filepath.Join(dir, "taken"), nil); err == nil {
		t.Error("a folder was replaced by a file")
	}
	if left, _ := os.ReadDir(dir); len(left) != 1 {
		t.Errorf("%d files are left", len(left))
	}
}

func TestIsDiskError(t *testing.T) {
	for err, want := range map[error]bool{
		fmt.Errorf("import image: %w", &os.PathError{Op: "write", Path: "/x", Err: syscall.ENOSPC}): true,
		errors.New("import image: apply layer: write /x: no space left on device"):                  true,
		errors.New("import image: unexpected EOF"):                                                  false,
		fmt.Errorf("import image: %w", os.ErrNotExist):                                              false,
	} {
		if IsDiskError(err) != want {
			t.Errorf("%v: %t", err, !want)
		}
	}
}
