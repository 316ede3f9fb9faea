package staging

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"math/rand/v2"
	"os"
	"path/filepath"
	"testing"
	"time"

	"golang.org/x/sys/unix"

	"warren.io/warren/runtime/addons/backups/repository"
	"warren.io/warren/runtime/addons/backups/target/targettest"
	"warren.io/warren/runtime/encryption"
	"warren.io/warren/runtime/host/volumes/blocks"
	"warren.io/warren/runtime/host/volumes/unfinished"
	"warren.io/warren/runtime/internal/osfile"
	"warren.io/warren/runtime/volumebackup"
)

const (
	mib      = 1 << 20
	hardLink = "z-hard"
)

var errCut = errors.New("cut")

func noProgress(int64) error { return nil }

func must[T any](v T, err error) T {
	check(err)
	return v
}

func check(err error) {
	if err != nil {
		panic(err)
	}
}

// volume is a tree with two backups: in a repository, and as a file.
type volume struct {
	*testing.T
	index  *blocks.Index
	target *targettest.Memory
	repo   *repository.Repository
	backup repository.Backup
	seal   *encryption.Blocks
	file   []byte
}

func newVolume(t *testing.T, seed byte) *volume {
	dir, noise := t.TempDir(), rand.NewChaCha8([32]byte{seed})
	in := func(name string) string { return filepath.Join(dir, name) }
	write := func(name string, offset, size int64) {
		check(os.MkdirAll(filepath.Dir(in(name)), 0o750))
		f := must(os.OpenFile(in(name), os.O_WRONLY|os.O_CREATE, 0o640))
		must(io.CopyN(io.NewOffsetWriter(f, offset), noise, size))
		check(f.Close())
	}
	write("a/db", 0, 3*mib+1)
	write("a/db", 4*mib, mib+77) // after a hole
	for i := range int64(20) {
		write(fmt.Sprintf("b/%d/%d", i%3, i), 0, i*9001)
	}
	write("c/log", 0, 2*mib)
	check(errors.Join(os.Truncate(in("c/log"), 3*mib), os.Link(in("a/db"), in(hardLink)), os.Symlink("../a", in("b/soft")),
		unix.Mkfifo(in("b/pipe"), 0o600), os.Mkdir(in("empty"), 0o700)))
	// A default ACL of rwx for the user 70, where the file system has ACLs. The entries were made before it.
	acl := "\x02\x00\x00\x00" + "\x01\x00\x07\x00\xff\xff\xff\xff" + "\x02\x00\x07\x00\x46\x00\x00\x00" +
		"\x04\x00\x05\x00\xff\xff\xff\xff" + "\x10\x00\x07\x00\xff\xff\xff\xff" + "\x20\x00\x00\x00\xff\xff\xff\xff"
	_ = unix.Setxattr(in("b"), "system.posix_acl_default", []byte(acl), 0)

	v := &volume{T: t, target: new(targettest.Memory), seal: must(encryption.NewBlocks("correct horse"))}
	v.index = v.capture(dir).Index
	key := must(repository.DeriveKey("correct horse", "c1"))
	w := repository.NewWriter(key.For(repository.Volume, "db"), t.TempDir())
	v.backup = must(w.Backup(t.Context(), v.target, repository.About{}, blocks.Tree{Dir: dir}.Capture)).Backup
	v.repo = repository.OpenWithKeys(v.target, key)
	var file bytes.Buffer
	must(volumebackup.Source{Dir: dir, Blocks: v.seal}.Write(t.Context(), &file))
	v.file = file.Bytes()[encryption.BlockHeaderSize:]
	return v
}

func (v *volume) capture(dir string) blocks.Result {
	o := blocks.Options{Base: v.index, Sink: func(blocks.Block) error { return nil }}
	return must(blocks.Tree{Dir: dir}.Capture(v.Context(), o))
}

func (v *volume) walk(to volumebackup.Sink) error { return v.repo.Walk(v.Context(), v.backup, "", to) }

// route is a way of data to a node. It is cut once a share of what is left has arrived, and never with a share of 1.
type route func(v *volume, r *attempt, share float64) (fetched int64, err error)

func fromTarget(v *volume, r *attempt, share float64) (int64, error) {
	const steps = 85 // one less than the tree takes
	before, walk := v.target.Received.Load(), v.walk
	if share < 1 {
		cutAt := r.at.Steps + int64(share*float64(steps-r.at.Steps))
		walk = func(to volumebackup.Sink) error { return v.walk(cutSink{to.(*resumingSink), cutAt}) }
	}
	err := r.walk(walk, noProgress)
	return v.target.Received.Load() - before, err
}

// cutSink fails before the data or the end of an entry, from a step on.
type cutSink struct {
	*resumingSink
	at int64
}

func (s cutSink) isCut() bool { return s.done == 0 && s.attempt.at.Steps >= s.at }

func (s cutSink) Data(path string, offset int64, data []byte) error {
	if s.isCut() {
		return errCut
	}
	return s.resumingSink.Data(path, offset, data)
}

func (s cutSink) End(e volumebackup.Entry) error {
	if s.isCut() {
		return errCut
	}
	return s.resumingSink.End(e)
}

func fromFile(v *volume, r *attempt, share float64) (fetched int64, err error) {
	err = r.receive(v.Context(), v.seal, func(next uint32) (io.ReadCloser, error) {
		f := bytes.NewReader(v.file)
		check(volumebackup.SkipBlocks(f, next))
		fetched = int64(share * float64(f.Len()))
		return io.NopCloser(io.LimitReader(f, fetched)), nil
	})
	return fetched, err
}

func fromURL(v *volume, r *attempt, share float64) (int64, error) {
	before := v.target.Received.Load()
	err := r.receive(v.Context(), v.seal, func(next uint32) (io.ReadCloser, error) {
		var rest bytes.Buffer
		must(volumebackup.Source{Blocks: v.seal, First: next}.WriteFrom(v.Context(), &rest, v.walk))
		return io.NopCloser(io.LimitReader(&rest, int64(share*float64(rest.Len())))), nil
	})
	return v.target.Received.Load() - before, err
}

// disk knows what was synced in the directory of a restore.
type disk struct {
	dir    string
	random *rand.Rand
	synced map[string][]byte // the content of each path
	// failing makes a sync end in a power cut now and then.
	failing bool
}

// open begins an attempt on a link of 512 KiB/s.
func (d *disk) open(source string) *attempt {
	r := must(begin(context.Background(), d.dir, []byte(source)))
	r.now = func() time.Time {
		return time.Unix(0, 0).Add(time.Duration(r.at.Bytes)*2*time.Second/mib + time.Duration(r.at.Steps)*50*time.Millisecond)
	}
	r.saveAt, r.sync = r.now().Add(minInterval), d.sync
	return r
}

func (d *disk) each(do func(path string, e fs.DirEntry, content []byte)) {
	check(filepath.WalkDir(filepath.Join(d.dir, "data"), func(path string, e fs.DirEntry, err error) error {
		if err != nil {
			return osfile.IgnoreMissing(err)
		}
		var content []byte
		if e.Type().IsRegular() && e.Name() != hardLink {
			content = must(os.ReadFile(path))
		}
		do(path, e, content)
		return nil
	}))
}

func (d *disk) sync(string) error {
	if d.failing && d.random.IntN(8) == 0 {
		return errCut
	}
	d.synced = map[string][]byte{}
	d.each(func(path string, _ fs.DirEntry, content []byte) { d.synced[path] = content })
	return nil
}

// losePower removes, shortens or zeroes what was not synced.
func (d *disk) losePower() {
	d.each(func(path string, e fs.DirEntry, content []byte) {
		old, existed := d.synced[path]
		switch {
		case !existed && d.random.IntN(4) == 0:
			check(os.RemoveAll(path))
		case !bytes.Equal(old, content):
			lost := max(len(content)-len(old), 0)
			if d.random.IntN(2) == 0 {
				lost = d.random.IntN(lost + 1)
			}
			writeSparse(path, old, len(old)+lost)
		}
	})
}

func writeSparse(path string, content []byte, size int) {
	const page = 4096
	f := must(os.OpenFile(path, os.O_WRONLY|os.O_TRUNC, 0))
	for at := 0; at < len(content); at += page {
		must(f.WriteAt(bytes.TrimRight(content[at:min(at+page, len(content))], "\x00"), int64(at)))
	}
	check(errors.Join(f.Truncate(int64(size)), f.Chmod(0o600), f.Close()))
}

// TestCuts interrupts restores by outages, kills and power cuts. Each ends with the right tree, and no attempt fetches
// what an earlier one has synced.
func TestCuts(t *testing.T) {
	if testing.Short() {
		t.Skip("it repeats a restore for each cut")
	}
	v := newVolume(t, 1)
	for name, c := range map[string]struct {
		route route
		slack int64 // for indexes and the tree, and the data of the block before the first
	}{"target": {fromTarget, 64 << 10}, "file": {fromFile, 64 << 10}, "URL": {fromURL, mib + 512<<10}} {
		t.Run(name, func(t *testing.T) {
			for seed := range uint64(14) {
				if err := v.restoreWithCuts(c.route, c.slack, seed); err != nil {
					t.Errorf("seed %d: %v", seed, err)
				}
			}
		})
	}
}

func (v *volume) restoreWithCuts(fetch route, slack int64, seed uint64) error {
	const cuts, maxLag = 3, 2*mib + 256<<10 // two intervals, if the second checkpoint is cut
	d := &disk{dir: v.TempDir(), random: rand.New(rand.NewPCG(seed, 1))}
	defer os.RemoveAll(d.dir)
	var leastKept int64
	for n := range cuts + 1 {
		r, share := d.open("db"), 1.0
		if n < cuts {
			share = d.random.Float64()
		}
		had, isOutage := r.at.Bytes, d.random.IntN(3) == 0
		if had < leastKept {
			return fmt.Errorf("attempt %d resumes at byte %d, want at least %d", n, had, leastKept)
		}
		d.failing = n < cuts && !isOutage
		fetched, err := fetch(v, r, share)
		if left := v.backup.Bytes - had; fetched > left+slack {
			return fmt.Errorf("attempt %d fetched %d bytes, but only %d were left", n, fetched, left)
		}
		switch {
		case n == cuts:
			if err := r.end(err); err != nil {
				return err
			}
		case isOutage:
			_ = r.end(err) // the next attempt shows what it has kept
			leastKept = r.at.Bytes
		default:
			leastKept = r.at.Bytes - maxLag
		}
		if d.random.IntN(3) > 0 {
			d.losePower()
		}
	}
	if v.capture(filepath.Join(d.dir, "data")).Changed {
		return errors.New("the restored tree differs")
	}
	return nil
}

// TestCutBeforeTheLastCheckpoint applies everything twice, also to directories that have their metadata already.
func TestCutBeforeTheLastCheckpoint(t *testing.T) {
	v, d := newVolume(t, 1), &disk{dir: t.TempDir()}
	r := d.open("db")
	check(r.save())
	r.saveAt = r.now().Add(time.Hour)
	must(fromTarget(v, r, 1))
	// Another number means that repository.WalkLayout has to be raised.
	if r.at.Steps != 86 || repository.WalkLayout != 1 {
		t.Errorf("layout %d has %d steps, want 86 in layout 1", repository.WalkLayout, r.at.Steps)
	}
	must(fromTarget(v, d.open("db"), 1))
	if v.capture(dataIn(r.dir)).Changed {
		t.Error("the restored tree differs")
	}
}

// TestLostContentIsFetchedAgain has a disk that reports a sync, and then loses the content of a file but not its size.
func TestLostContentIsFetchedAgain(t *testing.T) {
	v := newVolume(t, 1)
	for name, fetch := range map[string]route{"target": fromTarget, "file": fromFile, "URL": fromURL} {
		d := &disk{dir: t.TempDir()}
		r := d.open("db")
		_, err := fetch(v, r, 0.9)
		if r.end(err) == nil {
			t.Fatalf("%s: the restore was not cut", name)
		}
		db := must(os.OpenFile(filepath.Join(dataIn(d.dir), "a/db"), os.O_WRONLY, 0))
		must(db.WriteAt(make([]byte, 4096), 4*mib)) // after 3 MiB of data
		check(db.Close())

		r = d.open("db")
		if had := r.at.Bytes; had < mib || had > 3*mib+1 {
			t.Errorf("%s: resumes at byte %d, want the last checkpoint before the loss", name, had)
		}
		must(fetch(v, r, 1))
		if v.capture(dataIn(d.dir)).Changed {
			t.Errorf("%s: the restored tree differs", name)
		}
	}
}

func TestTornCheckpointIsDropped(t *testing.T) {
	v, d := newVolume(t, 1), &disk{dir: t.TempDir()}
	_, _ = fromTarget(v, d.open("db"), 0.5)
	file := filepath.Join(d.dir, unfinished.CheckpointsFile)
	check(os.Truncate(file, must(os.Stat(file)).Size()-5))
	r := d.open("db")
	if r.at.Bytes == 0 {
		t.Error("the earlier checkpoints are lost")
	}
	must(fromTarget(v, r, 1))
	check(r.save())
	if had := d.open("db").at.Bytes; had != r.at.Bytes {
		t.Errorf("resumes at byte %d, want %d: the later checkpoints are lost", had, r.at.Bytes)
	}
}

// TestAnotherRouteStartsOver sends a backup as a file after the node has begun to fetch it.
func TestAnotherRouteStartsOver(t *testing.T) {
	v, dir, id := newVolume(t, 1), t.TempDir(), []byte("db")
	walk := func(to volumebackup.Sink) error { return v.walk(cutSink{to.(*resumingSink), 40}) }
	if err := FillFromWalk(t.Context(), dir, id, walk, noProgress); !errors.Is(err, errCut) {
		t.Fatalf("FromWalk = %v, want the cut", err)
	}
	size, err := FillFromFile(t.Context(), dir, id, v.seal, func(next uint32) (io.ReadCloser, error) {
		f := bytes.NewReader(v.file)
		return io.NopCloser(f), volumebackup.SkipBlocks(f, next)
	})
	if err != nil || v.capture(dataIn(dir)).Changed {
		t.Errorf("FromFile = %d, %v; want the same tree", size, err)
	}
}

func TestAnotherBackupStartsOver(t *testing.T) {
	first, second, d := newVolume(t, 1), newVolume(t, 2), &disk{dir: t.TempDir()}
	interrupt := func() {
		r := d.open("first")
		_, err := fromTarget(first, r, 0.7)
		if !errors.Is(r.end(err), errCut) || r.at.Bytes == 0 {
			t.Fatalf("the first restore ended with %v after %d bytes", err, r.at.Bytes)
		}
	}
	interrupt()
	d.open("second") // and is killed before its first checkpoint
	if had := d.open("first").at.Bytes; had != 0 {
		t.Errorf("the first restore resumes at byte %d of data that is gone", had)
	}
	interrupt()
	r := d.open("second")
	must(fromTarget(second, r, 1))
	if second.capture(dataIn(r.dir)).Changed {
		t.Error("the restored tree is not that of the second backup")
	}
}

func TestLastingFailuresLeaveNothing(t *testing.T) {
	v := newVolume(t, 1)
	failWith := func(err error) func(*attempt) error {
		return func(r *attempt) error {
			return r.end(r.walk(func(to volumebackup.Sink) error { return errors.Join(v.walk(to), err) }, noProgress))
		}
	}
	for name, restore := range map[string]func(*attempt) error{
		"a full disk":      failWith(unix.ENOSPC),
		"a damaged backup": failWith(encryption.ErrDamaged),
		"a write that is lost, which only one sync reports": func(r *attempt) error {
			r.sync = func(string) error {
				r.sync = func(string) error { return nil }
				return unix.EIO
			}
			return failWith(nil)(r)
		},
	} {
		d := &disk{dir: filepath.Join(t.TempDir(), "restore")}
		err := restore(d.open("db"))
		if left := must(os.ReadDir(filepath.Dir(d.dir))); err == nil || len(left) > 0 {
			t.Errorf("%s: err = %v, left = %v; want an error and nothing", name, err, left)
		}
	}
}

// A write that fails may have lost earlier ones, which the checkpoint at the end would vouch for.
func TestFailedWriteLeavesNothing(t *testing.T) {
	v := newVolume(t, 1)
	for name, restore := range map[string]route{"target": fromTarget, "file": fromFile, "URL": fromURL} {
		d := &disk{dir: filepath.Join(t.TempDir(), "restore")}
		r := d.open("db")
		check(os.MkdirAll(filepath.Join(dataIn(d.dir), "c", "log", "in the way"), 0o700))
		_, err := restore(v, r, 1)
		if err = r.end(err); err == nil || osfile.Exists(d.dir) {
			t.Errorf("%s: err = %v, left = %t; want an error and nothing", name, err, osfile.Exists(d.dir))
		}
	}
}
