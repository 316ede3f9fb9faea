//go:build e2e

package node

import (
	"errors"
	"os"
	"path/filepath"
	"strings"
	"testing"
)

// TestVolumeBackupsByThemselves checks how many scheduled backups are kept, and that a failure is reported.
func TestVolumeBackupsByThemselves(t *testing.T) {
	t.Parallel()
	dir := t.TempDir()
	w := startNode(t, "--allow-host-path", dir)
	w.Ctl("create", "volume", "db")
	w.Apply(service("db", keepsRows))
	own := filepath.Join(dir, "own")
	if err := os.Mkdir(own, 0o700); err != nil {
		w.T.Fatal(err)
	}
	w.Apply("apiVersion: warren.io/v1\nkind: Secret\nmetadata: {name: vault}\nspec: {stringData: {pass: correct horse battery}}\n---\n" +
		"apiVersion: warren.io/v1\nkind: Volume\nmetadata: {name: db}\nspec: {backup: {every: 1s, keep: 2, directory: " + own + ", passphrase: {secret: vault, key: pass}}}\n")
	files := func() []string {
		all, _ := filepath.Glob(own + "/*.volume")
		return all
	}
	w.Await("a backup", func() bool { return len(files()) > 0 })
	first := files()[0]
	w.Await("the first one has gone", func() bool { _, err := os.Stat(first); return err != nil })
	if n := len(files()); n > 3 {
		w.T.Errorf("%d backups are kept", n)
	}
	awaitCause(w, "volume/db", "on the same disk")
	if err := os.Rename(own, own+".away"); err != nil { // at once: a backup may be on its way
		w.T.Fatal(err)
	}
	w.Await("the failure is told", func() bool { return strings.Contains(w.Ctl("describe", "volume/db"), "does not exist on node n1") })
	contains(w.T, "events", w.Ctl("events"), "BackupFailed")
	contains(w.T, "metrics", w.Get("/metrics").Body, "\nwarren_volume_backup_failures_total ")
}

// TestScheduledAndManualBackups: retention keeps a backup made by hand, and a scheduled one restores with the file that its Secret was made from,
// also with a path beyond PATH_MAX.
func TestScheduledAndManualBackups(t *testing.T) {
	t.Parallel()
	dir, pass := t.TempDir(), filepath.Join(t.TempDir(), "pass")
	write(t, pass, "correct horse battery\n")
	w := startNode(t, "--allow-host-path", dir)
	w.Ctl("create", "volume", "db")
	w.Apply(service("db", keepsRows), "--wait")
	deep := strings.Repeat(strings.Repeat("d", 250)+"/", 20)
	inVolume := func(do func(*os.Root) error) {
		t.Helper()
		found, _ := filepath.Glob(filepath.Join(w.DataDir, "volumes", "db-*", "data"))
		if len(found) != 1 {
			t.Fatalf("the volume's data: %q", found)
		}
		root, err := os.OpenRoot(found[0])
		if err == nil {
			err = errors.Join(do(root), root.Close())
		}
		if err != nil {
			t.Fatalf("%.200v", err)
		}
	}
	inVolume(func(root *os.Root) error { return root.MkdirAll(deep, 0o755) })
	_, manual, _ := strings.Cut(strings.TrimSpace(w.Ctl("volume", "backup", "db", "--to-directory", dir, "--passphrase-file", pass)), ":")
	w.Ctl("create", "secret", "vault", "--from-file", "pass="+pass)
	w.Apply("apiVersion: warren.io/v1\nkind: Volume\nmetadata: {name: db}\n" +
		"spec: {backup: {every: 1s, keep: 1, directory: " + dir + ", passphrase: {secret: vault, key: pass}}}\n")
	first, saved := "", filepath.Join(t.TempDir(), "db.volume")
	w.Await("a scheduled backup", func() bool {
		all, _ := filepath.Glob(dir + "/*.volume")
		if len(all) == 0 {
			return false
		}
		first = all[len(all)-1]
		return first != manual && os.Link(first, saved) == nil
	})
	w.Await("retention removes it", func() bool { _, err := os.Stat(first); return err != nil })
	if _, err := os.Stat(manual); err != nil {
		t.Errorf("the backup made by hand: %v", err)
	}
	w.Apply("apiVersion: warren.io/v1\nkind: Volume\nmetadata: {name: db}\nspec: {}\n")
	inVolume(func(root *os.Root) error { return root.Remove(deep) })
	w.Ctl("volume", "restore", "db", "--from", saved, "--passphrase-file", pass)
	inVolume(func(root *os.Root) error { _, err := root.Stat(deep); return err })
}
