//go:build e2e

package volumes

import (
	"errors"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	"golang.org/x/sys/unix"

	"warren.io/warren/apis/meta"
	v1 "warren.io/warren/apis/v1"
	"warren.io/warren/runtime/host"
	"warren.io/warren/runtime/host/volumes/custody"
	"warren.io/warren/runtime/store/durable"
)

// card is a node whose data directory is a sparse ext4 of its own.
type card struct {
	*machine
	image string
}

func newCard(t *testing.T, name, size string, mesh *sync.Map) *card {
	t.Helper()
	if os.Geteuid() != 0 {
		t.Skip("this needs root")
	}
	c := &card{&machine{t: t, name: name, dataDir: t.TempDir(), mesh: mesh}, filepath.Join(t.TempDir(), "disk")}
	c.run("mkfs.ext4", "-q", "-m", "0", "-N", "4096", "-E", "lazy_journal_init=1", c.image, size)
	c.run("mount", "-o", "loop", c.image, c.dataDir)
	t.Cleanup(func() { c.ok(UnmountPool(c.dataDir), unix.Unmount(c.dataDir, unix.MNT_DETACH)) })
	c.start()
	return c
}

func (c *card) ok(errs ...error) {
	c.t.Helper()
	if err := errors.Join(errs...); err != nil {
		c.t.Fatal(err)
	}
}

func (c *card) run(program string, args ...string) string {
	c.t.Helper()
	out, err := exec.Command(program, args...).CombinedOutput()
	if err != nil {
		c.t.Fatalf("%s %q: %v\n%s", program, args, err, out)
	}
	return string(out)
}

func (c *card) eventually(what string, done func() bool) {
	c.t.Helper()
	for end := time.Now().Add(2 * time.Minute); !done(); time.Sleep(5 * time.Millisecond) {
		if time.Now().After(end) {
			c.t.Fatalf("still waiting until %s", what)
		}
	}
}

// cutPower drops what the disk has not committed, and starts the node again.
func (c *card) cutPower() {
	c.t.Helper()
	const shutdown, noLogFlush = 0x8004587d, 2 // EXT4_IOC_SHUTDOWN
	root, err := os.Open(c.dataDir)
	c.ok(err)
	c.ok(unix.IoctlSetPointerInt(int(root.Fd()), shutdown, noLogFlush), root.Close(), unix.Unmount(c.dataDir, unix.MNT_DETACH))
	c.ok(os.Remove(c.dataDir), os.Mkdir(c.dataDir, 0o700)) // also unmounts it in other namespaces
	c.eventually("the disk is unused", func() bool { return c.run("losetup", "-j", c.image) == "" })
	c.run("mount", "-o", "loop", c.image, c.dataDir)
	if c.start(); c.PoolState().Fault != "" {
		c.t.Fatal(c.PoolState().Fault)
	}
}

func (c *card) provide(v host.Volume, text string) {
	c.t.Helper()
	_, err := c.Provide(v, write(text))
	c.ok(err)
}

// has checks the content of an entry and its storage, and that the other root lacks it.
func (c *card) has(entry, want string, storage v1.VolumeStorage) {
	c.t.Helper()
	paths := slices.DeleteFunc(c.each(entry), func(path string) bool { return !mayExist(path) })
	if len(paths) != 1 {
		c.t.Fatalf("%s is at %q, want one place", entry, paths)
	}
	if got, on := read(c.t, filepath.Join(paths[0], contentDir)), c.storageOf(paths[0]); got != want || on != storage {
		c.t.Fatalf("%s has %q on %s, want %q on %s", entry, got, on, want, storage)
	}
}

func (c *card) step(v host.Volume, step v1.VolumeStep) string {
	c.t.Helper()
	v.Step = step
	result := c.await(v, func(s host.VolumeState) bool { return s.Step.Turn == step.Turn }).Step
	if result.Error != "" {
		c.t.Fatalf("step %+v: %s", step, result.Error)
	}
	return result.Snapshot
}

// firstCopy begins a conversion, and returns its error.
func (c *card) firstCopy(v *host.Volume, operation int64) string {
	c.t.Helper()
	v.Conversion = v1.VolumeConversion{Operation: operation}
	return c.await(*v, func(s host.VolumeState) bool { return s.Conversion.Copied == operation }).Conversion.Error
}

func (c *card) lastCopy(v host.Volume) {
	c.t.Helper()
	v.Conversion.Step = 3
	c.step(v, v1.VolumeStep{Turn: 3, Action: v1.ActionHold})
}

func TestConvertedVolumeKeepsItsSnapshots(t *testing.T) {
	c, v := newCard(t, "n1", "4G", new(sync.Map)), host.Volume{Name: "db", UID: 7}
	c.provide(v, "monday")
	_, err := c.snapshots.Load().Make(t.Context(), v.ID(), host.Snapshot{Name: "monday"}, nil)
	c.ok(err)

	c.firstCopy(&v, 1)
	c.await(host.Volume{Name: "db", UID: 7}, isMade)
	c.eventually("the cancelled copy is gone", func() bool { return len(c.prefixed(relocatingPrefix)) == 0 })
	c.has("db-7", "monday", v1.StoragePlain)

	c.firstCopy(&v, 2)
	c.write("tuesday")
	c.lastCopy(v)
	c.has("db-7", "tuesday", v1.StoragePool)

	v = host.Volume{Name: "db", UID: 7, Pooled: true}
	aside, err := c.snapshots.Load().Restore(t.Context(), v.ID(), "monday", nil)
	c.ok(err)
	c.has("db-7", "monday", v1.StoragePool)

	c.provide(host.Volume{Name: "other", UID: 8}, "other")
	c.await(host.Volume{Name: "other", UID: 8, Ends: host.KeepData}, func(s host.VolumeState) bool { return s.Ended })
	replaced := c.step(v, v1.VolumeStep{Turn: 5, Action: v1.ActionReplace, Data: "other-8"})
	c.has("db-7", "other", v1.StoragePool)

	v.Ends = host.KeepData
	c.await(v, func(s host.VolumeState) bool { return s.Ended })
	c.step(host.Volume{Name: "db", UID: 9}, v1.VolumeStep{Turn: 6, Action: v1.ActionAdopt, Data: "db-7"})
	c.has("snapshots/db-9/monday", "monday", v1.StoragePlain)
	c.has("snapshots/db-9/"+aside.Name, "tuesday", v1.StoragePool)

	c.ok(DissolvePool(t.Context(), c.dataDir))
	c.has("db-9", "other", v1.StoragePlain)
	c.has("snapshots/db-9/"+replaced, "monday", v1.StoragePlain)
	if all, err := c.snapshots.Load().List("db-9"); len(all) != 3 || err != nil || c.hasPool() {
		t.Errorf("snapshots = %v, %v, pool = %t; want three and no pool", all, err, c.hasPool())
	}
}

func TestRelocationSurvivesPowerCuts(t *testing.T) {
	c := newCard(t, "n1", "4G", new(sync.Map))
	c.provide(host.Volume{Name: "db", UID: 7}, "rows")
	c.ok(c.keeper.usePool())
	other := map[v1.VolumeStorage]v1.VolumeStorage{v1.StoragePlain: v1.StoragePool, v1.StoragePool: v1.StoragePlain}
	for _, last := range []int{0, 1, 0, 1, 2, 2} { // each in both directions
		r := c.beginRelocation("db-7")
		want := c.storageOf(r.from)
		for _, step := range []func() error{
			func() error { return copyTree(t.Context(), r.from, r.to) },
			func() error { want = other[want]; return c.rename(r.from, relocatedPrefix+"db-7") },
			func() error { return c.rename(r.to, "db-7") },
		}[:last+1] {
			c.ok(step())
		}
		r.end()
		c.cutPower()
		c.has("db-7", "rows", want)
		if c.ok(c.removeDiscarded()); len(c.prefixed(".")) > 0 {
			t.Fatalf("left after step %d: %q", last+1, c.prefixed("."))
		}
	}
}

func TestStandbyFollowsIntoThePool(t *testing.T) {
	n1, n2, v := plainPair(t)
	n1.stop()
	v.Pooled, v.Storage = true, v1.StoragePool
	n2.await(v, func(host.VolumeState) bool { return n2.inPool(n2.copyDir("db-7")) })
	n2.await(n2.view(layout{primary: "n1", standby: "n2", turn: 10}, 15, host.MovePromote), isDone)
	n2.await(n2.view(layout{primary: "n2", turn: 20, failover: 15}, 16, ""), isMade)
	n2.has("db-7", "copied", v1.StoragePool)
}

func TestPoolGrowsToTheDiskAndGoesWhenEmpty(t *testing.T) {
	c, v := newCard(t, "n1", "8G", new(sync.Map)), host.Volume{Name: "db", UID: 7, Pooled: true}
	c.provide(v, "rows")
	free := c.await(v, isMade).Free
	if size := c.pool().Size(); size > 1<<30 || free < 6<<30 {
		t.Fatalf("a new pool takes %s and offers %d bytes, want little and most of the disk", size, free)
	}
	var taken int64
	for full := false; !full; taken += 100 << 20 {
		file, err := os.CreateTemp(c.path("db-7"), "")
		c.ok(err)
		full = unix.Fallocate(int(file.Fd()), 0, 0, 100<<20) != nil
		c.ok(file.Sync(), file.Close(), c.growPool(poolDemand{}))
		if taken%(1300<<20) == 0 { // with several growths in the log
			c.cutPower()
		}
	}
	c.ok(CheckSpace(200<<20, c.dir))
	if taken < free*9/10 {
		t.Errorf("the volume took %d of %d free bytes", taken, free)
	}
	c.cutPower()
	c.ok(c.keeper.tidyPool(), c.keeper.tidyPool())
	c.has("db-7", "rows", v1.StoragePool)

	v.Ends = host.RemoveData
	c.await(v, func(s host.VolumeState) bool { return s.Ended })
	c.ok(c.keeper.tidyPool(), c.keeper.tidyPool())
	c.eventually("the space is back", func() bool { return CheckSpace(6<<30, c.dir) == nil })
}

func TestNoRoomForAPool(t *testing.T) {
	c, v := newCard(t, "n1", "1G", new(sync.Map)), host.Volume{Name: "db", UID: 7, Pooled: true}
	warning := ""
	c.Warn = func(_, _, message string) { warning = message }
	c.provide(v, "rows")
	for _, got := range []string{warning, c.keeper.examinePool(t.Context()).Obstacle, c.firstCopy(&v, 1)} {
		if !strings.Contains(got, "too little free space") {
			t.Errorf("got %q, want it to name the lack of space", got)
		}
	}
	c.has("db-7", "rows", v1.StoragePlain)
}

// A sparse copy of the data directory has such holes.
func TestPoolWithHolesIsReported(t *testing.T) {
	c := newCard(t, "n1", "3G", new(sync.Map))
	c.provide(host.Volume{Name: "db", UID: 7, Pooled: true}, "rows")
	c.ok(UnmountPool(c.dataDir))
	c.run("fallocate", "--dig-holes", c.pool().File())
	filler := filepath.Join(c.dataDir, "filler")
	c.run("sync", "--file-system", c.dataDir)
	c.run("fallocate", "--length", "2400M", filler)
	if state := c.keeper.examinePool(t.Context()); !state.Unreserved || state.Fault != "" {
		t.Errorf("on a full disk: state = %+v, want only Unreserved", state)
	}
	c.ok(os.Remove(filler))
	c.eventually("the pool has its space again", func() bool { return c.keeper.examinePool(t.Context()) == PoolState{} })
	if allocated := meta.Bytes(DiskUsage(c.pool().File())); allocated < c.pool().Usable() {
		t.Errorf("%s of %s are allocated", allocated, c.pool().Usable())
	}
	c.has("db-7", "rows", v1.StoragePool)
}

func TestBrokenPoolSparesPlainVolumes(t *testing.T) {
	c := newCard(t, "n1", "4G", new(sync.Map))
	pooled, plain := host.Volume{Name: "db", UID: 7, Pooled: true}, host.Volume{Name: "files", UID: 8}
	c.provide(pooled, "rows")
	c.provide(plain, "files")
	image := c.pool().File()
	c.ok(UnmountPool(c.dataDir), os.Rename(image, image+".away"))
	c.start()
	if _, err := c.Provide(pooled, write("empty")); err == nil || !strings.Contains(err.Error(), "cannot be used") {
		t.Errorf("a task with the pooled volume: %v, want the fault of the pool", err)
	}
	c.provide(plain, "empty")
	_, err := c.snapshots.Load().Make(t.Context(), plain.ID(), host.Snapshot{Name: "now"}, nil)
	c.ok(err, os.Rename(image+".away", image), MountPool(t.Context(), c.dataDir))
	c.has("snapshots/files-8/now", "files", v1.StoragePlain)
	c.has("db-7", "rows", v1.StoragePool)
}

// TestPoolGivesSpaceBack deletes every other file, so that the holes in the image lie between data.
func TestPoolGivesSpaceBack(t *testing.T) {
	const files, size = 60, 64 << 20
	c := newCard(t, "n1", "8G", new(sync.Map))
	c.provide(host.Volume{Name: "db", UID: 7, Pooled: true}, "rows")
	path := func(kind string, i int) string { return filepath.Join(c.path("db-7"), fmt.Sprint(kind, i)) }
	for round := range 2 {
		for i := range files {
			c.run("fallocate", "--length", fmt.Sprint(size), path("large", i))
			c.ok(durable.WriteBlocking(path("small", round*files+i), []byte(strings.Repeat("x", 20000))), c.growPool(poolDemand{}))
		}
		if allocated := meta.Bytes(DiskUsage(c.pool().File())); allocated < c.pool().Usable() || allocated < files*size {
			t.Fatalf("%s of %s are allocated", allocated, c.pool().Usable())
		}
		for i := range files {
			c.ok(os.Remove(path("large", i)))
		}
		c.eventually("the disk has most of its space again", func() bool {
			c.ok(c.keeper.tidyPool())
			return c.pool().Leeway()+poolSpare > 5<<30
		})
		c.cutPower()
		before := c.pool().Usable()
		if c.ok(c.growPool(poolDemand{})); c.pool().Usable() != before || CheckSpace(5<<30, c.dir) != nil {
			t.Fatalf("the pool has grown again, from %s to %s", before, c.pool().Usable())
		}
	}
	for i := range 2 * files {
		if text, err := os.ReadFile(path("small", i)); strings.Count(string(text), "x") != 20000 {
			t.Fatalf("file %d is damaged (%v)", i, err)
		}
	}
}

// plainPair returns a primary, a standby with a plain copy, and the standby's view.
func plainPair(t *testing.T) (n1, n2 *card, v host.Volume) {
	mesh, l := new(sync.Map), layout{primary: "n1", standby: "n2", turn: 10}
	n1, n2 = newCard(t, "n1", "4G", mesh), newCard(t, "n2", "4G", mesh)
	n1.provide(host.Volume{Name: "db", UID: 7}, "copied")
	n1.await(n1.view(l, 0, ""), isMade)
	v = n2.view(l, 0, host.MoveFollow)
	n2.await(v, isOnTime)
	return n1, n2, v
}

func TestStandbyRetriesItsConversion(t *testing.T) {
	n1, n2, v := plainPair(t)
	v.Pooled, v.Storage = true, v1.StoragePool
	convert := func() *conversion {
		n2.ReconcileVolumes(t.Context(), []host.Volume{v})
		c := n2.converter.last["db-7"]
		<-c.ended
		return c
	}
	filler := filepath.Join(n2.dataDir, "filler")
	n2.run("fallocate", "--length", "3G", filler)
	failed := convert()
	n2.ok(os.Remove(filler))
	convert() // too early
	n2.has(".coming-db-7", "copied", v1.StoragePlain)

	failed.failed = failed.failed.Add(-standbyRetry)
	convert()
	n2.has(".coming-db-7", "copied", v1.StoragePool)

	n1.write("later rows")
	v.Standby.Every *= 2 // which makes a copy due
	n2.ReconcileVolumes(t.Context(), []host.Volume{v})
	n2.eventually("the converted copy follows", func() bool { return read(t, n2.replica("db-7").Dir) == "later rows" })
}

func TestConversionLeavesASealedCopy(t *testing.T) {
	_, n2, v := plainPair(t)
	n2.ok(n2.custodian.run(t.Context(), custody.Seal, v, nil).Err)
	if err := n2.converter.convert(t.Context(), v, nil); !errors.Is(err, custody.ErrNoCopy) {
		t.Errorf("error = %v, want a refusal", err)
	}
	n2.has(".coming-db-7", "copied", v1.StoragePlain)
}

func TestRestartInTheLastPassOfAConversion(t *testing.T) {
	c, v := newCard(t, "n1", "4G", new(sync.Map)), host.Volume{Name: "db", UID: 7}
	c.provide(v, "monday")
	c.ok(c.keeper.usePool())
	r := c.beginRelocation("db-7")
	c.ok(copyTree(t.Context(), r.from, r.to))
	r.end()
	c.write("tuesday")
	c.start()
	held := v
	held.Conversion, held.Step = v1.VolumeConversion{Operation: 1, Step: 2}, v1.VolumeStep{Turn: 2, Action: v1.ActionHold}
	s := c.await(held, func(s host.VolumeState) bool { return s.Step.Turn == 2 })
	if !s.Made || !strings.Contains(s.Step.Error, "interrupted") {
		t.Errorf("state = %+v, want the data and an interrupted step", s)
	}
	c.eventually("the outdated copy is gone", func() bool { return len(c.prefixed(".")) == 0 })
	c.has("db-7", "tuesday", v1.StoragePlain)

	c.firstCopy(&v, 2)
	c.lastCopy(v)
	c.start() // before the leader has heard of the result
	c.lastCopy(v)
	c.has("db-7", "tuesday", v1.StoragePool)
}
