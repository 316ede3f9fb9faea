package repository

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"
	"strings"
	"time"

	"warren.io/warren/runtime/addons/backups/target"
)

// abandonedAfter is how long the upload of another writer may stand still. If a wrong clock ends it early, that writer
// only has to send its packs again.
const abandonedAfter = 7 * 24 * time.Hour

// Inventory is what a series has on a target.
type Inventory struct {
	// Kept are the backups of the writer's history. Foreign are those of another epoch or UID, of a later turn, or of a
	// cloned machine, which it never removes. Both are sorted, newest first.
	Kept, Foreign []Backup
	// Unreadable counts the backups that are damaged or have another passphrase.
	Unreadable int
	// Archived counts the backups of which not even the manifest can be read.
	Archived int
	// Stored is the size of the series. ForeignStored is the part that only foreign backups, and those with another
	// passphrase, need.
	Stored, ForeignStored int64

	view *view
}

// Inventory returns what the series has now.
func (w *Writer) Inventory(ctx context.Context, t target.Target, about About) (Inventory, error) {
	w.mu.Lock()
	defer w.mu.Unlock()
	v, err := w.survey(ctx, t)
	if err != nil {
		return Inventory{}, err
	}
	return w.inventory(v, about), nil
}

func (w *Writer) inventory(v *view, about About) Inventory {
	inv := Inventory{Unreadable: len(v.uploads(manifestSuffix)) - len(v.backups) - len(v.archived), Archived: len(v.archived)}
	inv.view = v
	inv.Kept, inv.Foreign = w.split(v, about)
	own, foreign := v.packsOf(inv.Kept), v.packsOf(inv.Foreign)
	key := w.folder.key.id()
	for p, o := range v.packs {
		inv.Stored += o.Size
		if p.upload.key != key || foreign[p] && !own[p] {
			inv.ForeignStored += o.Size
		}
	}
	for _, o := range v.roots {
		inv.Stored += o.Size
	}
	return inv
}

func (v *view) packsOf(backups []Backup) map[pack]bool {
	packs := map[pack]bool{}
	for _, b := range backups {
		for _, p := range v.manifests[b.upload].Packs.all() {
			packs[p] = true
		}
	}
	return packs
}

// Prune removes the backups of the writer's history that are not to be kept, and the packs that nobody needs.
// It stores nothing, so it works on a full target.
func (w *Writer) Prune(ctx context.Context, t target.Target, about About, keep Retention) (Inventory, error) {
	if w.AppendOnly {
		return w.Inventory(ctx, t, about)
	}
	w.mu.Lock()
	defer w.mu.Unlock()
	f := w.folder
	v, err := w.survey(ctx, t)
	if err == nil && w.prunesAllVerified(v, about, keep) {
		v, err = w.surveyAll(ctx)
	}
	if err != nil {
		return Inventory{}, err
	}
	held, staleHolds := v.held(w.holdClock(v))
	expired := slices.DeleteFunc(w.expired(v, about, keep), func(u upload) bool { return held[u] })
	abandoned := w.abandoned(v)
	if len(expired)+len(abandoned)+len(staleHolds)+len(v.garbage()) == 0 {
		return w.inventory(v, about), nil
	}
	w.listing = nil
	w.local.writeOff(expired)
	names := staleHolds
	for _, u := range expired {
		names = append(names, f.root(u, manifestSuffix))
	}
	for _, u := range abandoned {
		names = append(names, f.root(u, markerSuffix))
	}
	if err := deleteAll(ctx, t, names); err != nil {
		return Inventory{}, err
	}
	kept := slices.DeleteFunc(slices.Clone(v.backups), func(b Backup) bool { return slices.Contains(expired, b.upload) })
	left, err := f.collect(ctx, v.contents, v.packsOf(kept))
	newerThanListing := func(b Backup) bool { return v.manifests[b.upload] == nil }
	if err == nil && slices.ContainsFunc(left.backups, newerThanListing) {
		left, err = w.surveyAll(ctx)
	}
	if err != nil {
		return Inventory{}, err
	}
	for _, u := range append(expired, abandoned...) {
		if !left.has(u, manifestSuffix) && !left.has(u, markerSuffix) {
			w.local.forget(u)
		}
	}
	w.listing = left.contents
	return w.inventory(left, about), nil
}

// expired returns the backups to remove. One that may not be restorable never displaces one that is.
func (w *Writer) expired(v *view, about About, retention Retention) (expired []upload) {
	own, _ := w.split(v, about)
	sound := slices.DeleteFunc(slices.Clone(own), func(b Backup) bool { return !b.isComplete() || !v.confirmed(b) })
	if len(sound) == 0 {
		return nil
	}
	keep := map[upload]bool{}
	retention.mark(own, keep)
	retention.mark(sound, keep)
	retention.mark(slices.DeleteFunc(slices.Clone(sound), Backup.Archived), keep)
	if w.Spare != nil {
		for _, b := range w.Spare(sound) {
			keep[b.upload] = true
		}
	}
	oldest := own[0].Sequence
	for _, b := range own {
		if keep[b.upload] {
			oldest = min(oldest, b.Sequence)
		} else {
			expired = append(expired, b.upload)
		}
	}
	for _, u := range v.damaged {
		if w.local.began(u) && u.sequence < oldest {
			expired = append(expired, u)
		}
	}
	return expired
}

// abandoned returns the unfinished uploads that are not worth resuming.
func (w *Writer) abandoned(v *view) []upload {
	now := v.targetTime()
	lastPack := map[upload]time.Time{}
	for p, o := range v.packs {
		lastPack[p.upload] = later(lastPack[p.upload], o.Modified)
	}
	// If pruning has not made enough room, the outdated packs of earlier attempts may be what fills the target.
	// They are given up only once, or the same data would be sent again and again.
	startOver := w.fullCount == 2
	own := w.unfinished(v.contents)
	return slices.DeleteFunc(v.uploads(markerSuffix), func(u upload) bool {
		active, hasPacks := lastPack[u]
		if slices.Contains(own, u) {
			useful := hasPacks && !startOver && !slices.Contains(w.outdated, u)
			return useful || v.has(u, manifestSuffix)
		}
		return now.Sub(later(active, v.roots[u.String()+markerSuffix].Modified)) < abandonedAfter
	})
}

// targetTime returns the target's time at the last upload. The latest time of any object would not do: a clock that
// was once ahead would make all uploads look abandoned from then on.
func (c *contents) targetTime() (now time.Time) {
	var last upload
	for _, suffix := range []string{markerSuffix, manifestSuffix} {
		for _, u := range c.uploads(suffix) {
			if u.compare(last) >= 0 {
				last = u
				now = c.roots[u.String()+suffix].Modified
			}
		}
	}
	return now
}

func later(a, b time.Time) time.Time {
	if a.After(b) {
		return a
	}
	return b
}

// garbage returns the packs that no root protects.
func (v *view) garbage() (packs []pack) {
	needed := v.packsOf(v.backups)
	// A manifest that does not open may need any pack of its key that is not newer.
	unknownUpTo := map[keyID]uint64{}
	for _, u := range v.uploads(manifestSuffix) {
		if v.manifests[u] == nil {
			unknownUpTo[u.key] = u.sequence
		}
	}
	for p := range v.packs {
		if !needed[p] && !v.has(p.upload, markerSuffix) && p.upload.sequence > unknownUpTo[p.upload.key] {
			packs = append(packs, p)
		}
	}
	return packs
}

// collect removes the packs of an earlier listing that no root protects now, and returns what is left.
// The packs to keep stay whatever it sees, because a server whose disk is away for a moment shows no roots.
func (f *folder) collect(ctx context.Context, earlier *contents, keep map[pack]bool) (*view, error) {
	var garbage []pack
	v, err := retry(func() (*view, error) {
		// A listing is not atomic. It could miss both a new root and the one that it replaces, but not twice.
		first, err := f.list(ctx, rootsFolder)
		if err != nil {
			return nil, err
		}
		c, err := f.list(ctx, rootsFolder)
		if err != nil {
			return nil, err
		}
		if !c.sameRoots(first) {
			return nil, errConflict
		}
		c.takePacks(earlier)
		v, err := f.view(ctx, c)
		if err != nil {
			return nil, err
		}
		garbage = slices.DeleteFunc(v.garbage(), func(p pack) bool { return keep[p] })
		return v, f.checkListing(ctx, c, garbage)
	})
	if err != nil {
		return nil, err
	}
	var packs, marks []string
	for _, p := range garbage {
		packs = append(packs, f.pack(p))
		delete(v.packs, p)
	}
	for name, o := range earlier.roots {
		if marked, ok := strings.CutSuffix(name, damageSuffix); ok && !v.exists(marked) {
			marks = append(marks, o.Name)
			delete(v.roots, name)
		}
	}
	if err := deleteAll(ctx, f.target, packs); err != nil {
		return nil, err
	}
	return v, deleteAll(ctx, f.target, marks)
}

// checkListing asks by name for the roots of the uploads that have stored some packs. It fails if the listing lacks one
// that exists, as a listing from a cache may.
func (f *folder) checkListing(ctx context.Context, c *contents, packs []pack) error {
	unlisted := map[upload]bool{}
	for _, p := range packs {
		if !c.has(p.upload, manifestSuffix) {
			unlisted[p.upload] = true
		}
	}
	uploads := slices.Collect(maps.Keys(unlisted))
	return forEach(ctx, requests, uploads, func(ctx context.Context, _ int, u upload) error {
		for _, name := range []string{f.root(u, markerSuffix), f.root(u, manifestSuffix)} { // as a writer stores them
			switch _, err := f.target.Get(ctx, name, 0, 1); {
			case err == nil:
				return fmt.Errorf("the target has %s, but does not list it: %w", name, errConflict)
			case errors.Is(err, target.ErrDenied): // S3's answer for a missing object under some policies
			case !errors.Is(err, target.ErrNotFound):
				return err
			}
		}
		return nil
	})
}

// exists reports whether there is a pack or a manifest of a name.
func (c *contents) exists(name string) (found bool) {
	var p pack
	if p.UnmarshalText([]byte(name)) == nil {
		_, found = c.packs[p]
	} else {
		_, found = c.roots[name+manifestSuffix]
	}
	return found
}

// Remove removes backups, and the packs that only they need. Writers may be running.
func (r *Repository) Remove(ctx context.Context, backups ...Backup) error {
	names := map[Key][]string{}
	for _, b := range backups {
		f, err := r.folder(b.Series, b.upload.key)
		if err != nil {
			return err
		}
		names[f.key] = append(names[f.key], f.root(b.upload, manifestSuffix), f.root(b.upload, markerSuffix))
	}
	for key, roots := range names {
		if err := newFolder(r.target, key).removeRoots(ctx, roots); err != nil {
			return err
		}
		r.signRemovals(ctx, roots)
	}
	return nil
}

// RemoveUnreadable removes backups that do not open. The next pruning of their series frees their packs.
func (r *Repository) RemoveUnreadable(ctx context.Context, backups ...Unreadable) error {
	var names []string
	for _, b := range backups {
		names = append(names, b.Object)
	}
	if err := deleteAll(ctx, r.target, names); err != nil {
		return err
	}
	r.signRemovals(ctx, names)
	return nil
}

func (f *folder) removeRoots(ctx context.Context, roots []string) error {
	if err := deleteAll(ctx, f.target, roots); err != nil {
		return err
	}
	c, err := f.list(ctx, rootsFolder, packsFolder)
	if err == nil {
		_, err = f.collect(ctx, c, nil)
	}
	return err
}
