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
)

// TestRestoreOfLostData restores a lost directory and the deleted volume of a slot, with the services in place.
func TestRestoreOfLostData(t *testing.T) {
	t.Parallel()
	dir, pass := backupDir(t)
	w, file := startNode(t), filepath.Join(dir, "db.volume")
	w.Apply(withVolume("db", ""))
	w.addRowTo("db", "0")
	w.Ctl("volume", "backup", "db", "-o", file, "--passphrase-file", pass)
	if err := os.RemoveAll(filepath.Dir(w.dataDirOf("db"))); err != nil {
		t.Fatal(err)
	}
	if r := w.try("volume", "export", "db"); r.code != 1 || !strings.Contains(r.err, "its data is lost") {
		t.Errorf("an export of lost data: %+v", r)
	}
	w.awaitCause("volume/db", "its data is lost")
	w.Ctl("delete", "task/"+w.awaitTask("db", "runs", ready).Metadata.Name)
	w.awaitCause("service/db", "try: warrenctl volume restore db --from "+file, "its data is lost")
	w.Ctl("volume", "restore", "db", "--from", file, "--passphrase-file", pass)
	w.Apply(withVolume("db", ""), "--wait")
	w.awaitCount("db", "1")
	contains(t, "why", w.Ctl("why", "volume/db"), "has its data on node n1")

	w.Apply(strings.Replace(withVolume("slots", "perSlot: true"), "mounts:", "replicas: 0\n  mounts:", 1))
	w.Ctl("volume", "restore", "slots-1", "--from", file, "--passphrase-file", pass)
	w.Ctl("scale", "service/slots=1")
	w.awaitCount("slots", "1")
	r := w.try("volume", "restore", "slots-1", "--from", file, "--passphrase-file", pass)
	if r.code != 0 || !strings.Contains(r.err, "warning: "+file+" is a backup of volume db") {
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
		old.addRowTo(name, "0")
	}
	old.Ctl("volume", "backup", "a", "-o", dir+"/z-older.volume", "--passphrase-file", pass)
	old.addRowTo("a", "1")
	old.Ctl("volume", "backup", "a", "-o", dir+"/a.volume", "--passphrase-file", pass)
	late := filepath.Join(t.TempDir(), "b.volume")
	old.Ctl("volume", "backup", "b", "-o", late, "--passphrase-file", pass)
	old.Ctl("backup", "create", "-o", dir+"/warren.backup", "--passphrase-file", pass)
	old.KillWarren()

	w := newTestNode(t)
	if r := w.run("", artifacts.Warren, "recover", "--from", dir+"/warren.backup", "--passphrase-file", pass); r.code != 0 {
		t.Fatalf("%+v", r)
	}
	w.start()
	w.ready()
	w.Ctl("image", "import", artifacts.HelloTar)
	restore := []string{"volume", "restore", "--from", dir, "--passphrase-file", pass, "--timeout", "90s"}
	if r := w.try(restore...); r.code != 1 || !strings.Contains(r.out, "volume/a restored") || !strings.Contains(r.err, "the data of volume b is gone") {
		t.Errorf("with a backup missing: %+v", r)
	}
	w.addRowTo("a", "2")
	if data, err := os.ReadFile(late); err != nil || os.WriteFile(dir+"/b.volume", data, 0o600) != nil {
		t.Fatal(err)
	}
	contains(t, "the second run", w.Ctl(restore...), "volume/a unchanged", "volume/b restored")
	w.awaitCount("a", "3")
	w.awaitCount("b", "1")
	if r := w.try(restore...); r.code != 1 || !strings.Contains(r.err, "nothing was restored") {
		t.Errorf("with nothing to do: %+v", r)
	}
	w.Ctl(append(restore, "--replace")...)
	w.awaitCount("a", "2")
}

// TestRestoreSiteAfterEmptyStart recovers from a backup of the cluster that is older than the data of a volume.
func TestRestoreSiteAfterEmptyStart(t *testing.T) {
	t.Parallel()
	dir, pass := backupDir(t)
	old := startNode(t)
	old.Apply(strings.Replace(withVolume("db", ""), "mounts:", "replicas: 0\n  mounts:", 1))
	old.Ctl("backup", "create", "-o", dir+"/warren.backup", "--passphrase-file", pass)
	old.Ctl("scale", "service/db=1")
	old.addRowTo("db", "0")
	old.Ctl("volume", "backup", "db", "-o", dir+"/db.volume", "--passphrase-file", pass)
	made := time.Now()
	old.KillWarren()

	w := newTestNode(t)
	if r := w.run("", artifacts.Warren, "recover", "--from", dir+"/warren.backup", "--passphrase-file", pass); r.code != 0 {
		t.Fatalf("%+v", r)
	}
	w.start()
	w.ready()
	w.Ctl("image", "import", artifacts.HelloTar)
	w.Await("the backup is older than a second", func() bool { return time.Since(made) > time.Second })
	w.Ctl("scale", "service/db=1")
	w.awaitCount("db", "0")
	if r := w.try("volume", "restore", "--from", dir, "--passphrase-file", pass); r.code != 1 || !strings.Contains(r.err, "it started empty") {
		t.Errorf("%+v", r)
	}
}

// TestStrayDataAfterRecovery recovers a cluster from before a volume was deleted and applied again, and then rebuilds its machine.
func TestStrayDataAfterRecovery(t *testing.T) {
	t.Parallel()
	dir, pass := backupDir(t)
	w, restore := startNode(t), []string{"volume", "restore", "--from", dir, "--passphrase-file", pass}
	w.Apply(withVolume("db", ""))
	w.addRowTo("db", "0")
	w.Ctl("volume", "backup", "db", "-o", dir+"/first.volume", "--passphrase-file", pass)
	w.Ctl("backup", "create", "-o", dir+"/warren.backup", "--passphrase-file", pass)
	w.Ctl("delete", "service/db", "volume/db", "--wait")
	w.Apply(withVolume("db", ""))
	w.addRowTo("db", "1")
	id := filepath.Base(filepath.Dir(w.dataDirOf("db")))
	w.Ctl("volume", "backup", "db", "-o", dir+"/second.volume", "--passphrase-file", pass)
	contains(t, "backups that descend from one another", w.try(restore...).out, "volume/db unchanged")
	w.addRowTo("db", "2")
	w.terminate()
	w.runWarren("recover", "--from", dir+"/warren.backup", "--passphrase-file", pass, "--force")
	w.start()
	w.ready()
	if r := w.try(restore...); r.code != 1 || !strings.Contains(r.err, id+" on node n1") {
		t.Errorf("a restore beside stray data: %+v", r)
	}
	w.awaitCause("volume/db", "try: warrenctl volume adopt db "+id)
	w.Ctl("volume", "adopt", "db", id)
	w.awaitCount("db", "3")
	w.KillWarren()

	w = startNode(t)
	w.Apply(withVolume("db", ""), "--wait")
	w.Ctl("volume", "backup", "db", "-o", dir+"/empty.volume", "--passphrase-file", pass)
	for _, more := range [][]string{nil, {"db"}, {"--replace"}} {
		if r := w.try(append(restore, more...)...); r.code != 1 || !strings.Contains(r.err, "empty.volume") || !strings.Contains(r.err, "second.volume") {
			t.Errorf("%q with the backups of two clusters: %+v", more, r)
		}
	}
	w.Ctl("volume", "restore", "db", "--from", dir+"/second.volume", "--passphrase-file", pass)
	w.addRowTo("db", "2")
	w.Ctl("volume", "backup", "db", "-o", dir+"/third.volume", "--passphrase-file", pass)
	contains(t, "after the choice", w.Ctl(append(restore, "db")...), "third.volume")
}

// TestBackupWithoutRoom backs up a volume that is larger than the free space of its disk.
func TestBackupWithoutRoom(t *testing.T) {
	t.Parallel()
	dir, pass := backupDir(t)
	w, file := newTestNode(t), filepath.Join(dir, "db.volume")
	if err := os.MkdirAll(w.DataDir+"/volumes", 0o700); err != nil {
		t.Fatal(err)
	}
	w.mountTmpfs(w.DataDir+"/volumes", "32m")
	w.start()
	w.ready()
	w.Ctl("image", "import", artifacts.HelloTar)
	w.Apply(withVolume("db", ""))
	w.addRowTo("db", "0")
	w.Await("the data is known", func() bool { return only[v1.Volume](w, "volumes").Status.Made })
	noise := make([]byte, 20<<20)
	_, _ = rand.Read(noise) // never fails
	write(t, w.dataDirOf("db")+"/large", string(noise))
	backup := []string{"volume", "backup", "db", "-o", file, "--passphrase-file", pass}
	if r := w.try(backup...); r.code != 1 || !strings.Contains(r.err, "not enough space") || !strings.Contains(r.err, "--stop-tasks") {
		t.Errorf("while a task writes: %+v", r)
	}
	w.Ctl(append(backup, "--stop-tasks")...)
	contains(t, "the backup", w.Ctl("volume", "verify", file, "--passphrase-file", pass), "20", "ok: complete")
	w.awaitCount("db", "1")
	if r := w.try("volume", "backup", "db", "--to-node", "n1", "--stop-tasks", "--passphrase-file", pass); r.code != 1 || !strings.Contains(r.err, "stay free") {
		t.Errorf("a backup to the same disk: %+v", r)
	}
	if parts, _ := filepath.Glob(w.DataDir + "/volumes/backups/.*"); len(parts) > 0 {
		t.Errorf("it has left %q", parts)
	}
	if n := len(w.Ctl("volume", "export", "db", "--stop-tasks")); n < 20<<20 {
		t.Errorf("the export has %d bytes", n)
	}
	if r := w.try("volume", "restore", "db", "--from", file, "--passphrase-file", pass); r.code != 1 {
		t.Errorf("a restore without room: %+v", r)
	}
	w.addRowTo("db", "1")
}
