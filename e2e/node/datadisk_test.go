//go:build e2e

package node

import (
	"errors"
	"os"
	"path/filepath"
	"strings"
	"syscall"
	"testing"

	v1 "warren.io/warren/apis/v1"
	"warren.io/warren/e2e/harness"
)

// mountDisk mounts the host's second disk, which Reboot unmounts.
func mountDisk(w *harness.Node, at string) {
	w.T.Helper()
	disk := filepath.Join(filepath.Dir(w.DataDir), "ssd")
	harness.Must(w.T, errors.Join(os.MkdirAll(disk, 0o700), os.MkdirAll(at, 0o700)))
	harness.Must(w.T, syscall.Mount(disk, at, "", syscall.MS_BIND, ""))
}

// awaitWaitingForDisk checks that the node says which disk is missing.
func awaitWaitingForDisk(w *harness.Node, at string) {
	w.T.Helper()
	message := "waits for its disk, which is not mounted at " + at
	awaitStoreCheck(w, message)
	w.AwaitLog(message)
	contains(w.T, "warren check", w.Warren("check").Want(1, "").Out, message)
	checkEmpty(w, at)
}

func checkEmpty(w *harness.Node, dir string) {
	w.T.Helper()
	if found, err := os.ReadDir(dir); err != nil || len(found) > 0 {
		w.T.Fatalf("%s has %v, %v; want nothing", dir, found, err)
	}
}

func TestBootWithoutDataDisk(t *testing.T) {
	t.Parallel()
	w := harness.New(t).Add("a")
	manifests := t.TempDir()
	write(t, filepath.Join(manifests, "a.yaml"), service("web", image+"replicas: 0"))
	boot := func() {
		w.CutPower()
		w.StartAlone("--manifests", manifests)
	}
	cluster := func() string {
		w.AwaitReady()
		return harness.First[v1.Cluster](w, "clusters").Spec.ID
	}
	mountDisk(w, w.DataDir)
	w.StartAlone("--manifests", manifests)
	first := cluster()

	boot()
	awaitWaitingForDisk(w, w.DataDir)
	contains(t, "warrenctl", w.Try("get", "services").Stderr, "waits for its disk")
	mountDisk(w, w.DataDir)
	if got := cluster(); got != first {
		t.Fatalf("cluster = %s with the disk, want %s", got, first)
	}

	boot()
	awaitWaitingForDisk(w, w.DataDir)
	contains(t, "reset", w.Warren("reset", "--yes").Want(1, "").Stderr, "try: warren stop")
	w.Warren("stop", "--all").Want(0, "")
	contains(t, "recover", w.Warren("recover").Want(1, "").Stderr, "waits for its disk")
	contains(t, "recover", w.Warren("recover", "--without-disk").Want(1, "").Stderr, "there is no node")
	checkEmpty(w, w.DataDir)
	w.Warren("reset", "--yes").Want(0, "")
	boot()
	if cluster() == first {
		t.Error("the cluster has survived a reset")
	}
}

func TestRecoverWithoutDataDisk(t *testing.T) {
	t.Parallel()
	w := harness.New(t).Add("a")
	mountDisk(w, w.DataDir)
	w.StartAlone()
	w.AwaitReady()
	first := harness.First[v1.Cluster](w, "clusters").Spec.ID
	file, pass := filepath.Join(t.TempDir(), "a.backup"), filepath.Join(t.TempDir(), "passphrase")
	write(t, pass, "a passphrase that is long enough\n")
	w.Ctl("backup", "create", "-o", file, "--passphrase-file", pass)
	w.CutPower()
	restore := []string{"recover", "--from", file, "--passphrase-file", pass}
	contains(t, "recover", w.Warren(restore...).Want(1, "").Stderr, "--from BACKUP --without-disk")
	contains(t, "recover", w.Warren(append(restore, "--force")...).Want(1, "").Stderr, "waits for its disk")
	checkEmpty(w, w.DataDir)
	w.Warren(append(restore, "--without-disk")...).Want(0, "")
	w.StartAlone()
	w.AwaitReady()
	if got := harness.First[v1.Cluster](w, "clusters").Spec.ID; got != first {
		t.Errorf("cluster = %s, want %s", got, first)
	}
}

func TestBootWithoutVolumesDisk(t *testing.T) {
	t.Parallel()
	w := harness.New(t).Add("a")
	volumes := filepath.Join(w.DataDir, "volumes")
	mountDisk(w, volumes)
	w.StartAlone()
	w.AwaitReady()
	w.CutPower()
	w.StartAlone()
	awaitWaitingForDisk(w, volumes)
	w.Warren("stop", "--tasks").Want(0, "")
	checkEmpty(w, volumes)
	w.Warren("recover", "--without-disk").Want(0, "")
	w.StartAlone()
	w.AwaitReady()
}

// TestJoinWithoutDataDisk boots a worker with the command that it has joined with.
func TestJoinWithoutDataDisk(t *testing.T) {
	t.Parallel()
	c := harness.New(t)
	m, w := c.Add("m"), c.Add("a")
	m.StartCluster()
	token := strings.TrimSpace(m.Ctl("token", "create", "--role", "worker"))
	join := []string{"join", m.APIAddress(), "--token", token, "--node-name", "a"}
	mountDisk(w, w.DataDir)
	w.Warren(append(join, "--no-run")...).Want(0, "")
	w.CutPower()
	contains(t, "join", w.Warren(append(join, "--no-run")...).Want(1, "").Stderr, "waits for its disk")
	w.Start(join...)
	awaitWaitingForDisk(w, w.DataDir)
	mountDisk(w, w.DataDir)
	w.AwaitLog("node is up", "role=worker")
	m.AwaitNodes(v1.NodeReady, "a")
}
