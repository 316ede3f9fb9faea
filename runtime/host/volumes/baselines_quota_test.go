package volumes

import (
	"crypto/rand"
	"errors"
	"os"
	"path/filepath"
	"sync"
	"testing"
	"time"

	"github.com/go-logr/logr"
	"golang.org/x/sys/unix"

	"warren.io/warren/runtime/host"
	"warren.io/warren/runtime/host/volumes/blocks"
)

// TestBaselinesAtQuota overwrites a file whose blocks are shared, which takes quota. See hack/vm/test-quota.
func TestBaselinesAtQuota(t *testing.T) {
	const size, tableSize = 16 << 20, 12 << 20
	dir := os.Getenv("WARREN_QUOTA_DIR")
	var disk unix.Statfs_t
	if unix.Statfs(dir, &disk) != nil || disk.Type != unix.XFS_SUPER_MAGIC {
		t.Skip("WARREN_QUOTA_DIR names no XFS with quotas")
	}
	succeed := func(what string, err error) {
		t.Helper()
		if err != nil {
			t.Errorf("%s: %v", what, err)
		}
	}
	k, v := Open(filepath.Join(dir, "baselines"), logr.Discard()), host.Volume{Name: "db", UID: 20, Size: size}
	data, err := k.Provide(v, func(string) error { return nil })
	if err != nil || !k.ReconcileVolumes(t.Context(), []host.Volume{v})[0].Enforced {
		t.Fatalf("the size is not enforced: %v", err)
	}
	table, baselines := filepath.Join(data, "table"), filepath.Join(k.env.dir, baselinesDir, v.ID())
	succeed("create the table", put(table, tableSize))
	var base *blocks.Index
	capture := func(sink blocks.Sink) error {
		result, err := k.Snapshots(noTasks{}).Capture(t.Context(), v.ID(), blocks.Options{Base: base, Sink: sink, MaxPause: time.Hour})
		base = result.Index
		return err
	}
	track := func() {
		for range 2 {
			succeed("capture", errors.Join(overwritePages(table, 1<<20, 0), capture(func(blocks.Block) error { return nil })))
		}
		if files, _ := os.ReadDir(baselines); len(files) != 2 {
			t.Fatalf("the tracker has %v, want its list and a baseline", files)
		}
	}
	track()
	succeed("overwrite more than is free", overwritePages(table, tableSize, 0))
	track()
	succeed("overwrite more than is free, directly", overwritePages(table, tableSize, unix.O_DIRECT))
	track()

	filler, err := os.Create(filepath.Join(data, "filler"))
	for at := int64(0); err == nil; at += 4096 {
		err = unix.Fallocate(int(filler.Fd()), 0, at, 4096)
	}
	succeed("fill the volume", filler.Close())
	k.ReconcileVolumes(t.Context(), []host.Volume{v})
	// The node removes baselines in the background, and so does XFS with their blocks.
	for deadline := time.Now().Add(time.Minute); mayExist(baselines) || overwritePages(table, tableSize, 0) != nil; time.Sleep(10 * time.Millisecond) {
		if time.Now().After(deadline) {
			t.Fatal("the full volume still has baselines, or cannot overwrite its table")
		}
	}
	succeed("overwrite in a full volume, directly", overwritePages(table, tableSize, unix.O_DIRECT))
	succeed("overwrite in a full volume", overwritePages(table, 1<<20, 0))
	overwrite := sync.OnceValue(func() error { return overwritePages(table, 1<<20, 0) })
	succeed("overwrite in a full volume during a capture", capture(func(blocks.Block) error { return overwrite() }))
}

// overwritePages overwrites the beginning of a file, and syncs it.
func overwritePages(path string, size, flag int) error {
	f, err := os.OpenFile(path, os.O_WRONLY|flag, 0)
	if err != nil {
		return err
	}
	page := make([]byte, 256<<10) // Go aligns an allocation of this size
	_, _ = rand.Read(page)
	for ; size > 0 && err == nil; size -= len(page) {
		_, err = f.Write(page)
	}
	return errors.Join(err, f.Sync(), f.Close())
}
