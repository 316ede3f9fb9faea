//go:build e2e

package node

import (
	"errors"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	v1 "warren.io/warren/apis/v1"
	"warren.io/warren/e2e/harness"
)

// countRows returns what a task has in its volume.
func countRows(w *harness.Node, t v1.Task) string {
	a := w.Visit("http://" + t.Status.Address + ":8080/rows")
	if a.Err != nil {
		return a.Err.Error()
	}
	return strings.TrimSpace(a.Body)
}

// TestVolumeBackup saves a database while it runs and restores it to a new volume: on demand, on the node, and by schedule.
func TestVolumeBackup(t *testing.T) {
	t.Parallel()
	dir, pass := backupDir(t)
	w := startNode(t, "--allow-host-path", dir)
	w.Ctl("create", "volume", "db")
	w.Apply(service("db", keepsRows))
	last, stop := startRowClient(w, "db")
	w.Await("rows", func() bool { return last.Load() > 100 })
	before := last.Load()
	file := filepath.Join(t.TempDir(), "db.volume")
	w.Ctl("volume", "backup", "db", "-o", file, "--passphrase-file", pass)
	w.Await("more rows", func() bool { return last.Load() > before+100 })
	stop()
	there := strings.TrimSpace(w.Ctl("volume", "backup", "db", "--to-directory", dir, "--passphrase-file", pass))
	w.Ctl("volume", "backup", "db", "--output", file+"2", "--passphrase-file", pass)
	contains(t, "what is in it", w.Ctl("volume", "verify", there, "--passphrase-file", pass), "volume", "db", "ok: complete and undamaged")

	for name, from := range map[string]string{"old": file, "new": there} {
		w.Ctl("volume", "restore", name, "--from", from, "--passphrase-file", pass)
		w.Apply(service(name, strings.Replace(keepsRows, "volume: db", "volume: "+name, 1)))
	}
	w.Await("the newer backup has all rows", func() bool {
		return countRows(w, w.AwaitTask("new", "runs", ready)) == countRows(w, w.AwaitTask("db", "runs", ready))
	})
	if n := countRows(w, w.AwaitTask("old", "runs", ready)); n == countRows(w, w.AwaitTask("db", "runs", ready)) {
		t.Errorf("the older backup has %s rows, too", n)
	}
	w.Ctl("volume", "restore", "new", "--from", file, "--passphrase-file", pass)
	w.Await("the service goes on with the older backup", func() bool {
		return countRows(w, w.AwaitTask("new", "runs", ready)) == countRows(w, w.AwaitTask("old", "runs", ready))
	})
	if out := w.Ctl("volume", "snapshots", "new"); strings.Contains(out, "backup-") || !strings.Contains(out, "before-restore") {
		t.Errorf("snapshots after a restore:\n%s", out)
	}
	write(t, pass+"2", "another passphrase\n")
	if r := w.Try("volume", "verify", file, "--passphrase-file", pass+"2"); r.Code == 0 || !strings.Contains(r.Stderr, "passphrase is wrong") {
		t.Errorf("another passphrase: %+v", r)
	}
}

// TestBackupLeftovers checks that a starting warren removes what abandoned backups and restores have left, and keeps what users made.
func TestBackupLeftovers(t *testing.T) {
	t.Parallel()
	w := startNode(t)
	w.Ctl("create", "volume", "db")
	w.Apply(service("db", keepsRows), "--wait")
	const old, young = "backup-20260102-030405.678", "backup-20260103-030405.678"
	long := time.Now().Add(-48 * time.Hour)
	age := func(dir string) {
		t.Helper()
		if err := os.Chtimes(dir, long, long); err != nil {
			t.Fatal(err)
		}
	}
	for _, name := range []string{old, young, "mine"} {
		w.Ctl("volume", "snapshot", "db", name)
		found, err := filepath.Glob(filepath.Join(w.DataDir, "volumes", "snapshots", "db-*", name))
		if err != nil || len(found) != 1 {
			t.Fatalf("%v %v", found, err)
		}
		write(t, filepath.Join(found[0], "snapshot.json"), `{"name": "`+name+`", "made": "`+long.UTC().Format(time.RFC3339)+`"}`)
		if name != young { // somebody has read it since
			age(found[0])
		}
	}
	restore := filepath.Join(w.DataDir, "volumes", ".restore-new-5")
	if err := os.Mkdir(restore, 0o700); err != nil {
		t.Fatal(err)
	}
	age(restore)
	w.KillWarren()
	w.StartAlone()
	w.AwaitReady()
	w.Await("the leftovers are gone", func() bool {
		_, err := os.Stat(restore)
		return errors.Is(err, os.ErrNotExist) && !strings.Contains(w.Ctl("volume", "snapshots", "db", "-o", "name"), old)
	})
	if out := w.Ctl("volume", "snapshots", "db", "-o", "name"); !strings.Contains(out, "db@mine\n") || !strings.Contains(out, "db@"+young+"\n") {
		t.Errorf("left are:\n%s", out)
	}
}
