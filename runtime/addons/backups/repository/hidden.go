package repository

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"path"
	"slices"
	"strings"
	"time"

	"warren.io/warren/runtime/addons/backups/target"
)

// HiddenAction is what Repository.Prune does about backups that somebody else has deleted on a bucket with versioning.
type HiddenAction int

// The values of HiddenAction.
const (
	Report  HiddenAction = iota // fail with ErrHidden, and leave their series alone
	Unhide                      // bring them back, and prune nothing
	Abandon                     // purge them
)

// ErrHidden means that a series has backups that only the versions in its bucket can bring back.
var ErrHidden = errors.New("the series is not pruned, because backups in it are hidden")

// maxNamed is the number of backups or clusters that a message names.
const maxNamed = 5

// isData reports whether an object is a manifest or a pack.
func isData(name string) bool {
	return strings.HasSuffix(name, manifestSuffix) || path.Base(path.Dir(name))+"/" == packsFolder
}

// ListWithHidden is like List for all series, with the backups that have been deleted but still have their versions.
// Only Prune takes those.
func (r *Repository) ListWithHidden(ctx context.Context) (Listing, error) {
	history, err := target.HistoryOf(ctx, r.target, topFolder)
	if err != nil {
		return Listing{}, err
	}
	return r.list(ctx, history.WithHidden(r.target, isData), Series{})
}

// Unused returns names like those of a manifest and a pack, which no object has.
func (s Series) Unused() []string {
	return []string{s.Prefix() + rootsFolder + "probe" + manifestSuffix, s.Prefix() + packsFolder + "probe"}
}

// versionView is a series as it would be if nobody had deleted a manifest or a pack.
type versionView struct {
	Series
	*view
	history target.History
	hidden  map[string]time.Time
}

// surveyVersions fails if an object was overwritten. The present view saves it from reading the manifests again.
func (f *folder) surveyVersions(ctx context.Context, present *view) (versionView, error) {
	history, err := target.HistoryOf(ctx, f.target, f.Prefix())
	if err != nil {
		return versionView{}, err
	}
	all := versionView{Series: f.Series, view: present, history: history, hidden: history.Hidden()}
	if len(all.hidden) > 0 {
		whole := newFolder(history.WithHidden(f.target, isData), f.key)
		whole.manifests = present.manifests
		if all.view, err = whole.survey(ctx); err != nil {
			return versionView{}, err
		}
	}
	return all, f.checkUnchanged(ctx, all.view, history)
}

func (a versionView) isHidden(name string) bool { return !a.hidden[name].IsZero() }

// signedReceipt names the object that tells Prune who has hidden a manifest. It is "" if that is not hidden.
func (s Series) signedReceipt(history target.History, u upload) string {
	if signature := history.SignDeletion(s.root(u, manifestSuffix)); signature != "" {
		return s.receipt(u) + "." + signature
	}
	return ""
}

// signRemovals lets a Prune with the same credentials know that the user has removed some manifests. It tells their
// site nothing. A failure only makes Prune report them, and many keys may not list versions.
func (r *Repository) signRemovals(ctx context.Context, manifests []string) {
	bySeries := map[Series][]upload{}
	for _, name := range manifests {
		s, inSeries := seriesOf(name)
		if u, ok := parseUpload(strings.TrimSuffix(path.Base(name), manifestSuffix)); ok && inSeries {
			bySeries[s] = append(bySeries[s], u)
		}
	}
	for s, uploads := range bySeries {
		history, err := target.HistoryOf(ctx, r.target, s.Prefix()+rootsFolder)
		if err != nil {
			continue
		}
		_ = forEach(ctx, requests, uploads, func(ctx context.Context, _ int, u upload) error {
			if name := s.signedReceipt(history, u); name != "" {
				return r.target.Put(ctx, name, markerContent)
			}
			return nil
		})
	}
}

// judge divides the hidden backups into those that pruning or its user has removed, and those that are lost to somebody
// else. A thief can write plain receipts, so one counts only if the retention, applied again, does not keep its backup.
func (a versionView) judge(candidates map[upload]bool, o PruneOptions) (pruned, lost []upload) {
	expired, _ := o.expired(a.view, a.history)
	for _, u := range a.uploads(manifestSuffix) {
		switch {
		case !a.isHidden(a.root(u, manifestSuffix)):
		case a.history.Has(a.receipt(u)) && !candidates[u]: // a run with its passphrase or its site decides
		case a.history.Has(a.receipt(u)) && expired[u], a.history.Has(a.signedReceipt(a.history, u)):
			pruned = append(pruned, u)
		default:
			lost = append(lost, u)
		}
	}
	return pruned, lost
}

// hiddenParts returns the hidden objects that a backup is known to need.
func (a versionView) hiddenParts(u upload) []string {
	names := []string{a.root(u, manifestSuffix)}
	if m := a.manifests[u]; m != nil {
		for _, p := range m.Packs.all() {
			names = append(names, a.pack(p))
		}
	}
	return slices.DeleteFunc(names, func(name string) bool { return !a.isHidden(name) || !a.history.Has(name) })
}

// lackingData returns the backups that are listed, but need a hidden pack.
func (a versionView) lackingData() []upload {
	return slices.DeleteFunc(a.uploads(manifestSuffix), func(u upload) bool {
		return a.isHidden(a.root(u, manifestSuffix)) || len(a.hiddenParts(u)) == 0
	})
}

func (a versionView) report(affected []upload) error {
	var ids []string
	var times []time.Time
	for _, u := range slices.Backward(affected) {
		ids = append(ids, fmt.Sprintf("%016x", u.id))
		for _, name := range a.hiddenParts(u) {
			times = append(times, a.hidden[name])
		}
	}
	first := slices.MinFunc(times, time.Time.Compare)
	return fmt.Errorf("%s: %w: %s; somebody has deleted them, or pruned them with a shorter retention; "+
		"to read them, add versionAt=%s to the URL",
		a.Prefix(), ErrHidden, ShortList(ids), first.Add(-time.Second).UTC().Format(time.RFC3339))
}

// ShortList joins the first of some names for a message.
func ShortList(names []string) string {
	if len(names) > maxNamed {
		return fmt.Sprintf("%s and %d more", strings.Join(names[:maxNamed], ", "), len(names)-maxNamed)
	}
	return strings.Join(names, ", ")
}

// without returns the view that is left when the hidden manifests that a function selects are gone.
func (a versionView) without(isGone func(upload) bool) *view {
	rest := &view{contents: newContents(), manifests: a.manifests}
	rest.packs, rest.roots = a.packs, maps.Clone(a.roots)
	for _, u := range a.uploads(manifestSuffix) {
		if a.isHidden(a.root(u, manifestSuffix)) && isGone(u) {
			delete(rest.roots, u.String()+manifestSuffix)
		}
	}
	rest.backups = slices.DeleteFunc(slices.Clone(a.backups), func(b Backup) bool { return !rest.has(b.upload, manifestSuffix) })
	return rest
}

// unhide brings back the packs first, so that no backup appears without its data.
func (a versionView) unhide(ctx context.Context, lost []upload) error {
	unneeded := map[pack]bool{}
	for _, p := range a.without(func(u upload) bool { return !slices.Contains(lost, u) }).garbage() {
		unneeded[p] = true
	}
	var packs []string
	for p := range a.packs {
		if !unneeded[p] {
			packs = append(packs, a.pack(p))
		}
	}
	if err := a.history.Unhide(ctx, packs); err != nil {
		return err
	}
	return a.history.Unhide(ctx, a.manifestsOf(lost))
}

func (a versionView) manifestsOf(uploads []upload) (names []string) {
	for _, u := range uploads {
		names = append(names, a.root(u, manifestSuffix))
	}
	return names
}

// purge removes the versions of some hidden backups, and then of what no backup needs that still has a version.
// It returns the number of objects that Object Lock protects.
func (a versionView) purge(ctx context.Context, doomed []upload, isDue func(hidden time.Time) bool) (int, error) {
	lockedManifests, err := a.history.Purge(ctx, a.manifestsOf(doomed))
	if err != nil {
		return 0, err
	}
	rest := a.without(func(u upload) bool {
		return slices.Contains(doomed, u) && !slices.Contains(lockedManifests, a.root(u, manifestSuffix))
	})
	garbage := map[string]bool{}
	for _, p := range rest.garbage() {
		garbage[a.pack(p)] = true
	}
	var names []string
	for name, hidden := range a.hidden {
		isOnlyMarker := !a.history.Has(name)
		if isDue(hidden) && (garbage[name] || isOnlyMarker || a.isSpentNote(name, rest)) {
			names = append(names, name)
		}
	}
	locked, err := a.history.Purge(ctx, names)
	return len(lockedManifests) + len(locked), err
}

// isSpentNote reports whether a hidden object is a marker, a hold, a record of damage, or a receipt that is of no more use.
func (a versionView) isSpentNote(name string, rest *view) bool {
	unsigned, _, _ := strings.Cut(path.Base(name), ".")
	if u, ok := parseUpload(unsigned); ok && strings.HasPrefix(name, a.receipt(u)) {
		return !rest.has(u, manifestSuffix)
	}
	return slices.Contains([]string{markerSuffix, holdSuffix, damageSuffix}, path.Ext(name))
}
