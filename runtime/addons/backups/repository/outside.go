package repository

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"time"

	"warren.io/warren/runtime/addons/backups/target"
)

const (
	day  = 24 * time.Hour
	week = 7 * day
	// receiptLasts is how long a site has gone on making backups before a receipt is removed.
	receiptLasts = week
)

// Coverage is a retention that does not trust the site. It names moments, and keeps the backup that was the newest at
// each. No backup that is added later can change which that was.
type Coverage struct {
	// Within covers every moment of the recent past.
	Within time.Duration
	// Days and Weeks cover the beginnings of the last days and weeks, in UTC.
	Days, Weeks int
}

// covers reports whether there is a moment to keep after one time, and up to another.
func (c Coverage) covers(from, until, now time.Time) bool {
	hasStartOf := func(period time.Duration, count int) bool {
		start := until.Truncate(period) // the zero time is a Monday
		return start.After(from) && int(now.Sub(start)/period) < count
	}
	age := max(now.Sub(until), 0) // servers round their times down
	return age < c.Within || hasStartOf(day, c.Days) || hasStartOf(week, c.Weeks)
}

// keeps reports whether the backup at an index was the newest of its history at a covered moment, by some clock.
// Part of a set replaces none.
func (c Coverage) keeps(v *view, i int, timeOf func(Backup) time.Time, now time.Time, partial map[string]bool) bool {
	b := v.backups[i]
	var replaced []time.Time
	for _, newer := range v.backups[:i] {
		isSound := newer.Problem == nil && v.confirmed(newer) && !partial[newer.Set]
		if isSound && newer.history() == b.history() && !timeOf(newer).Before(timeOf(b)) {
			replaced = append(replaced, timeOf(newer))
		}
	}
	return len(replaced) == 0 || c.covers(timeOf(b), slices.MinFunc(replaced, time.Time.Compare), now)
}

// PruneOptions are the settings of Repository.Prune.
type PruneOptions struct {
	Keep   Coverage
	Now    time.Time
	DryRun bool
	// Spare is that of a Writer. It is asked about each history.
	Spare func([]Backup) []Backup
	// Hidden says what to do about the backups that somebody else has hidden.
	Hidden HiddenAction
	// Tally, if set, is added to.
	Tally *Tally

	partialSets, keptSets map[string]bool
}

// Tally counts what Repository.Prune has done besides removing backups.
type Tally struct {
	Kept, Unhidden, Abandoned int // backups
	Locked                    int // objects that Object Lock keeps from being purged
}

func (o PruneOptions) spared(v *view) map[upload]bool {
	if o.Spare == nil {
		return nil
	}
	sound := map[history][]Backup{}
	for _, b := range v.backups {
		if b.isComplete() && v.confirmed(b) {
			sound[b.history()] = append(sound[b.history()], b)
		}
	}
	spared := map[upload]bool{}
	for _, backups := range sound {
		for _, b := range o.Spare(backups) {
			spared[b.upload] = true
		}
	}
	return spared
}

// Prune removes those of some backups that are not to be kept, and returns them. Writers may be running.
// A series that fails does not stop the others.
func (r *Repository) Prune(ctx context.Context, among []Backup, o PruneOptions) (pruned []Backup, err error) {
	o.Tally = cmp.Or(o.Tally, new(Tally))
	if slices.ContainsFunc(among, func(b Backup) bool { return b.Set != "" }) {
		if o.partialSets, o.keptSets, err = r.judgeSets(ctx, among, o); err != nil {
			return nil, err
		}
	}
	var keys []Key
	candidates := map[Key]map[upload]bool{}
	for _, b := range among {
		f, err := r.folder(b.Series, b.upload.key)
		if err != nil {
			return nil, err
		}
		if candidates[f.key] == nil {
			keys = append(keys, f.key)
			candidates[f.key] = map[upload]bool{}
		}
		candidates[f.key][b.upload] = true
	}
	for _, key := range keys {
		some, failure := newFolder(r.target, key).prune(ctx, candidates[key], o)
		pruned = append(pruned, some...)
		err = errors.Join(err, failure)
	}
	return pruned, err
}

// expired returns the backups that the retention does not keep, and the time that it has gone by.
func (o PruneOptions) expired(v *view, versions target.History) (expired map[upload]bool, now time.Time) {
	arrivals := map[upload]time.Time{}
	for _, u := range v.uploads(manifestSuffix) {
		arrivals[u] = versions.Created(v.roots[u.String()+manifestSuffix])
		now = later(now, arrivals[u]) // ends with the last backup, so that neither a wrong clock nor a long outage expires any
	}
	if o.Now.Before(now) {
		now = o.Now
	}
	arrived := func(b Backup) time.Time { return arrivals[b.upload] }
	claimed := func(b Backup) time.Time { return b.Time } // in a copy of a repository, all have arrived at once
	spared := o.spared(v)
	expired = map[upload]bool{}
	for i, b := range v.backups {
		isCovered := o.Keep.keeps(v, i, arrived, now, o.partialSets) || o.Keep.keeps(v, i, claimed, now, o.partialSets)
		expired[b.upload] = !isCovered && !spared[b.upload] && !o.keptSets[b.Set]
	}
	return expired, now
}

func (f *folder) prune(ctx context.Context, candidates map[upload]bool, o PruneOptions) ([]Backup, error) {
	v, err := f.survey(ctx)
	if err != nil {
		return nil, err
	}
	all, err := f.surveyVersions(ctx, v) // later, so that it has all that the view has read
	if err != nil {
		return nil, err
	}
	pruned, lost := all.judge(candidates, o)
	switch affected := slices.Concat(lost, all.lackingData()); {
	case o.Hidden == Unhide && !o.DryRun:
		o.Tally.Unhidden += len(affected)
		return nil, all.unhide(ctx, lost)
	case len(affected) > 0 && (o.Hidden != Abandon || o.DryRun):
		return nil, all.report(affected)
	case o.Hidden == Unhide:
		return nil, nil
	}
	isExpired, now := o.expired(v, all.history)
	held, leftovers := v.held(now)
	var kept, expired []Backup
	for _, b := range v.backups {
		if isExpired[b.upload] && !held[b.upload] && candidates[b.upload] {
			expired = append(expired, b)
			continue
		}
		kept = append(kept, b)
		if candidates[b.upload] {
			o.Tally.Kept++
		}
	}
	if o.DryRun {
		return expired, nil
	}
	if err := f.removeWithReceipts(ctx, expired, now); err != nil {
		return nil, err
	}
	stranger := Writer{folder: f, local: new(local)} // has no uploads of its own to resume
	for _, u := range stranger.abandoned(v) {
		leftovers = append(leftovers, f.root(u, markerSuffix))
	}
	if err := deleteAll(ctx, f.target, leftovers); err != nil {
		return expired, err
	}
	if _, err := f.collect(ctx, v.contents, v.packsOf(kept)); err != nil {
		return expired, err
	}
	hiddenBy := now.Add(-o.Keep.Within)
	pruned = slices.DeleteFunc(pruned, func(u upload) bool { return all.hidden[f.root(u, manifestSuffix)].After(hiddenBy) })
	isDue := func(hidden time.Time) bool { return !hidden.After(hiddenBy) }
	if len(lost) > 0 { // their data goes at once, since no later run comes to a series without backups
		isDue = func(time.Time) bool { return true }
		if all, err = f.surveyVersions(ctx, v); err != nil {
			return expired, err
		}
	}
	locked, err := all.purge(ctx, slices.Concat(pruned, lost), isDue)
	o.Tally.Locked += locked
	if err == nil {
		o.Tally.Abandoned += len(lost)
	}
	return expired, err
}

// checkUnchanged fails if a manifest or a pack was overwritten. The view then says nothing of what the real backups need.
func (f *folder) checkUnchanged(ctx context.Context, v *view, versions target.History) error {
	var names []string
	for _, u := range v.uploads(manifestSuffix) {
		names = append(names, f.root(u, manifestSuffix))
	}
	for p := range v.packs {
		names = append(names, f.pack(p))
	}
	var first time.Time
	var object string
	for _, name := range names {
		at, err := versions.Overwritten(ctx, name)
		if err != nil {
			return err
		}
		if !at.IsZero() && (object == "" || at.Before(first)) {
			first, object = at, name
		}
	}
	if object == "" {
		return nil
	}
	return fmt.Errorf("%s was overwritten, so its series is not pruned; revoke the site's key, "+
		"and read the backups with versionAt=%s in the URL", object, first.Add(-time.Second).UTC().Format(time.RFC3339))
}

func (s Series) receipt(u upload) string { return s.Prefix() + receiptsFolder + u.String() }

// removeWithReceipts removes manifests, and tells their site that they were not lost. It removes old receipts, too.
func (f *folder) removeWithReceipts(ctx context.Context, backups []Backup, now time.Time) error {
	var old []string
	err := f.target.List(ctx, f.Prefix()+receiptsFolder, func(o target.Object) error {
		if now.Sub(o.Modified) > receiptLasts {
			old = append(old, o.Name)
		}
		return nil
	})
	if len(backups) > 0 { // a key that cannot delete has to fail before it leaves receipts, which would hide a loss
		old = append(old, f.receipt(backups[0].upload))
	}
	if err == nil {
		err = deleteAll(ctx, f.target, old)
	}
	if err != nil {
		return err
	}
	// One failure must not cancel the others between their two steps.
	return forEach(ctx, requests, backups, func(_ context.Context, _ int, b Backup) error {
		// A full target needs pruning most, even if its site then reports a loss.
		if err := f.target.Put(ctx, f.receipt(b.upload), markerContent); err != nil && !errors.Is(err, target.ErrFull) {
			return err
		}
		err := f.target.Delete(ctx, b.Object())
		if errors.Is(err, target.ErrDenied) { // after any other error, the backup may be gone
			return errors.Join(err, f.target.Delete(ctx, f.receipt(b.upload)))
		}
		return err
	})
}
