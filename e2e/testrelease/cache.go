package testrelease

import (
	"bytes"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"strconv"
	"syscall"
	"testing"
	"time"
)

// cache is the directory of the releases that belong to the present bin/warren.
type cache struct {
	root, dir string
	built     time.Time // when bin/warren was linked
	lock      *os.File
}

// lockCache waits for the tests of other packages, and removes the releases of earlier builds.
func lockCache(t testing.TB) cache {
	t.Helper()
	root, err := filepath.Abs("../..")
	must(t, err)
	binary, err := os.Stat(filepath.Join(root, "bin/warren"))
	must(t, err)
	top := filepath.Join(root, ".build/test-releases")
	c := cache{root: root, built: binary.ModTime()}
	c.dir = filepath.Join(top, strconv.FormatInt(c.built.UnixNano(), 10))
	c.lock, err = os.Create(top + ".lock")
	must(t, err)
	t.Cleanup(c.unlock) // in case it fails below
	must(t, syscall.Flock(int(c.lock.Fd()), syscall.LOCK_EX))
	if !exists(c.dir) {
		must(t, os.RemoveAll(top))
		must(t, os.MkdirAll(c.dir, 0o755))
	}
	return c
}

func (c cache) unlock() { _ = c.lock.Close() }

// stamped returns the program with a text at the beginning of its testStamp.
func (c cache) stamped(t testing.TB, stamp string) []byte {
	t.Helper()
	file := filepath.Join(c.dir, "unstamped")
	if !exists(file) {
		c.link(t, file)
	}
	program, err := os.ReadFile(file)
	must(t, err)
	at := bytes.Index(program, []byte("TEST-RELEASE-STAMP_"))
	if at < 0 {
		t.Fatalf("%s has no place for a stamp", file)
	}
	copy(program[at:], stamp)
	return program
}

func (c cache) link(t testing.TB, file string) {
	t.Helper()
	const faults = "e2e/testrelease/testdata/faults.go"
	const files = `{"Replace": {"cmd/warren/testrelease.go": "` + faults + `"}}`
	const script = `. hack/env && go build -overlay "$1" -ldflags '-s -w -checklinkname=0' -o "$2" ./cmd/warren`
	overlay := filepath.Join(c.dir, "overlay.json")
	must(t, os.WriteFile(overlay, []byte(files), 0o644))
	build := exec.Command("sh", "-c", script, "sh", overlay, file+".new")
	build.Dir = c.root
	if out, err := build.CombinedOutput(); err != nil {
		must(t, fmt.Errorf("%w: %s", err, out))
	}
	must(t, os.Rename(file+".new", file))
}

func exists(file string) bool {
	_, err := os.Stat(file)
	return err == nil
}
