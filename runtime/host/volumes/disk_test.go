package volumes

import (
	"os"
	"path/filepath"
	"strconv"
	"testing"

	"github.com/go-logr/logr"

	"warren.io/warren/runtime/host"
	"warren.io/warren/runtime/host/volumes/custody"
	"warren.io/warren/runtime/host/volumes/custody/custodytest"
)

func TestDiskConformance(t *testing.T) {
	t.Parallel()
	custodytest.Run(t, func(t *testing.T) custodytest.Node { return testNode{t, quickDir(t)} })
}

// quickDir returns a directory in memory if it can. The suite syncs thousands of times, and cuts no real power.
func quickDir(t *testing.T) string {
	t.Helper()
	dir, err := os.MkdirTemp("/dev/shm", "warren-custody-") //nolint:usetesting // t.TempDir is on disk
	if err != nil {
		return t.TempDir()
	}
	t.Cleanup(func() { _ = os.RemoveAll(dir) })
	return dir
}

// testNode has each number in a file "a", and 0 as no file.
type testNode struct {
	t       *testing.T
	dataDir string
}

func (n testNode) Disk(v host.Volume) custody.Disk {
	k := Open(n.dataDir, logr.Discard())
	k.Snapshots(noTasks{})
	k.env.views.set([]host.Volume{v})
	return &disk{custodian: k.custodian, ctx: n.t.Context(), v: v, fill: write("0")}
}

func (n testNode) data(at custody.Place) string {
	if at.Kind == custody.Snapshot {
		return SnapshotPath(n.dataDir, at.ID, at.Name)
	}
	return filepath.Join(foldersOf(n.dataDir).dirOf(at), contentDir)
}

func (n testNode) Read(at custody.Place) int64 {
	text, _ := os.ReadFile(filepath.Join(n.data(at), "a"))
	data, _ := strconv.ParseInt(string(text), 10, 64)
	return data
}

func (n testNode) Write(at custody.Place, data int64) {
	if err := write(strconv.FormatInt(data, 10))(n.data(at)); err != nil {
		n.t.Fatal(err)
	}
}

// Without its mark, nothing tells whether data has come in a later turn than the node knows of after a power cut.
func TestMoveKeepsDataWithDamagedMark(t *testing.T) {
	s, data := snapshotsOf(t, t.TempDir(), noTasks{})
	if err := os.WriteFile(filepath.Join(filepath.Dir(data), markFile), []byte("{"), 0o600); err != nil {
		t.Fatal(err)
	}
	v := host.Volume{Name: "db", UID: 7, Made: true, Turn: 5, Move: host.MoveFetch, From: "n2"}
	r := s.store.custodian.run(t.Context(), custody.Receive, v, nil)
	if r.Err != nil || !r.Copy.Exists || r.PutAside() == "" {
		t.Fatalf("error = %v after %v, want kept data and a new copy", r.Err, r.Events)
	}
	if got := read(t, filepath.Join(s.find(keptDir, r.PutAside()), contentDir)); got != "rows" {
		t.Errorf("the kept data has %q", got)
	}
}
