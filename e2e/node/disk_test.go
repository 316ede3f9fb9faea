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
	"warren.io/warren/e2e/harness"
)

// smallDisk puts the data directory on a file system of its own, which the testbed unmounts.
func smallDisk(w *harness.Node, size string) {
	w.T.Helper()
	mountTmpfs(w, w.DataDir, size)
}

func mountTmpfs(w *harness.Node, dir, size string) {
	w.T.Helper()
	if err := syscall.Mount("tmpfs", dir, "tmpfs", 0, "size="+size); err != nil {
		w.T.Fatal(err)
	}
}

// readOnly makes the data directory read-only for files opened from now on, or undoes that. The kernel does it by itself to a failing file
// system, but refuses while files are open for writing.
func readOnly(w *harness.Node, on bool) {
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
func fill(w *harness.Node, leave int64) (path string) {
	w.T.Helper()
	return fillBy(w, filepath.Join(w.DataDir, "ballast"), leave)
}

// fillBy does it with a file anywhere on that disk. It takes the space at once: a writer that goes on would use up the reserve, too.
func fillBy(w *harness.Node, path string, leave int64) string {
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
func awaitStoreCheck(w *harness.Node, words ...string) {
	w.T.Helper()
	w.Await("the store says "+strings.Join(words, ", "), func() bool {
		ok, message := w.Check("store")
		for _, word := range words {
			ok = ok || !strings.Contains(message, word)
		}
		return !ok && w.Get("/readyz").Code == 503 // the store may restart in between
	})
}

// fillToLastByte fills the disk, and again if a write of etcd, some seconds after its start, finds the disk full: the store then restarts,
// which frees a few MiB.
func fillToLastByte(w *harness.Node) {
	w.T.Helper()
	w.Await("the store says that nothing is free", func() bool {
		fill(w, 0)
		ok, message := w.Check("store")
		return !ok && strings.Contains(message, ": 0 MiB are free at")
	})
}

// checkWorks checks that the node is healthy again: a new service runs, and an old task is untouched.
func checkWorks(w *harness.Node, name string, kept v1.Task) {
	w.T.Helper()
	w.Await("the node is ready again", func() bool { return w.Get("/readyz").Code == 200 })
	w.Apply(service(name, image), "--wait")
	checkAlive(w, w.AwaitTask(name, "runs", ready))
	checkAlive(w, kept)
	if now := w.AwaitTask(kept.Spec.Service, "runs", ready); now.Metadata.Name != kept.Metadata.Name || now.Status.Restarts != kept.Status.Restarts || now.Status.PID != kept.Status.PID {
		w.T.Errorf("%s with %d became %s with %d", kept.Metadata.Name, kept.Status.PID, now.Metadata.Name, now.Status.PID)
	}
}

func TestDiskFull(t *testing.T) {
	t.Parallel()
	w := harness.New(t).Add("a")
	smallDisk(w, "300M")
	w.StartAlone()
	w.AwaitReady()
	w.Ctl("image", "import", artifacts.HelloTar)
	w.Apply(service("web", image), "--wait")
	kept := w.AwaitTask("web", "runs", ready)
	checkAlive(w, kept)

	other := writeImage(t, "warren.io/other:1", "other")

	// Soon full: the cluster's status says so, too.
	soon := fill(w, 60<<20)
	w.Await("an event tells that the disk will be full", func() bool {
		return strings.Contains(w.Ctl("events"), "the disk is nearly full")
	})
	if err := os.Remove(soon); err != nil {
		t.Fatal(err)
	}

	// Nearly full: reads work, changes are refused, and a crashed process is restarted.
	ballast := fill(w, 16<<20)
	awaitStoreCheck(w, "store is full", "MiB are free at")
	r := w.Feed(service("more", image), "apply", "-f", "-")
	if r.Code != 1 || !strings.Contains(r.Stderr, "MiB are free at") || strings.Contains(r.Out, "created") {
		t.Errorf("apply on a full disk: %+v", r)
	}
	contains(t, "reads go on", w.Ctl("get", "tasks"), kept.Metadata.Name)
	w.Visit("http://" + kept.Status.Address + ":8080/crash") // no time to answer
	if again := visit(w, kept); again.Task != kept.Metadata.Name {
		t.Errorf("after a crash %+v answers", again)
	}
	if err := os.Remove(ballast); err != nil {
		t.Fatal(err)
	}
	kept = w.AwaitTask("web", "was started again, and is told so", func(t v1.Task) bool { return ready(t) && t.Status.Restarts == 1 })
	checkWorks(w, "later", kept)

	// Full to the last byte, also for a warren that starts now.
	ballast = fill(w, 8<<20) // nothing is written from here on: runtime/store/etcd tests writes that fail half-way
	awaitStoreCheck(w, "MiB are free at")
	emptyReserve(w)
	fillToLastByte(w)
	w.Await("an import on a full disk is refused", func() bool {
		fill(w, 0) // the store may have restarted, which frees a few MiB
		r := w.Try("image", "import", other)
		if r.Code == 0 {
			w.Try("image", "rm", "warren.io/other:1")
		}
		return r.Code == 1 && strings.Contains(r.Stderr, "no space left on device")
	})
	checkAlive(w, kept)
	w.Terminate()
	w.StartAlone()
	awaitStoreCheck(w, "MiB are free at")
	w.AwaitLog("level=ERROR", "store cannot start, trying again; tasks keep running", "MiB are free at")
	checkAlive(w, kept)
	if err := os.Remove(ballast); err != nil {
		t.Fatal(err)
	}
	checkWorks(w, "last", kept)
	w.Ctl("image", "import", other)
	contains(t, "images", w.Ctl("image", "list"), "warren.io/other:1")

	// Full because of a task: nothing can be deleted while the store is down, but stopping the tasks frees the space.
	writer := w.AwaitTask("web", "runs", ready).Status.PID
	w.Terminate()
	emptyReserve(w)
	fillBy(w, fmt.Sprintf("/proc/%d/root/ballast", writer), 0)
	w.StartAlone()
	awaitStoreCheck(w, "MiB are free at")
	if r := w.Warren("stop", "--tasks"); r.Code != 0 {
		t.Fatalf("warren stop --tasks on a full disk: %+v", r)
	}
	harness.Must(w.T, w.AwaitExit())
	w.StartAlone()
	w.Await("all is well again", func() bool { return w.Get("/readyz").Code == 200 && runsExactly(w, "web", "later", "last") })
}

// TestUnwritableDisk has a data directory that is read-only at the first start, at a later one, and while warren runs.
func TestUnwritableDisk(t *testing.T) {
	t.Parallel()
	w := harness.New(t).Add("a")
	smallDisk(w, "300M")
	readOnly(w, true)
	w.StartAlone()
	awaitStoreCheck(w, "read-only file system")
	w.AwaitLog("level=ERROR", "read-only file system", "tasks keep running")
	if r := w.Try("get", "nodes"); r.Code != 1 || !strings.Contains(r.Stderr, "read-only file system") {
		t.Errorf("get: %+v", r)
	}
	if a := w.Get("/healthz"); a.Code != 200 {
		t.Errorf("healthz: %+v", a)
	}
	w.Terminate() // waiting for a disk does not delay the end
	w.StartAlone()
	awaitStoreCheck(w, "read-only file system")
	readOnly(w, false)
	w.AwaitReady()
	w.Ctl("image", "import", artifacts.HelloTar)
	w.Apply(service("web", image), "--wait")
	kept := w.AwaitTask("web", "runs", ready)

	// The same with a node that already has tasks.
	w.Terminate()
	readOnly(w, true)
	w.StartAlone()
	awaitStoreCheck(w, "read-only file system")
	checkAlive(w, kept)
	readOnly(w, false)
	checkWorks(w, "later", kept)

	readOnly(w, true)
	awaitStoreCheck(w, "read-only file system")
	r := w.Feed(service("more", image), "apply", "-f", "-")
	if r.Code != 1 || !strings.Contains(r.Stderr, "read-only file system") {
		t.Errorf("apply: %+v", r)
	}
	checkAlive(w, kept)
	readOnly(w, false)
	checkWorks(w, "last", kept)
}

// TestForeignStore checks that a node does not obey an emptied or foreign store, whose empty list would stop every task.
func TestForeignStore(t *testing.T) {
	t.Parallel()
	w := startNode(t)
	w.Apply(service("web", image+"replicas: 2"), "--wait")
	kept := w.Tasks("web")
	store, away := filepath.Join(w.DataDir, "etcd"), filepath.Join(w.DataDir, "etcd.away")
	stay := func(words ...string) {
		t.Helper()
		w.StartAlone()
		awaitStoreCheck(w, append(words, "store belongs to another cluster", "restore", "or run warren reset")...)
		w.AwaitLog("level=ERROR", "node is not admitted to the cluster; tasks keep running", words[0])
		for _, task := range kept {
			checkAlive(w, task)
		}
		if r := w.Feed(service("evil", image), "apply", "-f", "-"); r.Code != 1 || !strings.Contains(r.Stderr, words[0]) {
			t.Errorf("apply: %+v", r)
		}
		w.Terminate()
	}
	w.Terminate()
	if err := os.Rename(store, away); err != nil {
		t.Fatal(err)
	}
	stay("is empty")
	stay("is empty") // and not only the first time

	other := harness.New(t).Add("a")
	other.StartAlone()
	other.AwaitReady()
	other.Terminate()
	if err := errors.Join(os.RemoveAll(store), os.Rename(filepath.Join(other.Host.DataDir, "etcd"), store)); err != nil {
		t.Fatal(err)
	}
	stay("/etcd belongs to ")

	if err := errors.Join(os.RemoveAll(store), os.Rename(away, store)); err != nil {
		t.Fatal(err)
	}
	w.StartAlone()
	w.AwaitReady()
	for i, task := range w.Tasks("web") {
		if task.Status.PID != kept[i].Status.PID || task.Status.Restarts != 0 {
			t.Errorf("%s was started again", task.Metadata.Name)
		}
		checkAlive(w, task)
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
	kept := w.AwaitTask("web", "runs", ready)
	w.Terminate()
	away := w.DataDir + ".away"
	if err := errors.Join(os.Rename(w.DataDir, away), os.Mkdir(w.DataDir, 0o755)); err != nil {
		t.Fatal(err)
	}
	w.StartAlone()
	awaitStoreCheck(w, "tasks of an earlier node are running under "+w.RunDir, "restore its previous content, or run warren reset")
	checkAlive(w, kept)
	if r := w.Warren("stop"); r.Code != 0 {
		t.Errorf("stop of a node that stays out: %+v", r)
	}
	harness.Must(w.T, w.AwaitExit())
	if err := errors.Join(os.RemoveAll(w.DataDir), os.Rename(away, w.DataDir)); err != nil {
		t.Fatal(err)
	}
	w.StartAlone()
	checkWorks(w, "later", kept)

	// The other way out: unknown tasks are removed on request.
	w.Terminate()
	if err := os.RemoveAll(w.DataDir); err != nil {
		t.Fatal(err)
	}
	w.StartAlone()
	awaitStoreCheck(w, "tasks of an earlier node are running under")
	w.Terminate()
	checkAlive(w, kept)
	if r := w.Warren("reset", "--yes"); r.Code != 0 {
		t.Errorf("reset: %+v", r)
	}
	awaitNoOrphans(w)
	w.StartAlone()
	w.AwaitReady()
}
