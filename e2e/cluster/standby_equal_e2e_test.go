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
	"warren.io/warren/runtime/host/volumes"
)

// crowdDisk fills the disk of a node until so much is free beside a pool of 512 MiB. A larger pool gives way meanwhile.
func (m *machine) crowdDisk(free int64) {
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
func (c *cluster) writeRandom(path string, size int64) []byte {
	c.T.Helper()
	f, err := os.OpenFile(path, os.O_WRONLY|os.O_CREATE, 0o600)
	c.succeed(err)
	defer f.Close()
	sum := sha256.New()
	_, err = io.CopyN(io.MultiWriter(f, sum), rand.Reader, size)
	c.succeed(err)
	c.succeed(f.Sync())
	return sum.Sum(nil)
}

// awaitTable waits until the node is the standby, and the table in its copy has a checksum.
func (m *machine) awaitTable(on *machine, want []byte) {
	m.T.Helper()
	pattern := filepath.Join(volumes.PoolOf(on.DataDir).Content(), ".coming-*", "*", "table")
	var seen os.FileInfo
	var problem string
	m.Await(on.Name+" has a copy of the table", func() bool {
		if now := m.volumeStatus("db").Standby.Copy.Message; now != problem {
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
	m.awaitStandby(on.Name)
}

// TestEqualNodeReturnsToRewrittenData has data that takes more than half of each pool, on disks that let no pool grow.
// Nothing of it is left when the old primary returns.
func TestEqualNodeReturnsToRewrittenData(t *testing.T) {
	t.Parallel()
	const size, free = 240 << 20, 230 << 20
	c := newCluster(t)
	m, a, b := c.machine("m"), c.machine("a"), c.machine("b")
	m.StartManager()
	m.AwaitNodes(v1.NodeReady, "m")
	for _, x := range []*machine{a, b} {
		_, err := x.AddDisk()
		c.succeed(err)
		x.Join(m)
	}
	m.AwaitNodes(v1.NodeReady, "a", "b")
	m.Ctl("node", "cordon", "m")
	m.ImportImage(m)
	m.Apply(strings.Replace(rows, "---", "spec: {node: a, standby: {every: 10s, node: b}}\n---", 1), "--wait")
	m.awaitStandby("b")
	a.crowdDisk(free)
	b.crowdDisk(free)
	m.awaitTable(b, c.writeRandom(fileOf(m.awaitTaskOn("a"), "/data/table"), size))

	c.succeed(a.Cut())
	m.AwaitNodes(v1.NodeDown, "a")
	m.Ctl("volume", "promote", "db", "--yes")
	rewritten := c.writeRandom(fileOf(m.awaitTaskOn("b"), "/data/table"), size)
	c.succeed(a.Heal())

	var kept string
	m.Await("the status names the kept data", func() (found bool) {
		_, kept, found = strings.Cut(m.volumeStatus("db").Standby.Copy.Message, "warrenctl volume rm --kept ")
		return found
	})
	m.Ctl("volume", "rm", "--kept", kept)
	m.awaitTable(a, rewritten)

	// The next such round has no room beside a whole copy, which only the user may give up.
	latest := c.writeRandom(fileOf(m.awaitTaskOn("b"), "/data/table"), size)
	m.Await("the status has the remedy", func() bool {
		return strings.Contains(m.volumeStatus("db").Standby.Copy.Message, "remove standby from the volume")
	})
	m.Apply(rows)
	m.removeKeptCopy()
	m.Apply(strings.Replace(rows, "---", "spec: {standby: {every: 10s, node: a}}\n---", 1))
	m.awaitTable(a, latest)
}
