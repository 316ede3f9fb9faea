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

func (w *testNode) succeeds(err error) {
	w.T.Helper()
	if err != nil {
		w.T.Fatal(err)
	}
}

// mountDisk mounts the host's second disk, which Reboot unmounts.
func (w *testNode) mountDisk(at string) {
	w.T.Helper()
	disk := filepath.Join(filepath.Dir(w.DataDir), "ssd")
	w.succeeds(errors.Join(os.MkdirAll(disk, 0o700), os.MkdirAll(at, 0o700)))
	w.succeeds(syscall.Mount(disk, at, "", syscall.MS_BIND, ""))
}

// awaitWaitingForDisk checks that the node says which disk is missing.
func (w *testNode) awaitWaitingForDisk(at string) {
	w.T.Helper()
	message := "waits for its disk, which is not mounted at " + at
	w.awaitStoreCheck(message)
	w.awaitLog(message)
	contains(w.T, "warren check", w.warrenExits(1, "check").out, message)
	w.checkEmpty(at)
}

func (w *testNode) checkEmpty(dir string) {
	w.T.Helper()
	if found, err := os.ReadDir(dir); err != nil || len(found) > 0 {
		w.T.Fatalf("%s has %v, %v; want nothing", dir, found, err)
	}
}

func TestBootWithoutDataDisk(t *testing.T) {
	t.Parallel()
	w := newTestNode(t)
	manifests := t.TempDir()
	write(t, filepath.Join(manifests, "a.yaml"), service("web", image+"replicas: 0"))
	boot := func() {
		w.succeeds(w.Reboot())
		w.start("--manifests", manifests)
	}
	cluster := func() string {
		w.ready()
		return only[v1.Cluster](w, "clusters").Spec.ID
	}
	w.mountDisk(w.DataDir)
	w.start("--manifests", manifests)
	first := cluster()

	boot()
	w.awaitWaitingForDisk(w.DataDir)
	contains(t, "warrenctl", w.try("get", "services").err, "waits for its disk")
	w.mountDisk(w.DataDir)
	if got := cluster(); got != first {
		t.Fatalf("cluster = %s with the disk, want %s", got, first)
	}

	boot()
	w.awaitWaitingForDisk(w.DataDir)
	contains(t, "reset", w.warrenExits(1, "reset", "--yes").err, "try: warren stop")
	w.warrenExits(0, "stop", "--all")
	contains(t, "recover", w.warrenExits(1, "recover").err, "waits for its disk")
	contains(t, "recover", w.warrenExits(1, "recover", "--without-disk").err, "there is no node")
	w.checkEmpty(w.DataDir)
	w.warrenExits(0, "reset", "--yes")
	boot()
	if cluster() == first {
		t.Error("the cluster has survived a reset")
	}
}

func TestRecoverWithoutDataDisk(t *testing.T) {
	t.Parallel()
	w := newTestNode(t)
	w.mountDisk(w.DataDir)
	w.start()
	w.ready()
	first := only[v1.Cluster](w, "clusters").Spec.ID
	file, pass := filepath.Join(t.TempDir(), "a.backup"), filepath.Join(t.TempDir(), "passphrase")
	write(t, pass, "a passphrase that is long enough\n")
	w.Ctl("backup", "create", "-o", file, "--passphrase-file", pass)
	w.succeeds(w.Reboot())
	restore := []string{"recover", "--from", file, "--passphrase-file", pass}
	contains(t, "recover", w.warrenExits(1, restore...).err, "--from BACKUP --without-disk")
	contains(t, "recover", w.warrenExits(1, append(restore, "--force")...).err, "waits for its disk")
	w.checkEmpty(w.DataDir)
	w.warrenExits(0, append(restore, "--without-disk")...)
	w.start()
	w.ready()
	if got := only[v1.Cluster](w, "clusters").Spec.ID; got != first {
		t.Errorf("cluster = %s, want %s", got, first)
	}
}

func TestBootWithoutVolumesDisk(t *testing.T) {
	t.Parallel()
	w := newTestNode(t)
	volumes := filepath.Join(w.DataDir, "volumes")
	w.mountDisk(volumes)
	w.start()
	w.ready()
	w.succeeds(w.Reboot())
	w.start()
	w.awaitWaitingForDisk(volumes)
	w.warrenExits(0, "stop", "--tasks")
	w.checkEmpty(volumes)
	w.warrenExits(0, "recover", "--without-disk")
	w.start()
	w.ready()
}

// TestJoinWithoutDataDisk boots a worker with the command that it has joined with.
func TestJoinWithoutDataDisk(t *testing.T) {
	t.Parallel()
	c := harness.New(t)
	m, w := c.Add("m"), &testNode{Node: c.Add("a")}
	m.StartManager()
	m.AwaitNodes(v1.NodeReady, "m")
	token := strings.TrimSpace(m.Ctl("token", "create", "--role", "worker"))
	join := []string{"join", m.APIAddress(), "--token", token, "--node-name", "a"}
	w.mountDisk(w.DataDir)
	w.warrenExits(0, append(join, "--no-run")...)
	w.succeeds(w.Reboot())
	contains(t, "join", w.warrenExits(1, append(join, "--no-run")...).err, "waits for its disk")
	w.Start(join...)
	w.awaitWaitingForDisk(w.DataDir)
	w.mountDisk(w.DataDir)
	w.awaitLog("node is up", "role=worker")
	m.AwaitNodes(v1.NodeReady, "a")
}
