//go:build e2e

package node

import (
	"crypto/rand"
	"os"
	"path/filepath"
	"testing"

	v1 "warren.io/warren/apis/v1"
	"warren.io/warren/e2e/artifacts"
	"warren.io/warren/e2e/harness"
)

// TestRestoreWithoutRoom restores a volume that is larger than the free space of its disk. Its data is given up only
// on request, and only for a backup that is intact and then fits.
func TestRestoreWithoutRoom(t *testing.T) {
	t.Parallel()
	dir, pass := backupDir(t)
	w, file := harness.New(t).Add("a"), filepath.Join(dir, "db.volume")
	if err := os.MkdirAll(w.DataDir+"/volumes", 0o700); err != nil {
		t.Fatal(err)
	}
	mountTmpfs(w, w.DataDir+"/volumes", "16m")
	w.StartAlone()
	w.AwaitReady()
	w.Ctl("image", "import", artifacts.HelloTar)
	w.Apply(withVolume("db", ""))
	addRowTo(w, "db", "0")
	w.Await("the data is known", func() bool { return harness.First[v1.Volume](w, "volumes").Status.Made })
	noise, large := make([]byte, 10<<20), dataDirOf(w, "db")+"/large"
	_, _ = rand.Read(noise) // never fails
	write(t, large, string(noise))
	w.Ctl("volume", "backup", "db", "-o", file, "--stop-tasks", "--passphrase-file", pass)
	addRowTo(w, "db", "1")
	restore := func(from string, code int, flags ...string) string {
		t.Helper()
		r := w.Try(append([]string{"volume", "restore", "db", "--from", from, "--passphrase-file", pass}, flags...)...)
		if r.Code != code {
			t.Fatalf("restore %q = %+v, want exit code %d", flags, r, code)
		}
		return r.Stderr
	}
	contains(t, "the refusal", restore(file, 1), "it takes 10", "are free", "try: --discard-current")

	damaged, err := os.ReadFile(file)
	if err != nil {
		t.Fatal(err)
	}
	damaged[len(damaged)/3]++
	write(t, file+".damaged", string(damaged))
	contains(t, "a damaged backup", restore(file+".damaged", 1, "--discard-current"), "nothing was discarded")

	elsewhere := w.DataDir + "/volumes/other"
	if err := os.Rename(large, elsewhere); err != nil {
		t.Fatal(err)
	}
	contains(t, "a disk that others fill", restore(file, 1, "--discard-current"), "does not help")
	if err := os.Rename(elsewhere, large); err != nil {
		t.Fatal(err)
	}
	awaitCount(w, "db", "2")

	contains(t, "the restore", restore(file, 0, "--discard-current"), "discarded 10")
	awaitCount(w, "db", "1")
}
