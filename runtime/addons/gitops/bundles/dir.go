package bundles

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io/fs"
	"maps"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"syscall"
	"time"

	"warren.io/warren/apis/meta"
	v1 "warren.io/warren/apis/v1"
	"warren.io/warren/runtime/bundle"
	"warren.io/warren/runtime/control"
	"warren.io/warren/runtime/internal/chans"
	"warren.io/warren/runtime/manifest"
	"warren.io/warren/runtime/manifest/sops"
	"warren.io/warren/runtime/store"
	"warren.io/warren/runtime/store/durable"
)

// settled is how long a file must not have changed before it is read: somebody may still be writing it.
const settled = 2 * time.Second

// fullDiskFactor stretches the backoff to between a minute and an hour, since each try fills the disk again.
const fullDiskFactor = 60

// Dir applies the bundles that appear in a directory, or on a stick that is mounted there or in a folder of it.
type Dir struct {
	Applier
	Path string

	watcher manifest.DirWatcher
	trigger chan struct{}
	done    map[string]string // by path: the version of a file that needs no other look
	allowed atomic.Bool       // somebody has changed which bundles are taken
	keys    sync.Map          // the names of the Secrets that decrypt bundles
}

// Run applies bundles until ctx ends.
func (d *Dir) Run(ctx context.Context) error {
	d.trigger, d.done = make(chan struct{}, 1), map[string]string{}
	var work sync.WaitGroup
	defer work.Wait()
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	work.Go(func() { d.watchAllowed(ctx) })
	work.Go(func() { d.watchKeys(ctx) })
	work.Go(func() { watchMounts(ctx, func() { chans.Notify(d.trigger) }) })
	entries := func(dir string) ([]string, error) { return filepath.Glob(filepath.Join(escape(dir), "*")) }
	d.watcher = manifest.DirWatcher{Dir: d.Path, Files: entries, WatchDirs: true, OnChange: d.look, Trigger: d.trigger}
	return d.watcher.Run(ctx)
}

// watchAllowed has refused files looked at again when somebody changes which bundles the cluster takes.
func (d *Dir) watchAllowed(ctx context.Context) {
	known := map[string]int64{}
	look := func(_ string, o meta.Object) {
		if b, ok := o.(*v1.Bundle); ok && known[b.Metadata.Name] != b.Metadata.UID+b.Metadata.Generation {
			known[b.Metadata.Name] = b.Metadata.UID + b.Metadata.Generation
			d.keys.Store(b.Spec.Decryption.Secret, true)
			d.allowed.Store(true)
			chans.Notify(d.trigger)
		}
	}
	store.Follow(ctx, d.Store, v1.BundleKind.Name, settled, look, func() {})
}

// watchKeys does the same when a Secret with the key for bundles changes.
func (d *Dir) watchKeys(ctx context.Context) {
	sops.WatchSecrets(ctx, d.Store, func(name string) {
		if _, ok := d.keys.Load(name); ok {
			d.allowed.Store(true)
			chans.Notify(d.trigger)
		}
	})
}

// find lists the bundles in a directory and its folders.
func find(dir string) (files []string) {
	for _, pattern := range []string{"*", "*/*"} {
		found, _ := filepath.Glob(filepath.Join(escape(dir), pattern+bundle.Extension)) // the pattern is right
		files = append(files, found...)
	}
	return slices.DeleteFunc(files, func(f string) bool { return strings.HasPrefix(filepath.Base(f), ".") })
}

// escape keeps a directory from being read as a pattern.
func escape(dir string) string {
	return strings.NewReplacer(`\`, `\\`, `*`, `\*`, `?`, `\?`, `[`, `\[`).Replace(dir)
}

// file is a bundle in a directory.
type file struct {
	path, version, name string
	number              int64
}

func version(info fs.FileInfo) string { return fmt.Sprint(info.Size(), info.ModTime().UnixNano()) }

// look applies new bundles in the order of their numbers, and returns when to look again.
func (d *Dir) look(ctx context.Context) (after time.Duration) {
	files, all := find(d.Path), []file{}
	again := d.allowed.Swap(false)
	maps.DeleteFunc(d.done, func(path, _ string) bool { return again || !slices.Contains(files, path) })
	for _, path := range files {
		info, err := os.Stat(path)
		if err != nil || !info.Mode().IsRegular() {
			continue // it is gone again
		}
		f := file{path: path, version: version(info)}
		if d.done[path] == f.version {
			continue
		}
		if time.Since(info.ModTime()).Abs() < settled {
			after = settled
			continue
		}
		if recorded, err := d.readHeader(ctx, &f); err != nil {
			after = cmp.Or(after, d.fail(ctx, f, err, recorded))
			continue
		}
		all = append(all, f)
	}
	slices.SortFunc(all, func(a, b file) int {
		return cmp.Or(strings.Compare(a.name, b.name), cmp.Compare(a.number, b.number))
	})
	for _, f := range all {
		if err := d.applyFile(ctx, f); err != nil && ctx.Err() == nil {
			after = cmp.Or(after, d.fail(ctx, f, err, true))
		}
	}
	return after
}

// readHeader reads the name and number of a bundle. recorded reports whether an error is in the status of the Bundle of that name.
func (d *Dir) readHeader(ctx context.Context, f *file) (recorded bool, err error) {
	r, err := os.Open(f.path)
	if err != nil {
		return false, err
	}
	defer r.Close()
	x := &operation{Applier: &d.Applier}
	b, err := x.open(ctx, r)
	if err != nil {
		x.reject(ctx, err)
		return x.source != nil, err
	}
	f.name, f.number = b.Name, b.Number
	return false, nil
}

func (d *Dir) applyFile(ctx context.Context, f file) error {
	r, err := os.Open(f.path)
	if err != nil {
		return err
	}
	defer r.Close()
	applied, err := (&operation{Applier: &d.Applier}).run(store.WithAuthor(ctx, "directory "+d.Path), r)
	if err != nil {
		return err
	}
	d.done[f.path] = f.version
	for _, note := range applied.Notes {
		d.Log.Info("a bundle was applied, but "+note, "file", f.path)
	}
	path := bundle.ReceiptPath(f.path)
	if _, err := os.Stat(path); applied.Receipt == nil || err == nil && applied.Again {
		return nil
	}
	if _, err := bundle.SaveReceipt(path, applied.Receipt); err != nil { // the stick may be read-only
		d.Log.Info("the receipt of a bundle cannot be written beside it; to get it, and retry what has failed: "+
			"warrenctl bundle apply FILE --receipt FILE", "file", f.path, "cause", err.Error())
	}
	return nil
}

// fail logs what is wrong with a file, records it unless that was done, and returns when to try again; 0 means when the file changes.
func (d *Dir) fail(ctx context.Context, f file, err error, recorded bool) time.Duration {
	if temporary(err) {
		return d.watcher.Backoff()
	}
	if info, gone := os.Stat(f.path); errors.Is(err, fs.ErrNotExist) || errors.Is(err, bundle.ErrTruncated) && (gone != nil || version(info) != f.version) {
		return time.Minute // the stick was pulled out
	}
	if durable.IsDiskError(err) && !strings.Contains(err.Error(), syscall.EIO.Error()) { // this node's disk: there may be room later
		return fullDiskFactor * d.watcher.Backoff()
	}
	d.done[f.path] = f.version
	text, _, _ := strings.Cut(err.Error(), "\ntry: ")
	if errors.Is(err, errOutdated) {
		d.Log.Info("a bundle is left alone", "file", f.path, "cause", text)
		return 0
	}
	d.Log.Error(err, "a bundle was refused", "file", f.path)
	if !recorded {
		d.Record(ctx, control.Event{About: meta.Key{Kind: v1.ClusterKind.Name, Name: v1.ClusterName}, Warning: true, Reason: "BundleRefused", Message: f.path + ": " + text})
	}
	return 0
}
