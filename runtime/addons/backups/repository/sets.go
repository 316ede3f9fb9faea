package repository

import (
	"cmp"
	"context"
	"crypto/sha256"
	"encoding/hex"
	"errors"
	"fmt"
	"slices"
	"sync"

	"warren.io/warren/runtime/addons/backups/target"
	"warren.io/warren/runtime/host/volumes/blocks"
)

// A set is backups in several series whose contents were there at one moment. Its name is a digest of these contents, so
// an idle site writes nothing, and no record has to outlast a crash. A set is whole if each series has its backup.

// Member is a series that gets a backup of a set.
type Member struct {
	Writer *Writer
	Target target.Target
	About  About
}

// errCompanion is what the other members get for the failure of one, which must not pass for a fault of their own series.
var errCompanion = errors.New("the backup of a volume that belongs with it has failed")

// BackupTogether is Writer.Backup for several series with one capture. It returns a result for each. After an error, some
// may have a backup of a set that is not whole. All callers give the members in one order.
func BackupTogether(ctx context.Context, members []Member, src blocks.GroupSource) ([]Result, error) {
	results, sent, failures := make([]Result, len(members)), make([]int64, len(members)), make([]error, len(members))
	for _, m := range members {
		m.Writer.mu.Lock()
		defer m.Writer.mu.Unlock()
	}
	_, err := retry(func() (none struct{}, _ error) {
		var set string
		meeting := blocks.NewMeeting(len(members), func(ctx context.Context, o []blocks.Options) (captured []blocks.Result, err error) {
			if captured, err = src(ctx, o); err == nil {
				set, err = nameOfSet(members, captured)
			}
			return captured, err
		})
		var running sync.WaitGroup
		for i, m := range members {
			m.About.With = otherSeries(members, i)
			running.Go(func() {
				defer meeting.Cancel(errCompanion)
				results[i], failures[i] = m.Writer.attempt(ctx, m.Target, m.About, &sent[i], func(r *round) Source {
					return func(ctx context.Context, o blocks.Options) (blocks.Result, error) {
						captured, err := meeting.Source(i)(ctx, o)
						r.about.Set = set
						return captured, err
					}
				})
			})
		}
		running.Wait()
		causes := slices.DeleteFunc(slices.Clone(failures), func(err error) bool { return errors.Is(err, errCompanion) })
		return none, cmp.Or(append(causes, failures...)...)
	})
	for i, m := range members {
		results[i], _ = m.Writer.conclude(results[i], sent[i], failures[i]) // err has the cause
	}
	return results, err
}

func otherSeries(members []Member, own int) (names []string) {
	for i, m := range members {
		if i != own {
			names = append(names, m.Writer.folder.Name)
		}
	}
	return names
}

func nameOfSet(members []Member, captured []blocks.Result) (string, error) {
	digest := sha256.New()
	for i, one := range captured {
		m, err := summarize(About{}, filesOf(one.Index))
		if err != nil {
			return "", err
		}
		fmt.Fprintf(digest, "%q %d %x\n", members[i].Writer.folder.Name, members[i].About.UID, m.Digest)
	}
	return hex.EncodeToString(digest.Sum(nil)[:16]), nil
}

// WholeSets returns, for each of some series, its sound backups of the sets of which all have one. The newest is first.
func WholeSets(all []Inventory) [][]Backup {
	whole := make([][]Backup, len(all))
	has := map[string]map[string]bool{} // by set and series
	for i, inv := range all {
		for _, b := range inv.Kept {
			if b.Set != "" && b.isComplete() && inv.view.confirmed(b) {
				whole[i] = append(whole[i], b)
				addMember(has, b)
			}
		}
	}
	for i := range whole {
		whole[i] = slices.DeleteFunc(whole[i], func(b Backup) bool { return !isWhole(has, b) })
	}
	return whole
}

func addMember(has map[string]map[string]bool, b Backup) {
	if has[b.Set] == nil {
		has[b.Set] = map[string]bool{}
	}
	has[b.Set][b.Name] = true
}

func isWhole(has map[string]map[string]bool, b Backup) bool {
	return !slices.ContainsFunc(b.With, func(other string) bool { return !has[b.Set][other] })
}

// Of returns those of some backups that are kept. They are sorted, newest first.
func (r Retention) Of(backups []Backup) []Backup {
	keep := map[upload]bool{}
	r.mark(backups, keep)
	return slices.DeleteFunc(slices.Clone(backups), func(b Backup) bool { return !keep[b.upload] })
}

// NewestOfSets returns the first of some backups for each of some sets.
func NewestOfSets(backups []Backup, sets map[string]bool) (newest []Backup) {
	seen := map[string]bool{}
	for _, b := range backups {
		if sets[b.Set] && !seen[b.Set] {
			seen[b.Set], newest = true, append(newest, b)
		}
	}
	return newest
}

// judgeSets returns the sets among some backups that are not whole, and the whole ones of which any series keeps its
// backup. The backups of a set arrive at different times, so a covered moment may fall between them.
func (r *Repository) judgeSets(ctx context.Context, among []Backup, o PruneOptions) (partial, kept map[string]bool, _ error) {
	all, err := r.membersOfSets(ctx, among)
	if err != nil {
		return nil, nil, err
	}
	has, folders := map[string]map[string]bool{}, map[Key]*folder{}
	for _, b := range all {
		f, err := r.folder(b.Series, b.upload.key)
		if err != nil {
			return nil, nil, err
		}
		if folders[f.key] = f; b.isComplete() {
			addMember(has, b)
		}
	}
	o.partialSets, kept = map[string]bool{}, map[string]bool{}
	for _, b := range all {
		o.partialSets[b.Set] = !has[b.Set][b.Name] || !isWhole(has, b) || o.partialSets[b.Set]
	}
	for _, f := range folders {
		v, err := f.survey(ctx)
		if err != nil {
			return nil, nil, err
		}
		versions, err := f.surveyVersions(ctx, v)
		if err != nil {
			continue // the pruning of this series reports that, and the others go on
		}
		isExpired, _ := o.expired(v, versions.history)
		for _, b := range v.backups {
			if b.Set != "" && !isExpired[b.upload] && !o.partialSets[b.Set] {
				kept[b.Set] = true
			}
		}
	}
	return o.partialSets, kept, nil
}

// membersOfSets returns all backups in sets that the clusters of some backups have, also those that are not to be pruned.
func (r *Repository) membersOfSets(ctx context.Context, among []Backup) (all []Backup, _ error) {
	isListed := map[string]bool{}
	for _, b := range among {
		if b.Set == "" || isListed[b.Cluster] {
			continue
		}
		isListed[b.Cluster] = true
		l, err := r.List(ctx, Series{Cluster: b.Cluster, Kind: b.Kind})
		if err != nil {
			return nil, err
		}
		all = append(all, slices.DeleteFunc(l.Backups, func(b Backup) bool { return b.Set == "" })...)
	}
	return all, nil
}
