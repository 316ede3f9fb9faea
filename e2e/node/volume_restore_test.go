//go:build e2e

package node

import (
	"crypto/rand"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	v1 "warren.io/warren/apis/v1"
	"warren.io/warren/e2e/artifacts"
	"warren.io/warren/e2e/harness"
)

// TestRestoreOfLostData restores a lost directory and the deleted volume of a slot, with the services in place.
func TestRestoreOfLostData(t *testing.T) {
	t.Parallel()
	dir, pass := backupDir(t)
	w, file := startNode(t), filepath.Join(dir, "db.volume")
	w.Apply(withVolume("db", ""))
	addRowTo(w, "db", "0")
	w.Ctl("volume", "backup", "db", "-o", file, "--passphrase-file", pass)
	if err := os.RemoveAll(filepath.Dir(dataDirOf(w, "db"))); err != nil {
		t.Fatal(err)
	}
	if r := w.Try("volume", "export", "db"); r.Code != 1 || !strings.Contains(r.Stderr, "its data is lost") {
		t.Errorf("an export of lost data: %+v", r)
	}
	awaitCause(w, "volume/db", "its data is lost")
	w.Ctl("delete", "task/"+w.AwaitTask("db", "runs", ready).Metadata.Name)
	awaitCause(w, "service/db", "try: warrenctl volume restore db --from "+file, "its data is lost")
	w.Ctl("volume", "restore", "db", "--from", file, "--passphrase-file", pass)
	w.Apply(withVolume("db", ""), "--wait")
	awaitCount(w, "db", "1")
	contains(t, "why", w.Ctl("why", "volume/db"), "has its data on node n1")

	w.Apply(strings.Replace(withVolume("slots", "perSlot: true"), "mounts:", "replicas: 0\n  mounts:", 1))
	w.Ctl("volume", "restore", "slots-1", "--from", file, "--passphrase-file", pass)
	w.Ctl("scale", "service/slots=1")
	awaitCount(w, "slots", "1")
	r := w.Try("volume", "restore", "slots-1", "--from", file, "--passphrase-file", pass)
	if r.Code != 0 || !strings.Contains(r.Stderr, "warning: "+file+" is a backup of volume db") {
		t.Errorf("the backup of another volume: %+v", r)
	}
}

// TestRestoreSite brings a site back on a new machine from one directory.
func TestRestoreSite(t *testing.T) {
	t.Parallel()
	dir, pass := backupDir(t)
	old := startNode(t)
	for _, name := range []string{"a", "b"} {
		old.Apply(withVolume(name, ""))
		addRowTo(old, name, "0")
	}
	old.Ctl("volume", "backup", "a", "-o", dir+"/z-older.volume", "--passphrase-file", pass)
	addRowTo(old, "a", "1")
	old.Ctl("volume", "backup", "a", "-o", dir+"/a.volume", "--passphrase-file", pass)
	late := filepath.Join(t.TempDir(), "b.volume")
	old.Ctl("volume", "backup", "b", "-o", late, "--passphrase-file", pass)
	old.Ctl("backup", "create", "-o", dir+"/warren.backup", "--passphrase-file", pass)
	old.KillWarren()

	w := harness.New(t).Add("a")
	if r := w.Warren("recover", "--from", dir+"/warren.backup", "--passphrase-file", pass); r.Code != 0 {
		t.Fatalf("%+v", r)
	}
	w.StartAlone()
	w.AwaitReady()
	w.Ctl("image", "import", artifacts.HelloTar)
	restore := []string{"volume", "restore", "--from", dir, "--passphrase-file", pass, "--timeout", "90s"}
	if r := w.Try(restore...); r.Code != 1 || !strings.Contains(r.Out, "volume/a restored") || !strings.Contains(r.Stderr, "the data of volume b is gone") {
		t.Errorf("with a backup missing: %+v", r)
	}
	addRowTo(w, "a", "2")
	if data, err := os.ReadFile(late); err != nil || os.WriteFile(dir+"/b.volume", data, 0o600) != nil {
		t.Fatal(err)
	}
	contains(t, "the second run", w.Ctl(restore...), "volume/a unchanged", "volume/b restored")
	awaitCount(w, "a", "3")
	awaitCount(w, "b", "1")
	if r := w.Try(restore...); r.Code != 1 || !strings.Contains(r.Stderr, "nothing was restored") {
		t.Errorf("with nothing to do: %+v", r)
	}
	w.Ctl(append(restore, "--replace")...)
	awaitCount(w, "a", "2")
}

// TestRestoreSiteAfterEmptyStart recovers from a backup of the cluster that is older than the data of a volume.
func TestRestoreSiteAfterEmptyStart(t *testing.T) {
	t.Parallel()
	dir, pass := backupDir(t)
	old := startNode(t)
	old.Apply(strings.Replace(withVolume("db", ""), "mounts:", "replicas: 0\n  mounts:", 1))
	old.Ctl("backup", "create", "-o", dir+"/warren.backup", "--passphrase-file", pass)
	old.Ctl("scale", "service/db=1")
	addRowTo(old, "db", "0")
	old.Ctl("volume", "backup", "db", "-o", dir+"/db.volume", "--passphrase-file", pass)
	made := time.Now()
	old.KillWarren()

	w := harness.New(t).Add("a")
	if r := w.Warren("recover", "--from", dir+"/warren.backup", "--passphrase-file", pass); r.Code != 0 {
		t.Fatalf("%+v", r)
	}
	w.StartAlone()
	w.AwaitReady()
	w.Ctl("image", "import", artifacts.HelloTar)
	w.Await("the backup is older than a second", func() bool { return time.Since(made) > time.Second })
	w.Ctl("scale", "service/db=1")
	awaitCount(w, "db", "0")
	if r := w.Try("volume", "restore", "--from", dir, "--passphrase-file", pass); r.Code != 1 || !strings.Contains(r.Stderr, "it started empty") {
		t.Errorf("%+v", r)
	}
}

// TestStrayDataAfterRecovery recovers a cluster from before a volume was deleted and applied again, and then rebuilds its machine.
func TestStrayDataAfterRecovery(t *testing.T) {
	t.Parallel()
	dir, pass := backupDir(t)
	w, restore := startNode(t), []string{"volume", "restore", "--from", dir, "--passphrase-file", pass}
	w.Apply(withVolume("db", ""))
	addRowTo(w, "db", "0")
	w.Ctl("volume", "backup", "db", "-o", dir+"/first.volume", "--passphrase-file", pass)
	w.Ctl("backup", "create", "-o", dir+"/warren.backup", "--passphrase-file", pass)
	w.Ctl("delete", "service/db", "volume/db", "--wait")
	w.Apply(withVolume("db", ""))
	addRowTo(w, "db", "1")
	id := filepath.Base(filepath.Dir(dataDirOf(w, "db")))
	w.Ctl("volume", "backup", "db", "-o", dir+"/second.volume", "--passphrase-file", pass)
	contains(t, "backups that descend from one another", w.Try(restore...).Out, "volume/db unchanged")
	addRowTo(w, "db", "2")
	w.Terminate()
	w.Warren("recover", "--from", dir+"/warren.backup", "--passphrase-file", pass, "--force").Must().Text()
	w.StartAlone()
	w.AwaitReady()
	if r := w.Try(restore...); r.Code != 1 || !strings.Contains(r.Stderr, id+" on node n1") {
		t.Errorf("a restore beside stray data: %+v", r)
	}
	awaitCause(w, "volume/db", "try: warrenctl volume adopt db "+id)
	w.Ctl("volume", "adopt", "db", id)
	awaitCount(w, "db", "3")
	w.KillWarren()

	w = startNode(t)
	w.Apply(withVolume("db", ""), "--wait")
	w.Ctl("volume", "backup", "db", "-o", dir+"/empty.volume", "--passphrase-file", pass)
	for _, more := range [][]string{nil, {"db"}, {"--replace"}} {
		if r := w.Try(append(restore, more...)...); r.Code != 1 || !strings.Contains(r.Stderr, "empty.volume") || !strings.Contains(r.Stderr, "second.volume") {
			t.Errorf("%q with the backups of two clusters: %+v", more, r)
		}
	}
	w.Ctl("volume", "restore", "db", "--from", dir+"/second.volume", "--passphrase-file", pass)
	addRowTo(w, "db", "2")
	w.Ctl("volume", "backup", "db", "-o", dir+"/third.volume", "--passphrase-file", pass)
	contains(t, "after the choice", w.Ctl(append(restore, "db")...), "third.volume")
}

// TestBackupWithoutRoom backs up a volume that is larger than the free space of its disk.
func TestBackupWithoutRoom(t *testing.T) {
	t.Parallel()
	dir, pass := backupDir(t)
	w, file := harness.New(t).Add("a"), filepath.Join(dir, "db.volume")
	if err := os.MkdirAll(w.DataDir+"/volumes", 0o700); err != nil {
		t.Fatal(err)
	}
	mountTmpfs(w, w.DataDir+"/volumes", "32m")
	w.StartAlone()
	w.AwaitReady()
	w.Ctl("image", "import", artifacts.HelloTar)
	w.Apply(withVolume("db", ""))
	addRowTo(w, "db", "0")
	w.Await("the data is known", func() bool { return harness.First[v1.Volume](w, "volumes").Status.Made })
	noise := make([]byte, 20<<20)
	_, _ = rand.Read(noise) // never fails
	write(t, dataDirOf(w, "db")+"/large", string(noise))
	backup := []string{"volume", "backup", "db", "-o", file, "--passphrase-file", pass}
	if r := w.Try(backup...); r.Code != 1 || !strings.Contains(r.Stderr, "not enough space") || !strings.Contains(r.Stderr, "--stop-tasks") {
		t.Errorf("while a task writes: %+v", r)
	}
	w.Ctl(append(backup, "--stop-tasks")...)
	contains(t, "the backup", w.Ctl("volume", "verify", file, "--passphrase-file", pass), "20", "ok: complete")
	awaitCount(w, "db", "1")
	if r := w.Try("volume", "backup", "db", "--to-node", "n1", "--stop-tasks", "--passphrase-file", pass); r.Code != 1 || !strings.Contains(r.Stderr, "stay free") {
		t.Errorf("a backup to the same disk: %+v", r)
	}
	if parts, _ := filepath.Glob(w.DataDir + "/volumes/backups/.*"); len(parts) > 0 {
		t.Errorf("it has left %q", parts)
	}
	if n := len(w.Ctl("volume", "export", "db", "--stop-tasks")); n < 20<<20 {
		t.Errorf("the export has %d bytes", n)
	}
	if r := w.Try("volume", "restore", "db", "--from", file, "--passphrase-file", pass); r.Code != 1 {
		t.Errorf("a restore without room: %+v", r)
	}
	addRowTo(w, "db", "1")
}
