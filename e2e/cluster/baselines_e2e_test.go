//go:build e2e

package cluster

import (
	"bytes"
	"crypto/rand"
	"errors"
	"os"
	"path/filepath"
	"testing"

	"github.com/prometheus/procfs"
	"golang.org/x/sys/unix"

	v1 "warren.io/warren/apis/v1"
	"warren.io/warren/e2e/harness"
)

const pooledTableSize = 48 << 20

// pooledSite has the volume db in a pool on the worker a, with one large file.
type pooledSite struct{ backedUpSite }

func newPooledSite(t *testing.T, manifest string) pooledSite {
	c := harness.New(t)
	s := pooledSite{backedUpSite{Cluster: c, m: c.Add("m"), a: c.Add("a")}}
	_, err := s.a.AddDisk()
	harness.Must(s.T, err)
	s.a.Flags = []string{"--volume-pool", "512Mi"}
	s.m.StartCluster(s.a)
	s.m.ImportImage(s.m)
	s.m.Apply(manifest, "--wait")
	c.Await("the volume has data", func() bool { return s.m.VolumeStatus("db").Made })
	s.data = s.m.VolumeStatus("db").Path
	s.write("table", pooledTableSize)
	return s
}

func (s pooledSite) openTable() *os.File {
	table, err := os.OpenFile(filepath.Join(s.data, "table"), os.O_RDWR, 0)
	harness.Must(s.T, err)
	return table
}

func (s pooledSite) updateTable() {
	table := s.openTable()
	defer table.Close()
	for at := int64(0); at < pooledTableSize; at += pooledTableSize / 8 {
		_, err := table.WriteAt([]byte(rand.Text()), at)
		harness.Must(s.T, err)
	}
}

// readDuring returns what warren on a has read meanwhile, from the page cache, too.
func (s pooledSite) readDuring(work func()) uint64 {
	warren, err := procfs.NewProc(s.a.Cmd.Process.Pid)
	harness.Must(s.T, err)
	before, err := warren.IO()
	harness.Must(s.T, err)
	work()
	after, err := warren.IO()
	harness.Must(s.T, err)
	s.T.Logf("a has read %d KiB", (after.RChar-before.RChar)>>10)
	return after.RChar - before.RChar
}

func (s pooledSite) backUpChange() {
	s.updateTable()
	s.m.Ctl("backup", "run", "hourly")
}

func (s pooledSite) hasBaselines() bool {
	files, _ := filepath.Glob(filepath.Join(s.a.DataDir, "volumes/.gone-baselines/*/*"))
	return len(files) > 0
}

// startBackups makes backups until the table has a baseline.
func (s pooledSite) startBackups() {
	s.applyTarget("hourly", "node://m", "every: 1h", nil)
	s.Await("the table has a baseline", func() bool {
		s.backUpChange()
		return s.hasBaselines()
	})
}

// TestBackupsInPoolReadChanges also fills the pool, which costs the baselines but no backup.
func TestBackupsInPoolReadChanges(t *testing.T) {
	t.Parallel()
	s := newPooledSite(t, pinnedRows)
	s.startBackups()
	wantCheapBackup := func(when string) {
		if read := s.readDuring(s.backUpChange); read > pooledTableSize/8 {
			t.Errorf("%s: a backup has read %d bytes, want a small part of %d", when, read, pooledTableSize)
		}
	}
	wantCheapBackup("at first")

	filler, err := os.Create(filepath.Join(s.data, "filler"))
	for zeros := make([]byte, 1<<20); err == nil; {
		_, err = filler.Write(zeros)
	}
	if filler.Close(); !errors.Is(err, unix.ENOSPC) {
		t.Fatal(err)
	}
	s.Await("the full pool has no baselines", func() bool { return !s.hasBaselines() })
	harness.Must(s.T, os.Remove(filler.Name()))
	s.startBackups()
	wantCheapBackup("with room again")
}

// TestMoveFromPoolReadsOnce changes a file before the last pass of a move.
func TestMoveFromPoolReadsOnce(t *testing.T) {
	t.Parallel()
	// The task ignores this signal, and so holds up the last pass until it is killed.
	s := newPooledSite(t, pinnedRows+"  stopSignal: SIGWINCH\n  stopGracePeriod: 10m\n")
	task := onlyTask(s.a)
	var want []byte
	read := s.readDuring(func() {
		s.m.Ctl("volume", "move", "db", "--to", "m", "--no-wait")
		s.Await("the early passes are over", func() bool { return s.m.VolumeStatus("db").Move.Phase == v1.MoveStopping })
		s.updateTable()
		var err error
		want, err = os.ReadFile(filepath.Join(s.data, "table"))
		harness.Must(s.T, err)
		s.a.KillTask(task)
		awaitRowCount(s.m, "0")
	})
	if read < pooledTableSize || read > pooledTableSize*5/4 {
		t.Errorf("the move has read %d bytes, want little more than %d", read, pooledTableSize)
	}
	s.Await("the table is on m with its last change", func() bool {
		got, _ := os.ReadFile(filepath.Join(s.m.VolumeStatus("db").Path, "table"))
		return bytes.Equal(got, want)
	})
}
