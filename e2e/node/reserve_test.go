//go:build e2e

package node

import (
	"errors"
	"os"
	"path/filepath"
	"strings"
	"syscall"
	"testing"

	"warren.io/warren/apis/meta"
	v1 "warren.io/warren/apis/v1"
	"warren.io/warren/e2e/artifacts"
)

// reserveSize returns the size of the node's reserve for a full disk.
func (w *testNode) reserveSize() int64 {
	info, err := os.Stat(filepath.Join(w.DataDir, "reserve"))
	if err != nil {
		return 0
	}
	return info.Sys().(*syscall.Stat_t).Blocks * 512
}

// emptyReserve uses up the reserve, as a disk that stays full for long does.
func (w *testNode) emptyReserve() {
	w.T.Helper()
	if err := os.Truncate(filepath.Join(w.DataDir, "reserve"), 0); err != nil && !os.IsNotExist(err) {
		w.T.Fatal(err)
	}
}

func (w *testNode) diskFull() meta.Condition {
	return only[v1.Node](w, "nodes").Status.Conditions.Find(v1.ConditionDiskFull)
}

// TestReserve checks that a disk that is full to the last byte is reported, and that services can be scaled and deleted as usual, also
// after a restart of warren.
func TestReserve(t *testing.T) {
	t.Parallel()
	w := newTestNode(t)
	w.smallDisk("600M")
	w.start()
	w.ready()
	w.Ctl("image", "import", artifacts.HelloTar)
	w.Apply(service("web", image)+service("other", image+"replicas: 2")+service("spare", image), "--wait")
	kept := w.awaitTask("web", "runs", ready)
	w.Await("there is a reserve", func() bool { return w.reserveSize() >= 32<<20 })

	ballast := w.fill(0) // a task that did this would be stopped, and its files removed
	w.awaitStoreCheck("store is full", "MiB are free at")
	// etcd may have been writing when the last byte went; warren then starts it again.
	w.Await("a new service is refused", func() bool {
		r := w.run(service("more", image), artifacts.Warrenctl, "apply", "-f", "-")
		return r.code == 1 && strings.Contains(r.err, "MiB are free at")
	})
	w.Await("the node says that its disk is full", func() bool { return w.diskFull().Status == meta.True })
	w.awaitWhy("node/n1", "full", "MiB are free at "+w.DataDir)
	w.Await("the event", func() bool { return strings.Contains(w.try("events").out, "DiskFull") })
	if ok, message := w.check("disk"); ok || !strings.Contains(message, w.DataDir) {
		t.Errorf("/readyz says of the disk: %v %s", ok, message)
	}
	w.Await("one of two tasks is gone", func() bool { // the store may restart once more
		return w.try("scale", "service/other", "--replicas", "1").code == 0 && len(w.tasks("other")) == 1
	})

	w.terminate()
	w.start()
	w.Await("the store answers", func() bool { return w.try("get", "services").code == 0 })
	w.Ctl("delete", "service/spare", "--wait")
	if err := os.Remove(ballast); err != nil {
		t.Fatal(err)
	}
	w.Await("the node says that there is room", func() bool { return w.diskFull().Status == meta.False })
	w.checkWorks("later", kept)
	w.Await("the reserve is full again", func() bool { return w.reserveSize() >= 32<<20 })
}

// TestVolumesDiskFull fills the disk of a volume, which is not the node's: the volume is named, and everything else works.
func TestVolumesDiskFull(t *testing.T) {
	t.Parallel()
	w := newTestNode(t)
	volumes := filepath.Join(w.DataDir, "volumes")
	if err := errors.Join(os.MkdirAll(volumes, 0o700), syscall.Mount("tmpfs", volumes, "tmpfs", 0, "size=64M")); err != nil {
		t.Fatal(err)
	}
	w.start()
	w.ready()
	w.Ctl("image", "import", artifacts.HelloTar)
	w.Ctl("create", "volume", "db")
	w.Apply(service("db", keepsRows), "--wait")
	kept := w.awaitTask("db", "runs", ready)
	w.Await("the volume is measured", func() bool { return only[v1.Volume](w, "volumes").Status.Free > 0 })
	ballast := w.fillBy(filepath.Join(volumes, "ballast"), 0)
	w.Await("the node says that a disk is full", func() bool { return w.diskFull().Status == meta.True })
	w.awaitWhy("node/n1", "full", "of volume db", volumes)
	w.awaitWhy("service/db", "the disk of its volume db is full")
	w.Await("the volume says so, too", func() bool {
		return only[v1.Volume](w, "volumes").Status.Conditions.Find(v1.ConditionDiskFull).Status == meta.True
	})
	contains(t, "volume", w.Ctl("describe", "volume/db"), "what writes there fails: less than 16 MiB are free")
	w.Await("the event", func() bool { return strings.Contains(w.Ctl("events", "--for", "node/n1"), "of volume db") })
	w.checkWorks("other", kept)
	if err := os.Remove(ballast); err != nil {
		t.Fatal(err)
	}
	w.Await("the node says that there is room", func() bool { return w.diskFull().Status == meta.False })
}
