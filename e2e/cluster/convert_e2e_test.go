//go:build e2e

package cluster

import (
	"fmt"
	"net/http"
	"path/filepath"
	"strings"
	"testing"

	v1 "warren.io/warren/apis/v1"
	"warren.io/warren/e2e/harness"
)

// TestConvertVolume gives a database on ext4 a standby, and follows the advice of apply. Its storage then outlasts a
// restore and a switchover, until the node is told to have no pool.
func TestConvertVolume(t *testing.T) {
	t.Parallel()
	c := harness.New(t)
	m, a := c.Add("m"), c.Add("a")
	for _, x := range []*harness.Node{m, a} {
		_, err := x.AddDisk()
		harness.Must(c.T, err)
	}
	m.StartCluster(a)
	m.ImportImage(m)
	awaitStorage := func(volume string, on *harness.Node, want v1.VolumeStorage) {
		t.Helper()
		c.Await(fmt.Sprintf("%s has %s storage on %s", volume, want, on.Name), func() bool {
			s := m.VolumeStatus(volume)
			return s.Storage() == want && strings.HasPrefix(s.Path, on.DataDir)
		})
	}
	m.Apply(strings.Replace(rows, "---", "spec: {node: m}\n---", 1), "--wait")
	requestRows(m, http.MethodPost, onlyTask(m).Status.Address)
	awaitStorage("db", m, v1.StoragePlain)

	protected := strings.Replace(rows, "---", "spec: {node: m, standby: {every: 10s}}\n---", 1)
	r := m.Feed(protected, "apply", "-f", "-")
	if !r.OK() || !strings.Contains(r.Stderr, "warrenctl volume convert db") {
		t.Fatalf("apply: %v, want advice to convert the volume:\n%s", r.Err, r.Stderr)
	}
	awaitStandby(m, "a")
	m.Ctl("volume", "convert", "db")
	awaitStorage("db", m, v1.StoragePool)
	awaitRowCount(m, "1")

	archive := filepath.Join(t.TempDir(), "db.tar")
	m.Ctl("volume", "export", "db", "-o", archive)
	requestRows(m, http.MethodPost, onlyTask(m).Status.Address)
	m.Ctl("volume", "import", "db", archive)
	awaitRowCount(m, "1")
	awaitStorage("db", m, v1.StoragePool)

	m.Ctl("volume", "promote", "db")
	awaitRowCount(a, "1")
	awaitStorage("db", a, v1.StoragePool)
	awaitSnapshotsOn(m, "m") // the import has made one

	m.Apply(strings.ReplaceAll(protected, ": db", ": fresh"), "--wait")
	awaitStorage("fresh", m, v1.StoragePool)

	a.Warren("stop", "--all").Must()
	if errs := a.Warren("reset").Stderr; !strings.Contains(errs, "pool/volumes.img") {
		t.Errorf("warren reset does not warn of the unmounted pool: %s", errs)
	}
	a.Start("run", "--volume-pool", "off")
	awaitStorage("db", a, v1.StoragePlain)
	awaitRowCount(a, "1")
}
