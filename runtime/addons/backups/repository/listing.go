package repository

import (
	"context"
	"errors"
	"maps"
	"slices"
	"time"

	"warren.io/warren/runtime/addons/backups/target"
)

const (
	// On a metered link, a listing lasts one Recheck for each packsPerRecheck packs, up to maxRechecks.
	// So the traffic does not grow with the series.
	packsPerRecheck = 250
	maxRechecks     = 24
)

// survey is that of the folder, but spares a metered link the long listing of the packs.
func (w *Writer) survey(ctx context.Context, t target.Target) (*view, error) {
	f := w.folder
	if f.Kind == "" || f.Name == "" {
		return nil, errors.New("a writer needs the key of a series")
	}
	f.target = t
	if !w.trustsListing() {
		return w.surveyAll(ctx)
	}
	c, err := f.list(ctx, rootsFolder)
	if err != nil {
		return nil, err
	}
	if !c.sameRoots(w.listing) || !w.checkSample(ctx) {
		return w.surveyAll(ctx)
	}
	w.listing.holds = c.holds
	return f.view(ctx, w.listing)
}

func (w *Writer) surveyAll(ctx context.Context) (*view, error) {
	v, err := w.folder.survey(ctx)
	if err == nil {
		w.listing = v.contents
		w.listedAt = time.Now()
		w.checkedAt = w.listedAt
		w.verified = map[upload]bool{}
		for _, b := range v.backups {
			w.verified[b.upload] = b.Problem == nil
		}
	}
	return v, err
}

// prunesAllVerified reports whether only backups would be left whose packs no listing has shown.
func (w *Writer) prunesAllVerified(v *view, about About, keep Retention) bool {
	own, _ := w.split(v, about)
	expired := w.expired(v, about, keep)
	stays := func(b Backup) bool { return w.verified[b.upload] && !slices.Contains(expired, b.upload) }
	return len(expired) > 0 && !slices.ContainsFunc(own, stays)
}

func (w *Writer) trustsListing() bool {
	if w.listing == nil {
		return false
	}
	rechecks := 1
	if w.Metered {
		rechecks = min(max(len(w.listing.packs)/packsPerRecheck, 1), maxRechecks)
	}
	return time.Since(w.listedAt) < time.Duration(rechecks)*w.Recheck
}

// checkSample reports whether the oldest full pack is still readable, if that check is due.
// A lifecycle rule deletes or archives that pack first; it may pass over small ones.
func (w *Writer) checkSample(ctx context.Context) bool {
	if time.Since(w.checkedAt) < w.Recheck {
		return true
	}
	full := slices.DeleteFunc(slices.Collect(maps.Keys(w.listing.packs)), func(p pack) bool {
		return int(p.size) < w.packSize || w.listing.isArchived(p)
	})
	if len(full) == 0 {
		return true
	}
	oldest := slices.MinFunc(full, func(a, b pack) int { return a.upload.compare(b.upload) })
	if !w.folder.hasWhole(ctx, oldest) {
		return false
	}
	w.checkedAt = time.Now()
	return true
}

// hasWhole reports whether the last byte of each pack can be read.
func (f *folder) hasWhole(ctx context.Context, packs ...pack) bool {
	err := forEach(ctx, requests, packs, func(ctx context.Context, _ int, p pack) error {
		_, err := f.get(ctx, f.pack(p), int64(p.size)-1, 1)
		return err
	})
	return err == nil
}

// surveyStored returns the view after the round has stored its manifest. If nobody else has changed the roots, nobody
// has pruned the earlier packs, so it asks only for the new ones.
func (r *round) surveyStored(ctx context.Context) (*view, error) {
	f, added := r.folder, r.newPacks()
	if !r.trustsListing() || len(added) > len(r.view.packs) {
		return r.surveyAll(ctx)
	}
	c, err := f.list(ctx, rootsFolder)
	if err != nil {
		return nil, err
	}
	marker := r.upload.String() + markerSuffix
	others := &contents{roots: maps.Clone(c.roots)}
	delete(others.roots, marker)
	delete(others.roots, r.upload.String()+manifestSuffix)
	if !others.sameRoots(r.view.contents) || !f.hasWhole(ctx, added...) {
		return r.surveyAll(ctx)
	}
	c.takePacks(r.view.contents)
	for _, p := range added {
		c.packs[p] = target.Object{Name: f.pack(p), Size: int64(p.size), Modified: c.roots[marker].Modified}
	}
	r.listing = c
	return f.view(ctx, c)
}

func (r *round) newPacks() (packs []pack) {
	for _, p := range r.catalog.packs {
		if p.upload == r.upload {
			packs = append(packs, p.pack)
		}
	}
	return packs
}
