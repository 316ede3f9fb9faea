package cachestore

import (
	"context"
	"errors"
	"slices"
	"sync"
	"time"

	"golang.org/x/sys/unix"

	"warren.io/warren/apis/meta"
	"warren.io/warren/runtime/internal/chans"
	"warren.io/warren/runtime/internal/delay"
	"warren.io/warren/runtime/store"
)

// persistDelay collects changes before they are written, persistRetry is the wait after an error.
const (
	persistDelay = 200 * time.Millisecond
	persistRetry = 10 * time.Second
)

// saver keeps the copy on disk.
type saver struct {
	config Config
	file   *file
	wake   chan struct{} // there is something to save

	mu    sync.Mutex
	dirty map[meta.Key]*entry // to be saved; nil for those that are gone
	seen  store.Revision      // the managers' latest revision
	err   error               // why the copy on disk is old
}

// add saves an entry soon.
func (d *saver) add(key meta.Key, e *entry, seen store.Revision) {
	if slices.Contains(d.config.MemoryOnly, key.Kind) {
		return
	}
	d.mu.Lock()
	defer d.mu.Unlock()
	d.dirty[key], d.seen = e, seen
	chans.Notify(d.wake)
}

func (d *saver) health() error {
	d.mu.Lock()
	defer d.mu.Unlock()
	return d.err
}

// run saves changes until ctx ends and everything is saved.
func (d *saver) run(ctx context.Context) {
	for failed := false; ; {
		var retry <-chan time.Time
		if failed {
			retry = time.After(persistRetry)
		}
		select {
		case <-d.wake:
			delay.Sleep(ctx, persistDelay)
		case <-retry:
		case <-ctx.Done():
			_ = d.save()
			return
		}
		err := d.save()
		for errors.Is(err, unix.ENOSPC) && d.config.ReleaseReserve != nil && d.config.ReleaseReserve() {
			err = d.save()
		}
		if err != nil && !failed {
			d.config.Log.Error(err, "cannot write the journal; a restart without managers would go back to its last state", "dir", d.config.Dir)
		}
		d.mu.Lock()
		d.err = err
		d.mu.Unlock()
		failed = err != nil
	}
}

func (d *saver) save() error {
	d.mu.Lock()
	changed, seen := d.dirty, d.seen
	d.dirty = map[meta.Key]*entry{}
	d.mu.Unlock()
	now := make(map[meta.Key]*record, len(changed))
	for key, e := range changed {
		r, err := recordOf(e)
		if err != nil {
			return err
		}
		now[key] = r
	}
	began := time.Now()
	n, err := d.file.write(now, seen, began)
	if n > 0 && err == nil {
		d.config.Log.V(1).Info("journal written", "objects", len(now), "bytes", n, "took", time.Since(began).String())
	}
	return err
}

// recordOf returns what is saved of an entry.
func recordOf(e *entry) (*record, error) {
	if e == nil {
		return nil, nil
	}
	r := &record{Mine: e.local, Gone: e.deleted}
	if e.base == nil {
		return r, nil
	}
	var err error
	r.Base, err = patchOf(e.base)
	return r, err
}
