//go:build e2e

package volumes

import (
	"bytes"
	"crypto/rand"
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"sync"
	"testing"

	"warren.io/warren/runtime/host"
	"warren.io/warren/runtime/host/volumes/custody"
)

const tightData, tightFiles = 48 << 20, 768

// tightPair is a volume on n2 that n1 has had until a failover. n1 has room for it, and for a third more.
type tightPair struct {
	n1, n2   *card
	v        host.Volume // as n1 sees it
	follower *follower
}

func onEachStorage(t *testing.T, test func(t *testing.T, pooled bool)) {
	t.Run("pool", func(t *testing.T) { test(t, true) })
	t.Run("ext4", func(t *testing.T) { test(t, false) })
}

func (c *card) writeNoise(name string, size int64) {
	data := make([]byte, size)
	_, _ = rand.Read(data) // it never fails
	f, err := os.OpenFile(c.file(name), os.O_WRONLY|os.O_CREATE, 0o600)
	c.ok(err)
	_, err = f.Write(data)
	c.ok(err, f.Close())
}

func oneTable(c *card) { c.writeNoise("table", tightData) }

func smallFiles(prefix string) func(*card) {
	return func(c *card) {
		for i := range tightFiles {
			c.writeNoise(fmt.Sprint(prefix, i), tightData/tightFiles)
		}
	}
}

func newTightPair(t *testing.T, pooled bool, fill func(*card)) *tightPair {
	mesh := new(sync.Map)
	n1, n2 := newCard(t, "n1", "2G", mesh), newCard(t, "n2", "2G", mesh)
	n1.provide(host.Volume{Name: "db", UID: 7, Pooled: pooled}, "copied")
	fill(n1)
	n1.sign()
	n2.ok(n2.copyOnce())
	n1.FreeBaselines(n1.beside(n1.file("")))
	if pooled {
		n1.run("fallocate", "-l", fmt.Sprint(int64(n1.pool().Leeway())), filepath.Join(n1.dataDir, "filler"))
	}
	root := n1.beside(n1.file(""))
	n1.ok(Sync(root))
	n1.run("fallocate", "-l", fmt.Sprint(freeForCopy(root)-tightData/3), filepath.Join(root, "filler"))
	n2.await(n2.view(firstLayout, 15, host.MovePromote), isDone)
	l := layout{primary: "n2", standby: "n1", turn: 20, failover: 15}
	n2.await(n2.view(l, 16, ""), isMade)
	p := &tightPair{n1: n1, n2: n2, v: n1.view(l, 16, host.MoveFollow)}
	p.v.Used, p.v.Pooled = tightData, pooled
	return p
}

// round keeps its follower, and so the wait after a lack of space.
func (p *tightPair) round() error {
	n1 := p.n1
	if p.follower == nil {
		p.follower = n1.standbys.newFollower(p.v.ID(), n1.standbys.peers.Load())
	}
	n1.ok(n1.custodian.run(n1.t.Context(), custody.Follow, p.v, nil).Err)
	return p.follower.fetchAlone(n1.t.Context(), p.v)
}

func (p *tightPair) wantCopy() {
	p.n1.t.Helper()
	p.n1.ok(p.round())
	p.n1.run("diff", "-r", p.n1.replica("db-7").Dir, p.n2.path("db-7"))
}

func (p *tightPair) wantShortage(remedy string) {
	p.n1.t.Helper()
	if err := p.round(); !isFull(err) || !strings.Contains(err.Error(), remedy) {
		p.n1.t.Fatalf("error = %v, want a lack of space and %q", err, remedy)
	}
}

// fillDisk leaves no room for a copy outside the pool.
func (p *tightPair) fillDisk() {
	if p.v.Pooled {
		p.n1.run("fallocate", "-l", fmt.Sprint(freeForCopy(p.n1.dir)-tightData/3), filepath.Join(p.n1.dataDir, "second-filler"))
	}
}

func (p *tightPair) deleteKept() {
	p.n1.ok(p.n1.RemoveKept(filepath.Base(p.n1.custodian.keptAtFailover(p.v))), Sync(p.n1.beside(p.n1.copyDir("db-7"))))
}

// wantFirstCopy gives up the kept data unless the copy can share its blocks.
func (p *tightPair) wantFirstCopy() {
	if !p.v.Pooled {
		p.wantShortage("volume rm --kept db-diverged-15")
		p.deleteKept()
	}
	p.wantCopy()
}

func (p *tightPair) cutPower() {
	p.n1.ok(Sync(p.n1.beside(p.n1.copyDir("db-7"))), Sync(p.n1.dir))
	p.n1.stop()
	p.n1.cutPower()
	p.follower = nil
}

func TestCopyFitsWhereTheFirstDid(t *testing.T) {
	overwrite := func(percent int64) func(*card) {
		return func(c *card) { c.writeNoise("table", tightData*percent/100) }
	}
	for name, c := range map[string]struct {
		fill, change func(*card)
		fitsBeside   bool // the kept data, by sharing its blocks
		cutsPower    bool
	}{
		"10 percent":       {fill: oneTable, change: overwrite(10), fitsBeside: true},
		"50 percent":       {fill: oneTable, change: overwrite(50)},
		"90 percent":       {fill: oneTable, change: overwrite(90)},
		"all":              {fill: oneTable, change: oneTable},
		"all, a power cut": {fill: oneTable, change: oneTable, cutsPower: true},
		"small files":      {fill: smallFiles("a"), change: smallFiles("a")},
		"other files": {fill: smallFiles("a"), change: func(c *card) {
			c.run("find", c.file(""), "-name", "a*", "-delete")
			smallFiles("b")(c)
		}},
	} {
		t.Run(name, func(t *testing.T) {
			onEachStorage(t, func(t *testing.T, pooled bool) {
				p := newTightPair(t, pooled, c.fill)
				p.fillDisk()
				c.change(p.n2)
				if !c.fitsBeside || !pooled {
					p.wantShortage("volume rm --kept db-diverged-15")
					p.wantShortage("volume rm --kept db-diverged-15")
					p.deleteKept()
				}
				if c.cutsPower { // while the copy is being removed
					p.n1.ok(os.RemoveAll(p.n1.replica("db-7").Notes))
					p.cutPower()
				}
				p.wantCopy()
			})
		})
	}
}

// A pool grows by whole groups, so the disk has room that the pool cannot use.
func TestCopyLeavesACrowdedPool(t *testing.T) {
	p := newTightPair(t, true, oneTable)
	oneTable(p.n2)
	p.wantCopy()
	if p.n1.inPool(p.n1.copyDir("db-7")) || filepath.Base(p.n1.custodian.keptAtFailover(p.v)) != "db-diverged-15" {
		t.Errorf("the copy is %s, and the kept data %q", p.n1.copyDir("db-7"), p.n1.custodian.keptAtFailover(p.v))
	}
}

// An attempt has fetched a part of a table, whose data then moves to a file that is fetched before it.
func TestFetchedFilesBlockNoCopy(t *testing.T) {
	p := newTightPair(t, false, oneTable)
	p.n2.writeNoise("table", tightData)
	p.wantShortage("volume rm --kept")
	p.deleteKept()
	p.n2.writeNoise("table", 2*tightData)
	p.v.Used = 2 * tightData
	p.wantShortage("not enough space")
	p.n2.ok(os.Truncate(p.n2.file("table"), 1<<20))
	p.n2.writeNoise("archive", tightData)
	p.v.Used = tightData
	p.wantCopy()
}

func TestWholeCopyIsNotGivenUpForRoom(t *testing.T) {
	onEachStorage(t, func(t *testing.T, pooled bool) {
		p := newTightPair(t, pooled, oneTable)
		n1 := p.n1
		if p.wantFirstCopy(); pooled {
			p.deleteKept()
		}
		before := n1.run("cksum", filepath.Join(n1.replica("db-7").Dir, "table"))
		oneTable(p.n2)
		p.wantShortage("remove standby from the volume")
		state, err := n1.replica("db-7").Recover(t.Context())
		if n1.ok(err); !state.Whole || n1.run("cksum", filepath.Join(n1.replica("db-7").Dir, "table")) != before {
			t.Fatal("the older copy is gone")
		}

		filler := filepath.Join(n1.dir, "filler")
		if pooled {
			filler = filepath.Join(n1.dataDir, "filler")
		}
		n1.ok(os.Remove(filler), Sync(n1.dir))
		p.wantCopy()
	})
}

// The journal of such a round is small, and its blocks take the place of the old ones.
func TestCompressibleRewriteNeedsNoSecondRoom(t *testing.T) {
	onEachStorage(t, func(t *testing.T, pooled bool) {
		p := newTightPair(t, pooled, oneTable)
		p.wantFirstCopy()
		table, err := os.OpenFile(p.n2.file("table"), os.O_WRONLY, 0)
		p.n2.ok(err)
		_, err = table.Write(bytes.Repeat([]byte("row "), tightData/4))
		p.n2.ok(err, table.Close())
		if pooled { // the kept data shares the blocks
			p.wantShortage("volume rm --kept db-diverged-15")
			p.deleteKept()
		}
		p.wantCopy()
	})
}

func TestOldSnapshotIsNamedAsTheObstacle(t *testing.T) {
	p := newTightPair(t, true, func(c *card) {
		oneTable(c)
		_, err := c.snapshots.Load().Make(t.Context(), "db-7", host.Snapshot{Name: "old"}, nil)
		c.ok(err)
	})
	p.fillDisk()
	oneTable(p.n2)
	p.wantShortage("volume rm --kept")
	p.deleteKept()
	p.wantShortage("warrenctl volume snapshots db --node n1")
	p.n1.ok(p.n1.snapshots.Load().Remove("db-7", "old"), Sync(p.n1.pool().Content()))
	p.wantCopy()
}
