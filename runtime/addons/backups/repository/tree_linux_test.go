package repository

import (
	"context"
	"errors"
	"os"
	"path/filepath"
	"testing"

	"golang.org/x/sys/unix"

	"warren.io/warren/runtime/addons/backups/target/targettest"
	"warren.io/warren/runtime/host/volumes/blocks"
)

func TestDirectory(t *testing.T) {
	m, n, ctx, dir := new(targettest.Memory), newNode(t, 1, 12), t.Context(), t.TempDir()
	in := func(name string) string { return filepath.Join(dir, name) }
	check(errors.Join(
		os.MkdirAll(in("a/empty"), 0o750), os.WriteFile(in("a/db"), n.data, 0o640), os.WriteFile(in("a.\xff"), nil, 0o400),
		os.WriteFile(in("sparse"), []byte("x"), 0o600), os.Truncate(in("sparse"), 1<<30), os.Link(in("a/db"), in("hard")),
		os.Symlink("a/db", in("soft")), unix.Mkfifo(in("pipe"), 0o600)))
	unix.Setxattr(in("a/db"), "user.k", []byte("v"), 0) // where the file system has them
	os.Chown(in("a"), 70, 71)                           // as root
	source := blocks.Tree{Dir: dir}.Capture
	r := OpenWithKeys(m, clusterKey)
	roundTrip := func() Result {
		t.Helper()
		b, to := must(n.Backup(ctx, m, n.about, source)), t.TempDir()
		check(r.Extract(ctx, b.Backup, to, ExtractOptions{}))
		o := blocks.Options{Sink: func(blocks.Block) error { return nil }}
		o.Base = must(source(ctx, o)).Index
		if must(blocks.Tree{Dir: to}.Capture(ctx, o)).Changed {
			t.Fatal("the restored tree differs")
		}
		return b
	}
	roundTrip()
	n.change(1)
	check(errors.Join(os.WriteFile(in("a/db"), n.data, 0), os.Rename(in("a"), in("z"))))
	if b := roundTrip(); b.Sent > 2*blockSize {
		t.Errorf("a changed block and a rename sent %d bytes", b.Sent)
	}
	if idle := roundTrip(); !idle.Unchanged {
		t.Errorf("an idle tree sent %d bytes", idle.Sent)
	}
	check(m.Delete(ctx, packNames(m)[0]))
	b := roundTrip()

	n.restart()
	watch := must(unix.InotifyInit1(unix.IN_NONBLOCK))
	defer unix.Close(watch)
	must(unix.InotifyAddWatch(watch, n.dir, unix.IN_MODIFY|unix.IN_CREATE|unix.IN_DELETE))
	again := must(n.Backup(ctx, m, n.about, func(ctx context.Context, o blocks.Options) (blocks.Result, error) {
		o.Sink = func(blocks.Block) error { return errors.New("the base lacks a block") }
		return source(ctx, o)
	}))
	n.prune(m, 9)
	if _, err := unix.Read(watch, make([]byte, 4096)); !again.Unchanged || err != unix.EAGAIN {
		t.Errorf("unchanged = %v, written locally = %v", again.Unchanged, err == nil)
	}

	noRoom := ExtractOptions{Path: "z", Room: func(int64) error { return unix.ENOSPC }}
	if err := r.Extract(ctx, b.Backup, t.TempDir(), noRoom); !errors.Is(err, unix.ENOSPC) {
		t.Errorf("err = %v, want that of Room", err)
	}
}
