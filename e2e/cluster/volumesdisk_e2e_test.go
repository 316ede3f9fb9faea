//go:build e2e

package cluster

import (
	"os"
	"path/filepath"
	"strings"
	"testing"
)

// TestVolumesDiskFault freezes and then aborts a disk that has only volumes. All else goes on, also on a lone node.
func TestVolumesDiskFault(t *testing.T) {
	t.Parallel()
	c := newCluster(t)
	m, lender := c.machine("m"), c.machine("disk")
	disk, err := lender.AddDisk()
	c.succeed(err)
	t.Cleanup(func() { c.succeed(disk.Thaw()) })
	c.succeed(os.Symlink(lender.DataDir, filepath.Join(m.DataDir, "volumes")))
	m.StartManager()
	m.AwaitNodes("Ready", "m")
	m.ImportImage(m)
	m.Ctl("create", "volume", "db")
	m.Apply(`{apiVersion: warren.io/v1, kind: Service, metadata: {name: db},
  spec: {image: "warren.io/hello:1", mounts: [{path: /data, volume: db}]}}`, "--wait")
	awaitCause := func(object, cause string) {
		t.Helper()
		c.Await("why "+object+" says: "+cause, func() bool {
			out, _, _ := m.Try("why", object)
			first, _, _ := strings.Cut(out, "\n")
			return strings.Contains(first, cause)
		})
	}

	c.succeed(disk.Freeze())
	for _, object := range []string{"volume/db", "service/db", "node/m"} {
		awaitCause(object, "volumes does not respond")
	}
	m.Apply(`{apiVersion: warren.io/v1, kind: Service, metadata: {name: web},
  spec: {image: "warren.io/hello:1"}}`, "--wait")
	m.Ctl("create", "volume", "cache")
	m.Apply(`{apiVersion: warren.io/v1, kind: Service, metadata: {name: web},
  spec: {image: "warren.io/hello:1", mounts: [{path: /data, volume: cache}]}}`)
	awaitCause("service/web", "cannot write to its disk for volumes")
	c.succeed(disk.Thaw())
	awaitCause("volume/db", "has its data on node m")
	awaitCause("volume/cache", "has its data on node m")

	c.succeed(disk.Abort())
	out, _, err := m.Run("", m.Binary("warren"), "check")
	if err == nil || !strings.Contains(out, "volumes is on a read-only file system") {
		t.Errorf("warren check does not name the fault: %v\n%s", err, out)
	}
	if left, _ := os.ReadDir(lender.DataDir); len(left) != 4 {
		t.Errorf("the disk has %v, want two volumes, kept and lost+found", left)
	}
}
