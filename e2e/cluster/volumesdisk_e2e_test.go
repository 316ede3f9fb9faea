//go:build e2e

package cluster

import (
	"os"
	"path/filepath"
	"strings"
	"testing"

	"warren.io/warren/e2e/harness"
)

// TestVolumesDiskFault freezes and then aborts a disk that has only volumes. All else goes on, also on a lone node.
func TestVolumesDiskFault(t *testing.T) {
	t.Parallel()
	c := harness.New(t)
	m, lender := c.Add("m"), c.Add("disk")
	disk, err := lender.AddDisk()
	harness.Must(c.T, err)
	t.Cleanup(func() { harness.Must(c.T, disk.Thaw()) })
	harness.Must(c.T, os.Symlink(lender.DataDir, filepath.Join(m.DataDir, "volumes")))
	m.StartManager()
	m.AwaitNodes("Ready", "m")
	m.ImportImage(m)
	m.Ctl("create", "volume", "db")
	m.Apply(`{apiVersion: warren.io/v1, kind: Service, metadata: {name: db},
  spec: {image: "warren.io/hello:1", mounts: [{path: /data, volume: db}]}}`, "--wait")
	awaitCause := func(object, cause string) {
		t.Helper()
		c.Await("why "+object+" says: "+cause, func() bool {
			out := m.Try("why", object).Out
			first, _, _ := strings.Cut(out, "\n")
			return strings.Contains(first, cause)
		})
	}

	harness.Must(c.T, disk.Freeze())
	for _, object := range []string{"volume/db", "service/db", "node/m"} {
		awaitCause(object, "volumes does not respond")
	}
	m.Apply(`{apiVersion: warren.io/v1, kind: Service, metadata: {name: web},
  spec: {image: "warren.io/hello:1"}}`, "--wait")
	m.Ctl("create", "volume", "cache")
	m.Apply(`{apiVersion: warren.io/v1, kind: Service, metadata: {name: web},
  spec: {image: "warren.io/hello:1", mounts: [{path: /data, volume: cache}]}}`)
	awaitCause("service/web", "cannot write to its disk for volumes")
	harness.Must(c.T, disk.Thaw())
	awaitCause("volume/db", "has its data on node m")
	awaitCause("volume/cache", "has its data on node m")

	harness.Must(c.T, disk.Abort())
	r := m.Warren("check")
	if r.OK() || !strings.Contains(r.Out, "volumes is on a read-only file system") {
		t.Errorf("warren check does not name the fault: %v", r)
	}
	if left, _ := os.ReadDir(lender.DataDir); len(left) != 4 {
		t.Errorf("the disk has %v, want two volumes, kept and lost+found", left)
	}
}
