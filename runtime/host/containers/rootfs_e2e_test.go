//go:build e2e

package containers

import (
	"context"
	"os"
	"path/filepath"
	"slices"
	"testing"

	"github.com/containerd/containerd/v2/core/snapshots"

	"warren.io/warren/runtime/host"
	"warren.io/warren/runtime/host/images"
	"warren.io/warren/runtime/internal/osfile"
)

// rootOf returns the snapshot that the record of a container names, and the directory with its own files.
func (w *harness) rootOf(name string) (key, upper string) {
	w.t.Helper()
	c, err := w.host.client.ContainerService().Get(w.host.ctx, name)
	if err != nil {
		w.t.Fatal(err)
	}
	dirs, err := w.host.roots.UpperDirs(w.host.ctx, c.SnapshotKey)
	if err != nil || len(dirs) != 1 {
		w.t.Fatalf("upper directories of %s = %q, %v, want one", name, dirs, err)
	}
	return c.SnapshotKey, dirs[0]
}

// awaitSpare waits until a container has ended and offers its root file system.
func (w *harness) awaitSpare(name string) {
	w.t.Helper()
	w.until("the root file system of "+name+" is spare", func() bool {
		return w.host.roots.IsSpare(name)
	})
}

func (w *harness) awaitNoRoots() {
	w.t.Helper()
	w.until("no root file system is left", func() bool {
		left := false
		err := w.host.client.SnapshotService(images.Snapshotter).Walk(w.host.ctx, func(_ context.Context, s snapshots.Info) error {
			left = left || s.Kind == snapshots.KindActive
			return nil
		})
		return err == nil && !left
	})
}

func TestRootFSIsReusedEmpty(t *testing.T) {
	w := newHarness(t)
	first, second := task("a", "look"), task("b", "sleep")
	w.set(first)
	w.awaitPhase("a", host.Running)
	key, upper := w.rootOf("a")
	fresh, err := os.Stat(upper)
	if err != nil {
		t.Fatal(err)
	}
	written := filepath.Join(upper, "written")
	w.until("a has written its file", func() bool { return osfile.Exists(written) })
	if err := os.Chmod(upper, 0o700); err != nil {
		t.Fatal(err)
	}
	first.Ended = true
	w.set(first)
	w.awaitSpare("a")

	w.set(first, second)
	w.awaitPhase("b", host.Running)
	if got, _ := w.rootOf("b"); got != key {
		t.Errorf("snapshot of b = %s, want %s, which a had", got, key)
	}
	if osfile.Exists(written) {
		t.Error("b has a file that a wrote")
	}
	if now, err := os.Stat(upper); err != nil || now.Mode() != fresh.Mode() {
		t.Errorf("root directory of b = %v, %v, want mode %s", now, err, fresh.Mode())
	}

	second.Ended = true
	w.set(first, second)
	w.awaitSpare("b")
	w.set()
	w.awaitNone()
	w.awaitNoRoots()
}

// The records of both name the snapshot, and a restarted node cleans up after each ended container.
func TestEarlierHolderLeavesRootFSAlone(t *testing.T) {
	for _, ended := range []string{"a", "z"} { // before and after the running one in containerd's list
		w := newHarness(t)
		first, second := task(ended, "exit", "0"), task("m", "look")
		w.set(first)
		w.awaitSpare(ended)
		w.set(first, second)
		w.awaitPhase("m", host.Running)
		_, upper := w.rootOf("m")
		written := filepath.Join(upper, "written")
		w.until("m has written its file", func() bool { return osfile.Exists(written) })

		w.close()
		w.open()
		w.set(second)
		w.await("the ended one is gone", func(all []host.State) bool {
			return !slices.ContainsFunc(all, func(s host.State) bool { return s.Name == ended })
		})
		if _, upper := w.rootOf("m"); !osfile.Exists(filepath.Join(upper, "written")) {
			t.Errorf("removing %s has removed a file of m", ended)
		}
		w.set()
		w.awaitNone()
		w.awaitNoRoots()
	}
}

func TestTaskStartsAfterSpareIsRemoved(t *testing.T) {
	w := newHarness(t)
	ended := task("a", "exit", "0")
	w.set(ended)
	w.awaitSpare("a")
	if err := w.host.roots.RemoveSpares(w.host.ctx); err != nil {
		t.Fatal(err)
	}
	w.awaitNoRoots()
	ended.Attempt++
	w.set(ended)
	w.awaitSpare("a")
}
