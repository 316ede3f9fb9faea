//go:build e2e

package volumes

import (
	"bytes"
	"context"
	"crypto/rand"
	"errors"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"sync"
	"testing"
	"time"

	"golang.org/x/sys/unix"

	v1 "warren.io/warren/apis/v1"
	"warren.io/warren/runtime/host"
	"warren.io/warren/runtime/host/volumes/blocks"
	"warren.io/warren/runtime/host/volumes/custody"
	"warren.io/warren/runtime/host/volumes/standby"
	"warren.io/warren/runtime/internal/osfile"
)

// lostOrder is a file whose inode is far from those that Warren needs.
const lostOrder = "orders/150"

var firstLayout = layout{primary: "n1", standby: "n2", turn: 10}

// ordersPair returns a primary with many files, and a standby that has copied them.
func ordersPair(t *testing.T, size string, pooled bool) (n1, n2 *card) {
	mesh := new(sync.Map)
	n1, n2 = newCard(t, "n1", size, mesh), newCard(t, "n2", size, mesh)
	n1.provide(host.Volume{Name: "db", UID: 7, Pooled: pooled}, "copied")
	n1.ok(os.Mkdir(n1.file("orders"), 0o700))
	for i := range 200 {
		n1.ok(os.WriteFile(n1.file(fmt.Sprint("orders/", i)), []byte("order"), 0o600))
	}
	written := time.Now()
	n1.eventually("the files are settled", func() bool { return time.Since(written) > 1100*time.Millisecond })
	n1.sign()
	n2.ok(n2.copyOnce())
	return n1, n2
}

func (c *card) file(name string) string { return filepath.Join(c.path("db-7"), name) }

// sign returns the damage that the primary reports.
func (c *card) sign() string { return c.await(c.view(firstLayout, 0, ""), isMade).Damage }

// copyOnce makes one round of the standby, which has not heard of any damage.
func (c *card) copyOnce() error { return c.copyFor(c.view(firstLayout, 0, host.MoveFollow)) }

func (c *card) copyFor(v host.Volume) error {
	f := c.standbys.newFollower(v.ID(), c.standbys.peers.Load())
	defer f.stop()
	c.ok(c.custodian.run(c.t.Context(), custody.Follow, v, nil).Err)
	return f.fetchAlone(c.t.Context(), v)
}

func (f *follower) fetchAlone(ctx context.Context, v host.Volume) error {
	return f.node.fetch(ctx, round{{follower: f, Round: standby.Round{Volume: v, Fetch: true}}})
}

// whileDetached changes the image of the pool or of the disk while the node is off.
func (c *card) whileDetached(change func()) {
	c.stop()
	image, dir := c.image, c.dataDir
	if c.hasPool() {
		image, dir = c.pool().File(), c.pool().MountPoint()
	}
	c.ok(unix.Unmount(dir, unix.MNT_DETACH), os.RemoveAll(dir), os.Mkdir(dir, 0o700)) // also in other namespaces
	c.eventually("the image is unused", func() bool { return c.run("losetup", "-j", image) == "" })
	change()
	if image == c.image {
		c.run("mount", "-o", "loop", image, dir)
	}
	c.start()
}

// spoiler returns a function that overwrites the inode of lostOrder.
func (c *card) spoiler() func() {
	var st unix.Stat_t
	c.ok(unix.Stat(c.file(lostOrder), &st))
	if !c.hasPool() {
		return func() { c.run("debugfs", "-w", "-R", fmt.Sprintf("clri <%d>", st.Ino), c.image) }
	}
	return func() {
		image := c.pool().File()
		var sector int64
		_, err := fmt.Sscan(c.run("xfs_db", "-r", "-c", fmt.Sprintf("convert ino %d daddr", st.Ino), image), &sector)
		c.ok(err)
		c.run("dd", "if=/dev/zero", "of="+image, "count=1", fmt.Sprint("seek=", sector), "conv=notrunc,fsync")
	}
}

func (c *card) repair() {
	if c.hasPool() {
		c.run("xfs_repair", "-f", c.pool().File())
		return
	}
	out, err := exec.Command("e2fsck", "-fy", c.image).CombinedOutput()
	if exit, ok := errors.AsType[*exec.ExitError](err); !ok || exit.ExitCode() != 1 {
		c.t.Fatalf("e2fsck has corrected nothing: %v\n%s", err, out)
	}
}

func (c *card) acceptData() string {
	v := c.view(firstLayout, 0, "")
	v.Step = v1.VolumeStep{Turn: 30, Action: v1.ActionReplace, Data: "db-7"}
	return c.await(v, func(s host.VolumeState) bool { return s.Step.Turn != 0 }).Step.Error
}

func TestStandbyKeepsWhatARepairDrops(t *testing.T) {
	for name, c := range map[string]struct{ pooled, noticed bool }{
		"pool": {true, true}, "pool, unnoticed": {true, false}, "ext4": {false, true}, "ext4, unnoticed": {false, false},
	} {
		t.Run(name, func(t *testing.T) {
			n1, n2 := ordersPair(t, "4G", c.pooled)
			holds := func() {
				t.Helper()
				n1.sign()
				err := n2.copyOnce()
				if err == nil || n1.sign() == "" || len(Damaged(n1.dataDir)) != 1 {
					t.Fatalf("copy: %v, sign = %q, want a refusal and a sign", err, n1.sign())
				}
				t.Log(n1.sign())
			}
			spoil := n1.spoiler()
			if c.noticed {
				n1.whileDetached(spoil)
				holds()
				if problem := n1.acceptData(); !strings.Contains(problem, "repair the file system first") {
					t.Fatalf("accepting unreadable data: %q, want a refusal", problem)
				}
				n1.whileDetached(n1.repair)
			} else {
				n1.whileDetached(func() { spoil(); n1.repair() })
			}
			holds()
			n1.whileDetached(func() {})
			holds()

			if problem := n1.acceptData(); problem != "" {
				t.Fatal(problem)
			}
			n1.whileDetached(func() {})
			n1.sign()
			n2.ok(n2.copyOnce())
			isKept := osfile.Exists(n2.find(keptDir, "db-diverged-1", contentDir, lostOrder))
			isCopied := osfile.Exists(filepath.Join(n2.replica("db-7").Dir, lostOrder))
			if !isKept || isCopied || n1.sign() != "" {
				t.Errorf("once accepted, the file is kept: %t, in the copy: %t; sign = %q", isKept, isCopied, n1.sign())
			}
		})
	}
}

// Without a standby or backups, only the task reads the file.
func TestKernelReportsWhatATaskFinds(t *testing.T) {
	for _, pooled := range []bool{false, true} {
		var kernel struct{ major, minor int }
		n1, _ := ordersPair(t, "4G", pooled)
		fmt.Sscanf(n1.run("uname", "-r"), "%d.%d", &kernel.major, &kernel.minor)
		if pooled && kernel.major*100+kernel.minor < 609 {
			continue // XFS does not tell yet
		}
		n1.whileDetached(n1.spoiler())
		n1.damage.look("db-7")
		_, err := os.ReadFile(n1.file(lostOrder))
		n1.eventually(fmt.Sprint("there is a sign of: ", err), func() bool {
			n1.damage.look("db-7")
			return n1.damage.isDamaged("db-7")
		})
		n1.provide(host.Volume{Name: "db", UID: 7}, "a task still starts")
	}
}

func TestErrorsCountOnlyInTheVolume(t *testing.T) {
	for name, c := range map[string]struct {
		spoil     string // a command of debugfs
		isOutside bool
	}{
		"another file": {"clri %s", true},
		"an inode":     {"clri %s", false},
		"a directory":  {"zap_block -f %s/.. -o 100 -l 4 -p 1 0", false},
	} {
		t.Run(name, func(t *testing.T) {
			n1, _ := ordersPair(t, "4G", false)
			path := n1.file("logs/old")
			if c.isOutside {
				path = filepath.Join(n1.dataDir, "logs/old")
			}
			n1.ok(os.MkdirAll(path, 0o700))
			n1.whileDetached(func() {
				n1.run("debugfs", "-w", "-R", fmt.Sprintf(c.spoil, strings.TrimPrefix(path, n1.dataDir)), n1.image)
			})
			n1.damage.look("db-7")
			before := readFSHealth(n1.dataDir)
			_, err := os.Stat(path)
			n1.eventually(fmt.Sprint("ext4 counts ", err), func() bool { return readFSHealth(n1.dataDir).IsWorseThan(before) })
			n1.damage.look("db-7")
			if n1.damage.isDamaged("db-7") == c.isOutside {
				t.Errorf("damaged = %t", c.isOutside)
			}
		})
	}
}

// The manual says to promote first, so a pool is repaired while it has no volume.
func TestRepairIsNotHeldAgainstLaterData(t *testing.T) {
	n1 := newCard(t, "n1", "4G", new(sync.Map))
	n1.ok(n1.keeper.usePool())
	n1.whileDetached(n1.repair)
	if !osfile.Exists(n1.pool().RepairNote()) {
		t.Fatal("the repair has gone unnoticed")
	}
	n1.ReconcileVolumes(t.Context(), nil)
	n1.provide(host.Volume{Name: "db", UID: 7, Pooled: true}, "new")
	if sign := n1.sign(); sign != "" {
		t.Errorf("sign = %q, want none", sign)
	}
}

func TestNeedlessRepair(t *testing.T) {
	n1, n2 := ordersPair(t, "4G", true)
	n1.whileDetached(func() { n1.run("xfs_repair", "-n", "-f", n1.pool().File()) })
	if sign := n1.sign(); sign != "" {
		t.Fatalf("after a check, sign = %q, want none", sign)
	}
	n1.whileDetached(n1.repair)
	if sign := n1.sign(); !strings.Contains(sign, "warrenctl volume adopt db db-7") {
		t.Fatalf("sign = %q, want the way out", sign)
	}
	if problem := n1.acceptData(); problem != "" || n1.sign() != "" {
		t.Fatalf("once accepted: %q, sign = %q", problem, n1.sign())
	}
	n2.ok(n2.copyOnce())
	n2.run("diff", "-r", n2.replica("db-7").Dir, n1.path("db-7"))
}

func TestLastGoodCopyStaysWhole(t *testing.T) {
	const table = 70 << 20
	n1, n2 := ordersPair(t, "128M", false)
	n1.ok(os.WriteFile(n1.file("table"), []byte(strings.Repeat("x", table)), 0o600), n2.copyOnce())
	n1.damage.note("db-7", "rust")
	if problem := n1.acceptData(); problem != "" {
		t.Fatal(problem)
	}
	n1.sign()
	v := n2.view(firstLayout, 0, host.MoveFollow)
	v.Used = table
	if err := n2.copyFor(v); err == nil || !strings.Contains(err.Error(), "volume rm --kept db-diverged-1") {
		t.Errorf("error = %v, want the way out", err)
	}
	n2.run("diff", "-r", n2.find(keptDir, "db-diverged-1", contentDir), n1.path("db-7"))

	v.UID++
	if dir := n2.custodian.keptAtFailover(v); dir != "" {
		t.Errorf("a later volume of that name would reuse %s", dir)
	}
}

func TestInnocentEventsAreNoDamage(t *testing.T) {
	for _, pooled := range []bool{false, true} {
		n1, n2 := ordersPair(t, "4G", pooled)
		after := func(what string) {
			t.Helper()
			n1.sign()
			if err := n2.copyOnce(); err != nil || n1.sign() != "" {
				t.Fatalf("pooled = %t, after %s: %v, sign = %q", pooled, what, err, n1.sign())
			}
		}
		dir, err := os.Stat(n1.file("orders"))
		n1.ok(err, os.Remove(n1.file(lostOrder)), os.Chtimes(n1.file("orders"), time.Time{}, dir.ModTime()))
		after("a deletion that restores the time, like rsync")
		n1.stop()
		n1.cutPower()
		after("a power cut")
		n1.ok(os.RemoveAll(n1.file("orders")))
		after("a deletion")

		filler, err := os.Create(n1.beside(n1.file(""), "filler"))
		n1.ok(err)
		for at, size := int64(0), int64(1<<30); size >= 4096; size /= 2 {
			for unix.Fallocate(int(filler.Fd()), 0, at, size) == nil {
				at += size
			}
		}
		after("a full disk")
		n1.ok(filler.Close(), os.Remove(filler.Name()))

		_, err = n1.snapshots.Load().Capture(t.Context(), "db-7", blocks.Options{Sink: func(blocks.Block) error { return unix.EIO }})
		after(fmt.Sprint("a backup target with the error ", err))
		if !pooled {
			n1.whileDetached(func() { n1.run("debugfs", "-w", "-R", "ssv error_count 3", n1.image) })
			after("errors of long ago")
		}
	}
}

// rewrite overwrites one page of 8 KiB in each stride of a file from an offset on, as a database does, and returns them.
func (c *card) rewrite(name string, from, to, stride int64) (pages map[int64][]byte) {
	f, err := os.OpenFile(c.file(name), os.O_WRONLY|os.O_CREATE, 0o600)
	c.ok(err)
	pages = map[int64][]byte{}
	for at := from; at < to; at += stride {
		pages[at] = make([]byte, 8<<10)
		_, _ = rand.Read(pages[at]) // it never fails
		_, err := f.WriteAt(pages[at], at)
		c.ok(err)
	}
	c.ok(f.Sync(), f.Close())
	return pages
}

// The volume takes more than half of the disk. Both nodes write all over its table, and the new primary goes on until
// no block is as it was. The old data stays whole until the user gives it up.
func TestEqualNodeBecomesTheStandbyAgain(t *testing.T) {
	const table, page = 64 << 20, 8 << 10
	for name, c := range map[string]struct {
		disk   string
		pooled bool
	}{
		"pool": {"2G", true},
		"ext4": {"128M", false},
	} {
		t.Run(name, func(t *testing.T) {
			n1, n2 := ordersPair(t, c.disk, c.pooled)
			n1.rewrite("table", 0, table, page)
			n1.ok(n2.copyOnce())
			if c.pooled {
				n1.run("fallocate", "-l", fmt.Sprint(int64(n1.pool().Leeway())), filepath.Join(n1.dataDir, "filler"))
				space := spaceOf(n1.pool())
				forTasks := (space.used + space.free) / 50
				n1.run("fallocate", "-l", fmt.Sprint(int64(space.free-forTasks-table/2)), n1.beside(n1.file(""), "filler"))
			}
			n1.write("never copied")
			n1.rewrite("table", 5*page, table, 1<<20)
			lost, err := os.ReadFile(n1.file("table"))
			n1.ok(err)
			n2.await(n2.view(firstLayout, 15, host.MovePromote), isDone)
			l := layout{primary: "n2", standby: "n1", turn: 20, failover: 15}
			n2.await(n2.view(l, 16, ""), isMade)
			n2.rewrite("table", 0, table, 256<<10)

			v := n1.view(l, 16, host.MoveFollow)
			v.Used, v.Pooled = table, c.pooled
			err = n1.copyFor(v)
			if c.pooled { // the two share their blocks at first
				n1.ok(err)
			}
			for from := int64(0); from < table && err == nil; from += table / 8 {
				n2.rewrite("table", from, from+table/8, page)
				err = n1.copyFor(v)
			}
			if err == nil || !strings.Contains(err.Error(), "volume rm --kept db-diverged-15") {
				t.Fatalf("error = %v, want the way out", err)
			}
			kept := n1.find(keptDir, "db-diverged-15", contentDir)
			data, err := os.ReadFile(filepath.Join(kept, "table"))
			if n1.ok(err); !bytes.Equal(data, lost) || read(t, kept) != "never copied" {
				t.Fatal("the kept data is not as the node had it")
			}
			n1.ok(n1.RemoveKept("db-diverged-15"), Sync(n1.beside(kept)))
			n1.ok(n1.copyFor(v))
			n1.run("diff", "-r", n1.replica("db-7").Dir, n2.path("db-7"))
		})
	}
}
