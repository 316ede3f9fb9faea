//go:build e2e

package node

import (
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"syscall"
	"testing"

	v1 "warren.io/warren/apis/v1"
	"warren.io/warren/e2e/artifacts"
)

// smallDisk puts the data directory on a file system of its own, which the testbed unmounts.
func (w *testNode) smallDisk(size string) {
	w.T.Helper()
	w.mountTmpfs(w.DataDir, size)
}

func (w *testNode) mountTmpfs(dir, size string) {
	w.T.Helper()
	if err := syscall.Mount("tmpfs", dir, "tmpfs", 0, "size="+size); err != nil {
		w.T.Fatal(err)
	}
}

// readOnly makes the data directory read-only for files opened from now on, or undoes that. The kernel does it by itself to a failing file
// system, but refuses while files are open for writing.
func (w *testNode) readOnly(on bool) {
	w.T.Helper()
	dir := w.DataDir
	var err error
	if !on {
		err = syscall.Unmount(dir, syscall.MNT_DETACH)
	} else {
		err = errors.Join(syscall.Mount(dir, dir, "", syscall.MS_BIND, ""), syscall.Mount("", dir, "", syscall.MS_REMOUNT|syscall.MS_BIND|syscall.MS_RDONLY, ""))
	}
	if err != nil {
		w.T.Fatal(err)
	}
}

// fill writes a file until at most leave bytes are free.
func (w *testNode) fill(leave int64) (path string) {
	w.T.Helper()
	return w.fillBy(filepath.Join(w.DataDir, "ballast"), leave)
}

// fillBy does it with a file anywhere on that disk. It takes the space at once: a writer that goes on would use up the reserve, too.
func (w *testNode) fillBy(path string, leave int64) string {
	w.T.Helper()
	f, err := os.OpenFile(path, os.O_CREATE|os.O_APPEND|os.O_WRONLY, 0o600)
	if err != nil {
		w.T.Fatal(err)
	}
	defer f.Close()
	var st syscall.Statfs_t
	var has syscall.Stat_t
	if err := errors.Join(syscall.Statfs(path, &st), syscall.Fstat(int(f.Fd()), &has)); err != nil {
		w.T.Fatal(err)
	}
	for more := int64(st.Bavail)*st.Bsize - leave; more >= st.Bsize; {
		if err := syscall.Fallocate(int(f.Fd()), 0, has.Size, more); errors.Is(err, syscall.ENOSPC) { // others have taken some
			more -= max(more/16, st.Bsize)
		} else if err != nil {
			w.T.Fatal(err)
		} else {
			break
		}
	}
	return path
}

// awaitStoreCheck waits until the message of the store's check contains all words.
func (w *testNode) awaitStoreCheck(words ...string) {
	w.T.Helper()
	w.Await("the store says "+strings.Join(words, ", "), func() bool {
		ok, message := w.check("store")
		for _, word := range words {
			ok = ok || !strings.Contains(message, word)
		}
		return !ok && w.readyz().code == 503 // the store may restart in between
	})
}

// fillToLastByte fills the disk, and again if a write of etcd, some seconds after its start, finds the disk full: the store then restarts,
// which frees a few MiB.
func (w *testNode) fillToLastByte() {
	w.T.Helper()
	w.Await("the store says that nothing is free", func() bool {
		w.fill(0)
		ok, message := w.check("store")
		return !ok && strings.Contains(message, ": 0 MiB are free at")
	})
}

// checkWorks checks that the node is healthy again: a new service runs, and an old task is untouched.
func (w *testNode) checkWorks(name string, kept *v1.Task) {
	w.T.Helper()
	w.Await("the node is ready again", func() bool { return w.readyz().code == 200 })
	w.Apply(service(name, image), "--wait")
	w.checkAlive(w.awaitTask(name, "runs", ready))
	w.checkAlive(kept)
	if now := w.awaitTask(kept.Spec.Service, "runs", ready); now.Metadata.Name != kept.Metadata.Name || now.Status.Restarts != kept.Status.Restarts || now.Status.PID != kept.Status.PID {
		w.T.Errorf("%s with %d became %s with %d", kept.Metadata.Name, kept.Status.PID, now.Metadata.Name, now.Status.PID)
	}
}

func TestDiskFull(t *testing.T) {
	t.Parallel()
	w := newTestNode(t)
	w.smallDisk("300M")
	w.start()
	w.ready()
	w.Ctl("image", "import", artifacts.HelloTar)
	w.Apply(service("web", image), "--wait")
	kept := w.awaitTask("web", "runs", ready)
	w.checkAlive(kept)

	other := writeImage(t, "warren.io/other:1", "other")

	// Soon full: the cluster's status says so, too.
	soon := w.fill(60 << 20)
	w.Await("an event tells that the disk will be full", func() bool {
		return strings.Contains(w.Ctl("events"), "the disk is nearly full")
	})
	if err := os.Remove(soon); err != nil {
		t.Fatal(err)
	}

	// Nearly full: reads work, changes are refused, and a crashed process is restarted.
	ballast := w.fill(16 << 20)
	w.awaitStoreCheck("store is full", "MiB are free at")
	r := w.run(service("more", image), artifacts.Warrenctl, "apply", "-f", "-")
	if r.code != 1 || !strings.Contains(r.err, "MiB are free at") || strings.Contains(r.out, "created") {
		t.Errorf("apply on a full disk: %+v", r)
	}
	contains(t, "reads go on", w.Ctl("get", "tasks"), kept.Metadata.Name)
	_, _ = get(w.hostHTTP, "http://"+kept.Status.Address+":8080/crash") // no time to answer
	if again := w.visit(kept); again.Task != kept.Metadata.Name {
		t.Errorf("after a crash %+v answers", again)
	}
	if err := os.Remove(ballast); err != nil {
		t.Fatal(err)
	}
	kept = w.awaitTask("web", "was started again, and is told so", func(t *v1.Task) bool { return ready(t) && t.Status.Restarts == 1 })
	w.checkWorks("later", kept)

	// Full to the last byte, also for a warren that starts now.
	ballast = w.fill(8 << 20) // nothing is written from here on: runtime/etcd tests writes that fail half-way
	w.awaitStoreCheck("MiB are free at")
	w.emptyReserve()
	w.fillToLastByte()
	w.Await("an import on a full disk is refused", func() bool {
		w.fill(0) // the store may have restarted, which frees a few MiB
		r := w.try("image", "import", other)
		if r.code == 0 {
			w.try("image", "rm", "warren.io/other:1")
		}
		return r.code == 1 && strings.Contains(r.err, "no space left on device")
	})
	w.checkAlive(kept)
	w.terminate()
	w.start()
	w.awaitStoreCheck("MiB are free at")
	w.awaitLog("level=ERROR", "store cannot start, trying again; tasks keep running", "MiB are free at")
	w.checkAlive(kept)
	if err := os.Remove(ballast); err != nil {
		t.Fatal(err)
	}
	w.checkWorks("last", kept)
	w.Ctl("image", "import", other)
	contains(t, "images", w.Ctl("image", "list"), "warren.io/other:1")

	// Full because of a task: nothing can be deleted while the store is down, but stopping the tasks frees the space.
	writer := w.awaitTask("web", "runs", ready).Status.PID
	w.terminate()
	w.emptyReserve()
	w.fillBy(fmt.Sprintf("/proc/%d/root/ballast", writer), 0)
	w.start()
	w.awaitStoreCheck("MiB are free at")
	if r := w.run("", artifacts.Warren, "stop", "--tasks"); r.code != 0 {
		t.Fatalf("warren stop --tasks on a full disk: %+v", r)
	}
	w.awaitEnd()
	w.start()
	w.Await("all is well again", func() bool { return w.readyz().code == 200 && w.runsExactly("web", "later", "last") })
}

// TestKioskOnFullDisk checks that the directory is applied without help as soon as there is space.
func TestKioskOnFullDisk(t *testing.T) {
	t.Parallel()
	w := newTestNode(t)
	w.smallDisk("300M")
	dir := filepath.Join(t.TempDir(), "boot")
	write(t, filepath.Join(dir, "a.yaml"), service("alpha", image))
	w.start("--manifests", dir)
	w.ready()
	w.Ctl("image", "import", artifacts.HelloTar)
	kept := w.awaitTask("alpha", "runs", ready)
	ballast := w.fill(16 << 20)
	w.awaitStoreCheck("store is full")
	write(t, filepath.Join(dir, "b.yaml"), service("beta", image))
	w.Await("the check says why", func() bool {
		ok, message := w.check("manifests")
		return !ok && strings.Contains(message, "store is full")
	})
	w.checkAlive(kept)
	if err := os.Remove(ballast); err != nil {
		t.Fatal(err)
	}
	w.Await("beta runs", func() bool { return w.runsExactly("alpha", "beta") })
	w.awaitManifestsOK()
	w.checkAlive(kept)
}

func TestUnwritableAtStart(t *testing.T) {
	t.Parallel()
	w := newTestNode(t)
	w.smallDisk("300M")
	w.readOnly(true)
	w.start()
	w.awaitStoreCheck("read-only file system")
	w.awaitLog("level=ERROR", "read-only file system", "tasks keep running")
	if r := w.try("get", "nodes"); r.code != 1 || !strings.Contains(r.err, "read-only file system") {
		t.Errorf("get: %+v", r)
	}
	if a := w.api("/healthz"); a.code != 200 {
		t.Errorf("healthz: %+v", a)
	}
	w.terminate() // waiting for a disk does not delay the end
	w.start()
	w.awaitStoreCheck("read-only file system")
	w.readOnly(false)
	w.ready()
	w.Ctl("image", "import", artifacts.HelloTar)
	w.Apply(service("web", image), "--wait")
	kept := w.awaitTask("web", "runs", ready)

	// The same with a node that already has tasks.
	w.terminate()
	w.readOnly(true)
	w.start()
	w.awaitStoreCheck("read-only file system")
	w.checkAlive(kept)
	w.readOnly(false)
	w.checkWorks("later", kept)
}

func TestUnwritableWhileRunning(t *testing.T) {
	t.Parallel()
	w := newTestNode(t)
	w.smallDisk("300M")
	w.start()
	w.ready()
	w.Ctl("image", "import", artifacts.HelloTar)
	w.Apply(service("web", image), "--wait")
	kept := w.awaitTask("web", "runs", ready)
	w.readOnly(true)
	w.awaitStoreCheck("read-only file system")
	r := w.run(service("more", image), artifacts.Warrenctl, "apply", "-f", "-")
	if r.code != 1 || !strings.Contains(r.err, "read-only file system") {
		t.Errorf("apply: %+v", r)
	}
	w.checkAlive(kept)
	w.readOnly(false)
	w.checkWorks("later", kept)
}

// TestForeignStore checks that a node does not obey an emptied or foreign store, whose empty list would stop every task.
func TestForeignStore(t *testing.T) {
	t.Parallel()
	w := startNode(t)
	w.Apply(service("web", image+"replicas: 2"), "--wait")
	kept := w.tasks("web")
	store, away := filepath.Join(w.DataDir, "etcd"), filepath.Join(w.DataDir, "etcd.away")
	stay := func(words ...string) {
		t.Helper()
		w.start()
		w.awaitStoreCheck(append(words, "store belongs to another cluster", "restore", "or run warren reset")...)
		w.awaitLog("level=ERROR", "node is not admitted to the cluster; tasks keep running", words[0])
		for _, task := range kept {
			w.checkAlive(task)
		}
		if r := w.run(service("evil", image), artifacts.Warrenctl, "apply", "-f", "-"); r.code != 1 || !strings.Contains(r.err, words[0]) {
			t.Errorf("apply: %+v", r)
		}
		w.terminate()
	}
	w.terminate()
	if err := os.Rename(store, away); err != nil {
		t.Fatal(err)
	}
	stay("is empty")
	stay("is empty") // and not only the first time

	other := newTestNode(t)
	other.start()
	other.ready()
	other.terminate()
	if err := errors.Join(os.RemoveAll(store), os.Rename(filepath.Join(other.Host.DataDir, "etcd"), store)); err != nil {
		t.Fatal(err)
	}
	stay("/etcd belongs to ")

	if err := errors.Join(os.RemoveAll(store), os.Rename(away, store)); err != nil {
		t.Fatal(err)
	}
	w.start()
	w.ready()
	for i, task := range w.tasks("web") {
		if task.Status.PID != kept[i].Status.PID || task.Status.Restarts != 0 {
			t.Errorf("%s was started again", task.Metadata.Name)
		}
		w.checkAlive(task)
	}
	if left := w.Orphans(t, kept[0].Metadata.Name, kept[1].Metadata.Name); len(left) > 0 {
		t.Errorf("left: %q", left)
	}
}

// TestDataDirectoryGone checks that a node without its data, as when the directory is not mounted, leaves running tasks alone.
func TestDataDirectoryGone(t *testing.T) {
	t.Parallel()
	w := startNode(t)
	w.Apply(service("web", image), "--wait")
	kept := w.awaitTask("web", "runs", ready)
	w.terminate()
	away := w.DataDir + ".away"
	if err := errors.Join(os.Rename(w.DataDir, away), os.Mkdir(w.DataDir, 0o755)); err != nil {
		t.Fatal(err)
	}
	w.start()
	w.awaitStoreCheck("tasks of an earlier node are running under "+w.RunDir, "restore its previous content, or run warren reset")
	w.checkAlive(kept)
	if r := w.run("", artifacts.Warren, "stop"); r.code != 0 {
		t.Errorf("stop of a node that stays out: %+v", r)
	}
	w.awaitEnd()
	if err := errors.Join(os.RemoveAll(w.DataDir), os.Rename(away, w.DataDir)); err != nil {
		t.Fatal(err)
	}
	w.start()
	w.checkWorks("later", kept)

	// The other way out: unknown tasks are removed on request.
	w.terminate()
	if err := os.RemoveAll(w.DataDir); err != nil {
		t.Fatal(err)
	}
	w.start()
	w.awaitStoreCheck("tasks of an earlier node are running under")
	w.terminate()
	w.checkAlive(kept)
	if r := w.run("", artifacts.Warren, "reset", "--yes"); r.code != 0 {
		t.Errorf("reset: %+v", r)
	}
	w.awaitNoOrphans()
	w.start()
	w.ready()
}
