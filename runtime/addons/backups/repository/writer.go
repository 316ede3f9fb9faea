package repository

import (
	"context"
	"errors"
	"slices"
	"sync"
	"time"

	"warren.io/warren/runtime/addons/backups/target"
)

// Writer adds backups to a series on one target, and prunes them. Keep it between rounds, since it remembers what it
// has read. Its methods wait for each other.
type Writer struct {
	// Recheck is how long a listing of the packs is trusted while nobody else changes the list of backups.
	// With 0 each call lists them.
	Recheck time.Duration
	// Metered lets a large series trust its listing for longer, as long as a sample of it holds at each Recheck.
	Metered bool
	// ReplaceArchived sends the blocks of archived packs again. Otherwise backups build on them, since the rule that has
	// archived them would do the same to each new copy.
	ReplaceArchived bool
	// AppendOnly means that the writer may delete only markers. Repository.Prune does the pruning.
	AppendOnly bool
	// Spare, if set, returns which of the sound backups, newest first, are kept whatever the retention says.
	Spare func([]Backup) []Backup

	mu       sync.Mutex
	folder   *folder
	local    *local
	packSize int

	listing  *contents
	listedAt time.Time
	// verified are the backups that were restorable at listedAt.
	verified  map[upload]bool
	checkedAt time.Time // by a listing or a sample
	fullCount int       // backups in a row that found the target full
	outdated  []upload  // unfinished, and not worth resuming
}

// Result is the outcome of a backup.
type Result struct {
	Backup
	// Unchanged means that the newest backup has the same content, so no other was made.
	Unchanged bool
	// At is when the source had this content, and Pause how long its writers were frozen.
	At    time.Time
	Pause time.Duration
	// Sent is the size of the objects that were stored, also after an error.
	Sent int64
}

// NewWriter returns a writer for the key of a series. It keeps caches in a directory of its own, and the list of its
// backups. If that is lost, its earlier backups of the same turn count as foreign.
func NewWriter(key Key, dir string) *Writer {
	return &Writer{folder: newFolder(nil, key), local: openLocal(dir, key), packSize: defaultPackSize}
}

// Backup makes a backup, unless the newest one has the same content and is complete. It sends only blocks that neither
// that backup nor its own interrupted attempts have. It may read the source more than once.
// Unless about has a time, the backup has that of the capture.
func (w *Writer) Backup(ctx context.Context, t target.Target, about About, src Source) (Result, error) {
	w.mu.Lock()
	defer w.mu.Unlock()
	var sent int64
	result, err := retry(func() (Result, error) {
		return w.attempt(ctx, t, about, &sent, func(*round) Source { return src })
	})
	return w.conclude(result, sent, err)
}

// attempt makes one attempt at a backup, and adds to sent what that has stored. The caller holds the lock.
func (w *Writer) attempt(ctx context.Context, t target.Target, about About, sent *int64, sourceOf func(*round) Source) (Result, error) {
	v, err := w.survey(ctx, t)
	if err != nil {
		return Result{}, err
	}
	r := w.newRound(v, about)
	result, err := r.run(ctx, sourceOf(r))
	*sent += r.sent.Load()
	if err != nil {
		w.listing = nil
	}
	return result, err
}

// conclude notes the outcome of the last attempt.
func (w *Writer) conclude(result Result, sent int64, err error) (Result, error) {
	result.Sent = sent
	switch {
	case err == nil:
		w.fullCount = 0
		w.local.expect(result.Backup)
	case errors.Is(err, target.ErrFull):
		w.fullCount++
	}
	return result, err
}

// Accepts reports whether a backup needs no replacement as long as its source stays the same.
func (w *Writer) Accepts(b Backup) bool {
	return b.Problem == nil || b.Archived() && !w.ReplaceArchived
}

// owns reports whether a backup is part of the history that this writer continues.
func (w *Writer) owns(b Backup, about About) bool {
	if b.history() != about.history() || b.Turn > about.Turn {
		return false
	}
	fromClone := b.Node == about.Node && b.Turn == about.Turn && !w.local.began(b.upload)
	return !fromClone
}

// split returns the backups that the writer owns, and the others.
func (w *Writer) split(v *view, about About) (own, foreign []Backup) {
	for _, b := range v.backups {
		if w.owns(b, about) {
			own = append(own, b)
		} else {
			foreign = append(foreign, b)
		}
	}
	return own, foreign
}

// unfinished returns the writer's interrupted uploads.
func (w *Writer) unfinished(c *contents) []upload {
	return slices.DeleteFunc(c.uploads(markerSuffix), func(u upload) bool {
		return !w.local.began(u) || u.key != w.folder.key.id()
	})
}
