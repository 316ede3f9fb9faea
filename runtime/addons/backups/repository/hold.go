package repository

import (
	"context"
	"fmt"
	"path"
	"strings"
	"sync"
	"time"

	"warren.io/warren/runtime/internal/delay"
)

const (
	// holdLasts is how long the hold of a killed reader keeps a backup, by the target's clock. It also covers a laptop
	// that sleeps overnight.
	holdLasts      = 24 * time.Hour
	renewHoldEvery = time.Hour
	// releaseTimeout keeps a target that is gone from delaying the end of a command.
	releaseTimeout = 5 * time.Second
)

// Hold keeps writers from pruning backups until release is called, which is necessary also after an error.
// It needs the right to write.
func (r *Repository) Hold(ctx context.Context, backups ...Backup) (release func(), err error) {
	var names []string
	for _, b := range backups {
		names = append(names, b.root(b.upload, fmt.Sprintf(".%016x%s", randomID(), holdSuffix)))
	}
	ctx, cancel := context.WithCancel(ctx)
	store := func() error {
		return forEach(ctx, requests, names, func(ctx context.Context, _ int, name string) error {
			return r.target.Put(ctx, name, markerContent)
		})
	}
	var renewing sync.WaitGroup
	renewing.Go(func() {
		for delay.Sleep(ctx, renewHoldEvery) {
			_ = store() // a hold outlasts many attempts
		}
	})
	release = func() {
		cancel()
		renewing.Wait()
		ctx, stop := context.WithTimeout(context.WithoutCancel(ctx), releaseTimeout)
		defer stop()
		_ = deleteAll(ctx, r.target, names) // or else they expire
	}
	return release, store()
}

// holdClock returns the target's time, by which holds expire. No upload tells that of a full target, so there the
// writer adds the age of the last backup. It never goes beyond its own time, since that age includes the upload.
func (w *Writer) holdClock(v *view) time.Time {
	if w.fullCount == 0 || len(v.backups) == 0 {
		return v.targetTime()
	}
	last, now := v.backups[0], time.Now()
	lag := last.Time.Sub(v.roots[last.upload.String()+manifestSuffix].Modified)
	return later(v.targetTime(), now.Add(-max(lag, 0)))
}

// held returns the backups that somebody is reading, and the names of the holds that have expired.
func (c *contents) held(now time.Time) (held map[upload]bool, stale []string) {
	held = map[upload]bool{}
	for _, o := range c.holds {
		name, _, _ := strings.Cut(path.Base(o.Name), ".")
		switch u, ok := parseUpload(name); {
		case !ok:
		case now.Sub(o.Modified) < holdLasts:
			held[u] = true
		default:
			stale = append(stale, o.Name)
		}
	}
	return held, stale
}
