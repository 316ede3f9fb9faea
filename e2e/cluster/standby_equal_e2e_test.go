//go:build e2e

package cluster

import (
	"bytes"
	"crypto/rand"
	"crypto/sha256"
	"io"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"golang.org/x/sys/unix"

	v1 "warren.io/warren/apis/v1"
	"warren.io/warren/e2e/harness"
	"warren.io/warren/runtime/host/volumes"
)

// crowdDisk fills the disk of a node until so much is free beside a pool of 512 MiB. A larger pool gives way meanwhile.
func crowdDisk(m *harness.Node, free int64) {
	m.T.Helper()
	filler, err := os.Create(filepath.Join(m.DataDir, "filler"))
	if err != nil {
		m.T.Fatal(err)
	}
	defer filler.Close()
	var filled int64
	m.Await("the disk of "+m.Name+" is crowded", func() bool {
		var disk unix.Statfs_t
		var image unix.Stat_t
		if unix.Statfs(m.DataDir, &disk) != nil || unix.Stat(volumes.PoolOf(m.DataDir).File(), &image) != nil {
			return false
		}
		spare, beyond := int64(disk.Bavail)*disk.Bsize-free, image.Blocks*512-512<<20
		if more := spare + min(beyond, 0); more > 0 && unix.Fallocate(int(filler.Fd()), 0, filled, more) == nil {
			filled += more
		}
		return spare+beyond < 1<<20
	})
}

// writeRandom overwrites a file in place, and returns its checksum.
func writeRandom(c *harness.Cluster, path string, size int64) []byte {
	c.T.Helper()
	f, err := os.OpenFile(path, os.O_WRONLY|os.O_CREATE, 0o600)
	harness.Must(c.T, err)
	defer f.Close()
	sum := sha256.New()
	_, err = io.CopyN(io.MultiWriter(f, sum), rand.Reader, size)
	harness.Must(c.T, err)
	harness.Must(c.T, f.Sync())
	return sum.Sum(nil)
}

// awaitTable waits until the node is the standby, and the table in its copy has a checksum.
func awaitTable(m, on *harness.Node, want []byte) {
	m.T.Helper()
	pattern := filepath.Join(volumes.PoolOf(on.DataDir).Content(), ".coming-*", "*", "table")
	var seen os.FileInfo
	var problem string
	m.Await(on.Name+" has a copy of the table", func() bool {
		if now := m.VolumeStatus("db").Standby.Copy.Message; now != problem {
			problem = now
			m.T.Logf("the standby says %q", problem)
		}
		found, _ := filepath.Glob(pattern) // the pattern is valid
		if len(found) != 1 {
			return false
		}
		table, err := os.Open(found[0])
		if err != nil {
			return false
		}
		defer table.Close()
		was := seen
		seen, err = table.Stat()
		if err != nil || was != nil && was.ModTime().Equal(seen.ModTime()) {
			return false
		}
		sum := sha256.New()
		_, err = io.Copy(sum, table)
		return err == nil && bytes.Equal(sum.Sum(nil), want)
	})
	awaitStandby(m, on.Name)
}

// TestEqualNodeReturnsToRewrittenData has data that takes more than half of each pool, on disks that let no pool grow.
// Nothing of it is left when the old primary returns.
func TestEqualNodeReturnsToRewrittenData(t *testing.T) {
	t.Parallel()
	const size, free = 240 << 20, 230 << 20
	c := harness.New(t)
	m, a, b := c.Add("m"), c.Add("a"), c.Add("b")
	m.StartCluster()
	for _, x := range []*harness.Node{a, b} {
		_, err := x.AddDisk()
		harness.Must(c.T, err)
		x.Join(m)
	}
	m.AwaitNodes(v1.NodeReady, "a", "b")
	m.Ctl("node", "cordon", "m")
	m.ImportImage(m)
	m.Apply(strings.Replace(rows, "---", "spec: {node: a, standby: {every: 10s, node: b}}\n---", 1), "--wait")
	awaitStandby(m, "b")
	crowdDisk(a, free)
	crowdDisk(b, free)
	awaitTable(m, b, writeRandom(c, fileOf(awaitTaskOn(m, "a"), "/data/table"), size))

	harness.Must(c.T, a.Cut())
	m.AwaitNodes(v1.NodeDown, "a")
	m.Ctl("volume", "promote", "db", "--yes")
	rewritten := writeRandom(c, fileOf(awaitTaskOn(m, "b"), "/data/table"), size)
	harness.Must(c.T, a.Heal())

	var kept string
	m.Await("the status names the kept data", func() (found bool) {
		_, kept, found = strings.Cut(m.VolumeStatus("db").Standby.Copy.Message, "warrenctl volume rm --kept ")
		return found
	})
	m.Ctl("volume", "rm", "--kept", kept)
	awaitTable(m, a, rewritten)

	// The next such round has no room beside a whole copy, which only the user may give up.
	latest := writeRandom(c, fileOf(awaitTaskOn(m, "b"), "/data/table"), size)
	m.Await("the status has the remedy", func() bool {
		return strings.Contains(m.VolumeStatus("db").Standby.Copy.Message, "remove standby from the volume")
	})
	m.Apply(rows)
	removeKeptCopy(m)
	m.Apply(strings.Replace(rows, "---", "spec: {standby: {every: 10s, node: a}}\n---", 1))
	awaitTable(m, a, latest)
}
