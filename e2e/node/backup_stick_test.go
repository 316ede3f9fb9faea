//go:build e2e

package node

import (
	"os"
	"strings"
	"testing"

	"golang.org/x/sys/unix"
)

// TestBackupsToAStick checks that the first backup of a kiosk has its manifests, and that no kind of backup is written
// beneath the mount point of a missing stick.
func TestBackupsToAStick(t *testing.T) {
	t.Parallel()
	_, pass := backupDir(t)
	stick, boot := t.TempDir(), t.TempDir()
	plugIn := func() {
		if err := unix.Mount("stick", stick, "tmpfs", 0, "size=256m"); err != nil {
			t.Fatal(err)
		}
	}
	plugIn()
	t.Cleanup(func() { unix.Unmount(stick, unix.MNT_DETACH) })
	write(t, boot+"/site.yaml", "apiVersion: warren.io/v1\nkind: Volume\nmetadata: {name: other}\n")
	flags := []string{"--manifests", boot, "--allow-host-path", stick, "--backup-dir", stick, "--backup-passphrase-file", pass}
	w := startNode(t, flags...)
	w.Await("the first backup", func() bool { return len(backupsIn(t, stick)) > 0 })
	contains(t, "the first backup", strings.ToLower(w.Ctl("backup", "verify", backupsIn(t, stick)[0], "--passphrase-file", pass)), "volume")

	w.Ctl("create", "secret", "vault", "--from-file", "pass="+pass)
	w.Apply("apiVersion: warren.io/v1\nkind: Volume\nmetadata: {name: db}\n" +
		"spec: {backup: {every: 2s, directory: " + stick + ", passphrase: {secret: vault, key: pass}}}\n")
	w.Apply(service("db", keepsRows))
	isListed := func() bool { return strings.Contains(w.Ctl("get", "node/n1", "-o", "json"), stick+"/warren-") }
	w.Await("the node lists a backup", isListed)

	w.KillWarren()
	if err := unix.Unmount(stick, unix.MNT_DETACH); err != nil {
		t.Fatal(err)
	}
	w.StartAlone(flags...)
	w.AwaitReady()
	missing := "not mounted at " + stick
	awaitCause(w, "volume/db", missing)
	w.Await("the check warns", func() bool { _, message := w.Check("backup"); return strings.Contains(message, missing) })
	w.Await("the node lists no backup", func() bool { return !isListed() })
	if w.Try("volume", "backup", "db", "--to-directory", stick, "--passphrase-file", pass).Code == 0 {
		t.Error("a backup by hand succeeds without the stick")
	}
	if beneath, _ := os.ReadDir(stick); len(beneath) > 0 {
		t.Errorf("beneath the mount point: %v", beneath)
	}
	plugIn()
	w.Await("a new stick gets a backup", isListed)
}
