package volumes

import (
	"cmp"
	"context"
	"errors"
	"slices"
	"time"

	"warren.io/warren/runtime/host"
)

// schedule is the state of a volume's scheduled snapshots.
type schedule struct {
	running           bool
	failed            time.Time // zero if the last attempt has succeeded
	problem, reported string    // of the last attempt
	failures          int
}

// snapshotRetry is the wait after a failed snapshot, unless the schedule is shorter.
const snapshotRetry = 10 * time.Minute

// Reconcile starts due snapshots with begin, and returns at once. When they have ended, the function set by OnChange is called.
func (s *Snapshots) Reconcile(jobs []host.SnapshotJob, begin func(func(context.Context))) []host.SnapshotJobState {
	out := make([]host.SnapshotJobState, len(jobs))
	for i, j := range jobs {
		last := s.lastScheduled(j.Data).Made
		if last.After(time.Now()) { // the clock was set back
			last = time.Time{}
		}
		s.mu.Lock()
		x := s.schedules[j.Data]
		if x == nil {
			x = &schedule{}
			s.schedules[j.Data] = x
		}
		if !x.failed.IsZero() {
			last = x.failed.Add(min(snapshotRetry, j.Every) - j.Every)
		}
		next := time.Until(last.Add(j.Every))
		if x.problem != x.reported {
			x.reported, out[i].Problem = x.problem, x.problem
		}
		if next <= 0 && !x.running {
			x.running = true
			begin(func(ctx context.Context) { s.makeScheduled(ctx, j, x) })
		}
		s.mu.Unlock()
		if next <= 0 {
			next = min(snapshotRetry, j.Every)
		}
		out[i].Next = next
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
func (s *Snapshots) makeScheduled(ctx context.Context, j host.SnapshotJob, x *schedule) {
	_, err := s.Make(ctx, j.Data, host.Snapshot{Name: "auto-" + time.Now().UTC().Format(timeLayout), Scheduled: true}, nil)
	made := err == nil
	if made {
		err = s.prune(j)
	}
	if ctx.Err() != nil {
		return // warren is stopping
	}
	s.mu.Lock()
	x.running, x.failed, x.problem = false, time.Time{}, ""
	if err != nil {
		if x.problem = err.Error(); !made { // otherwise the retries would push out older ones
			x.failed = time.Now()
		}
		x.failures++
		s.store.log.Error(err, "cannot create a scheduled snapshot", "volume", nameOf(j.Data))
	}
	s.mu.Unlock()
	s.changed()
}

// prune removes the oldest scheduled snapshots.
func (s *Snapshots) prune(j host.SnapshotJob) error {
	all, err := s.scheduled(j.Data)
	for _, one := range all[:max(0, len(all)-j.Keep)] {
		err = errors.Join(err, s.Remove(j.Data, one.Name))
	}
	return err
}

// OnChange sets the function that is called when Reconcile has something new to return. It must return at once.
func (s *Snapshots) OnChange(changed func()) {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.onChange = changed
}

func (s *Snapshots) changed() {
	s.mu.Lock()
	poke := s.onChange
	s.mu.Unlock()
	poke()
}

// Failures returns the number of failed scheduled snapshots since warren started, by the name of the volume.
func (s *Snapshots) Failures() map[string]int {
	s.mu.Lock()
	defer s.mu.Unlock()
	out := map[string]int{}
	for id, x := range s.schedules {
		if x.failures > 0 {
			out[nameOf(id)] += x.failures
		}
	}
	return out
}
