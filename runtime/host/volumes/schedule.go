package volumes

import (
	"cmp"
	"context"
	"errors"
	"maps"
	"slices"
	"time"

	"warren.io/warren/runtime/host"
)

// Reconcile creates the scheduled snapshots that are due, and returns the states in the order of the jobs.
func (s *Snapshots) Reconcile(ctx context.Context, jobs []host.SnapshotJob) []host.SnapshotJobState {
	out := make([]host.SnapshotJobState, len(jobs))
	for i, j := range jobs {
		if j.Due {
			out[i] = s.makeScheduled(ctx, j)
		}
		out[i].Last = s.lastScheduled(j.Data).Made
	}
	return out
}

// scheduled returns the scheduled snapshots of a volume in the order in which they were made.
func (s *Snapshots) scheduled(id string) ([]snapshotRecord, error) {
	all, err := s.records(id)
	all = slices.DeleteFunc(all, func(n snapshotRecord) bool { return !n.Scheduled })
	slices.SortStableFunc(all, func(a, b snapshotRecord) int { return cmp.Compare(a.Number, b.Number) })
	return all, err
}

// lastScheduled returns the scheduled snapshot that was made last, or the zero value.
func (s *Snapshots) lastScheduled(id string) snapshotRecord {
	all, _ := s.scheduled(id)
	if len(all) == 0 {
		return snapshotRecord{}
	}
	return all[len(all)-1]
}

// makeScheduled creates a snapshot, and removes the oldest ones when that is complete.
func (s *Snapshots) makeScheduled(ctx context.Context, j host.SnapshotJob) (state host.SnapshotJobState) {
	ids := append([]string{j.Data}, j.With...)
	end, err := s.lockAll(ctx, ids)
	if err == nil {
		as := host.Snapshot{Name: s.freeName(ids, "auto"), Scheduled: true}
		_, err = s.makeLocked(ctx, ids, as, append([]string{j.Data}, j.Alike...), nil)
		end()
	}
	if state.Made = err == nil; state.Made {
		err = s.prune(j)
	}
	if err == nil || ctx.Err() != nil { // nobody wants it any more
		return state
	}
	s.log.Error(err, "cannot create a scheduled snapshot", "volume", nameOf(j.Data))
	s.mu.Lock()
	defer s.mu.Unlock()
	s.failures[nameOf(j.Data)]++
	return host.SnapshotJobState{Made: state.Made, Problem: err.Error()}
}

// prune removes the oldest scheduled snapshots, each with its set, except the last one from before any damage.
func (s *Snapshots) prune(j host.SnapshotJob) (err error) {
	for _, id := range append([]string{j.Data}, j.Alike...) {
		all, unlisted := s.scheduled(id)
		err = errors.Join(err, unlisted)
		spared := map[string]bool{}
		for _, member := range append([]string{j.Data}, j.With...) {
			spared[lastBefore(all, s.store.damage.of(member).Since)] = true
		}
		for _, one := range all[:max(0, len(all)-j.Keep)] {
			if !spared[one.Name] {
				err = errors.Join(err, s.RemoveTogether(context.Background(), append([]string{id}, one.With...), one.Name))
			}
		}
	}
	return err
}

// lastBefore returns the name of the last of some snapshots that was made before a time, or "".
func lastBefore(all []snapshotRecord, t time.Time) (name string) {
	for _, one := range all {
		if one.Made.Before(t) {
			name = one.Name
		}
	}
	return name
}

// Failures returns the number of failed scheduled snapshots since warren started, by the name of the volume.
func (s *Snapshots) Failures() map[string]int {
	s.mu.Lock()
	defer s.mu.Unlock()
	return maps.Clone(s.failures)
}
