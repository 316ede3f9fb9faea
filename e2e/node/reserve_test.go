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
	"warren.io/warren/e2e/harness"
)

// reserveSize returns the size of the node's reserve for a full disk.
func reserveSize(w *harness.Node) int64 {
	info, err := os.Stat(filepath.Join(w.DataDir, "reserve"))
	if err != nil {
		return 0
	}
	return info.Sys().(*syscall.Stat_t).Blocks * 512
}

// emptyReserve uses up the reserve, as a disk that stays full for long does.
func emptyReserve(w *harness.Node) {
	w.T.Helper()
	if err := os.Truncate(filepath.Join(w.DataDir, "reserve"), 0); err != nil && !os.IsNotExist(err) {
		w.T.Fatal(err)
	}
}

func diskFull(w *harness.Node) meta.Condition {
	return harness.First[v1.Node](w, "nodes").Status.Conditions.Find(v1.ConditionDiskFull)
}

// TestReserve checks that a disk that is full to the last byte is reported, and that services can be scaled and deleted as usual, also
// after a restart of warren.
func TestReserve(t *testing.T) {
	t.Parallel()
	w := harness.New(t).Add("a")
	smallDisk(w, "600M")
	w.StartAlone()
	w.AwaitReady()
	w.Ctl("image", "import", artifacts.HelloTar)
	w.Apply(service("web", image)+service("other", image+"replicas: 2")+service("spare", image), "--wait")
	kept := w.AwaitTask("web", "runs", ready)
	w.Await("there is a reserve", func() bool { return reserveSize(w) >= 32<<20 })

	ballast := fill(w, 0) // a task that did this would be stopped, and its files removed
	awaitStoreCheck(w, "store is full", "MiB are free at")
	// etcd may have been writing when the last byte went; warren then starts it again.
	w.Await("a new service is refused", func() bool {
		r := w.Feed(service("more", image), "apply", "-f", "-")
		return r.Code == 1 && strings.Contains(r.Stderr, "MiB are free at")
	})
	w.Await("the node says that its disk is full", func() bool { return diskFull(w).Status == meta.True })
	awaitWhy(w, "node/n1", "full", "MiB are free at "+w.DataDir)
	w.AwaitOutput("DiskFull", "events")
	if ok, message := w.Check("disk"); ok || !strings.Contains(message, w.DataDir) {
		t.Errorf("/readyz says of the disk: %v %s", ok, message)
	}
	w.Await("one of two tasks is gone", func() bool { // the store may restart once more
		return w.Try("scale", "service/other", "--replicas", "1").Code == 0 && len(w.Tasks("other")) == 1
	})

	w.Terminate()
	w.StartAlone()
	w.AwaitCtl("get", "services")
	w.Ctl("delete", "service/spare", "--wait")
	if err := os.Remove(ballast); err != nil {
		t.Fatal(err)
	}
	w.Await("the node says that there is room", func() bool { return diskFull(w).Status == meta.False })
	checkWorks(w, "later", kept)
	w.Await("the reserve is full again", func() bool { return reserveSize(w) >= 32<<20 })
}

// TestVolumesDiskFull fills the disk of a volume, which is not the node's: the volume is named, and everything else works.
func TestVolumesDiskFull(t *testing.T) {
	t.Parallel()
	w := harness.New(t).Add("a")
	volumes := filepath.Join(w.DataDir, "volumes")
	if err := errors.Join(os.MkdirAll(volumes, 0o700), syscall.Mount("tmpfs", volumes, "tmpfs", 0, "size=64M")); err != nil {
		t.Fatal(err)
	}
	w.StartAlone()
	w.AwaitReady()
	w.Ctl("image", "import", artifacts.HelloTar)
	w.Ctl("create", "volume", "db")
	w.Apply(service("db", keepsRows), "--wait")
	kept := w.AwaitTask("db", "runs", ready)
	w.Await("the volume is measured", func() bool { return harness.First[v1.Volume](w, "volumes").Status.Free > 0 })
	ballast := fillBy(w, filepath.Join(volumes, "ballast"), 0)
	w.Await("the node says that a disk is full", func() bool { return diskFull(w).Status == meta.True })
	awaitWhy(w, "node/n1", "full", "of volume db", volumes)
	awaitWhy(w, "service/db", "the disk of its volume db is full")
	w.Await("the volume says so, too", func() bool {
		return harness.First[v1.Volume](w, "volumes").Status.Conditions.Find(v1.ConditionDiskFull).Status == meta.True
	})
	contains(t, "volume", w.Ctl("describe", "volume/db"), "what writes there fails: less than 16 MiB are free")
	w.Await("the event", func() bool { return strings.Contains(w.Ctl("events", "--for", "node/n1"), "of volume db") })
	checkWorks(w, "other", kept)
	if err := os.Remove(ballast); err != nil {
		t.Fatal(err)
	}
	w.Await("the node says that there is room", func() bool { return diskFull(w).Status == meta.False })
}
