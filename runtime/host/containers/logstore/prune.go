package logstore

import (
	"bytes"
	"cmp"
	"context"
	"errors"
	"io"
	"math"
	"os"
	"slices"
	"time"

	"github.com/go-logr/logr"
	"golang.org/x/sys/unix"

	"warren.io/warren/apis/meta"
	v1 "warren.io/warren/apis/v1"
	"warren.io/warren/runtime/host"
	"warren.io/warren/runtime/host/containers/tasklog"
	"warren.io/warren/runtime/host/volumes"
	"warren.io/warren/runtime/internal/chans"
	"warren.io/warren/runtime/store/durable"
)

const (
	// endSize is what remains of a log that is shortened.
	endSize = 64 << 10
	// overhead is what a log takes besides its lines: a directory, two small files and the rest of a block.
	overhead = 16 << 10
	// maxPerOwner limits the failed logs of a service, Job or CronJob, and likewise its other logs.
	maxPerOwner = 500

	// Kept logs leave a tenth of the disk free, within these bounds. The lower one is more than a node needs to
	// refill its reserve.
	minHeadroom = 128 << 20
	maxHeadroom = 1 << 30
	// minBudget stays even on a full disk: it would free little, and may explain what has filled the disk.
	minBudget = 1 << 20
	// diskInterval is the time between two looks at the free space, which cannot be watched.
	diskInterval = 5 * time.Second
	// clockInterval bounds a wait for an expiry, since the clock may be set meanwhile.
	clockInterval = time.Hour
)

// Run holds the kept logs within their limits until ctx ends.
func (s *Store) Run(ctx context.Context, limits host.LogRetention, log logr.Logger) {
	s.limits.CompareAndSwap(nil, &limits)
	for ctx.Err() == nil {
		limits = *s.limits.Load()
		left, err := s.prune(limits, time.Now(), s.spare())
		if err != nil {
			log.Error(err, "cannot prune the logs of removed tasks")
		}
		s.awaitWork(ctx, left, limits.Age)
	}
}

// SetLimits replaces the limits of Run.
func (s *Store) SetLimits(limits host.LogRetention) {
	s.limits.Store(&limits)
	chans.Notify(s.wake)
}

// awaitWork returns when a log was kept, one has expired, or the disk is short.
func (s *Store) awaitWork(ctx context.Context, logs []*keptLog, age time.Duration) {
	wait := clockInterval
	for _, l := range logs {
		wait = min(wait, time.Until(l.Removed.Add(age)))
	}
	expired := time.After(wait)
	var checkDisk <-chan time.Time
	if diskUsage(logs) > minBudget {
		checkDisk = time.Tick(diskInterval)
	}
	for {
		select {
		case <-ctx.Done():
		case <-s.wake:
		case <-expired:
		case <-checkDisk:
			if s.spare() >= 0 {
				continue
			}
		}
		return
	}
}

// spare returns the free bytes of the disk beyond the headroom. It is negative if the disk is short.
func (s *Store) spare() int64 {
	var disk unix.Statfs_t
	if err := unix.Statfs(s.dir, &disk); err != nil || disk.Blocks == 0 {
		return math.MaxInt32
	}
	headroom := min(max(int64(disk.Blocks)*disk.Bsize/10, minHeadroom), maxHeadroom)
	return int64(disk.Bavail)*disk.Bsize + volumes.IdlePoolRoom(s.dir) - headroom
}

func diskUsage(logs []*keptLog) (sum int64) {
	for _, l := range logs {
		sum += l.size + overhead
	}
	return sum
}

// prune deletes and shortens logs until they are within the limits, and returns the rest. It does not hold the lock
// meanwhile, so that a slow disk does not delay the removal of tasks.
func (s *Store) prune(limits host.LogRetention, now time.Time, spare int64) ([]*keptLog, error) {
	s.mu.Lock()
	err := s.load()
	logs := slices.Clone(s.kept)
	s.mu.Unlock()
	if err != nil {
		return nil, err
	}
	budget := min(limits.Size, max(diskUsage(logs)+spare, minBudget))
	sizes := shareOut(retained(logs, now.Add(-limits.Age)), budget)

	shrinks := func(l *keptLog) bool { return sizes[l] != l.size }
	if look := s.beforePrune.Load(); look != nil && slices.ContainsFunc(logs, shrinks) {
		(*look)()
	}

	var errs []error
	deleted := map[*keptLog]bool{}
	remove := func(l *keptLog) {
		deleted[l] = true
		errs = append(errs, os.RemoveAll(l.dir))
	}
	for _, l := range logs { // first, since shortening needs a little room
		if sizes[l] == 0 {
			remove(l)
		}
	}
	for l, size := range sizes {
		if size == l.size {
			continue
		}
		if err := shorten(l.dir); err != nil {
			errs = append(errs, err)
			remove(l)
		}
		l.size = tasklog.Size(l.dir)
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	s.kept = slices.DeleteFunc(s.kept, func(l *keptLog) bool { return deleted[l] })
	return slices.Clone(s.kept), errors.Join(errs...)
}

// Owner returns the CronJob, Job or Service that a log belongs to.
func Owner(l host.LogInfo) meta.Key {
	if l.CronJob != "" {
		return meta.Key{Kind: v1.CronJobKind.Name, Name: l.CronJob}
	}
	return l.Workload
}

// retained returns the logs that are within the limits of age and number, the most valuable first: the failed ones
// before the others, and the newer before the older.
func retained(logs []*keptLog, removedAfter time.Time) []*keptLog {
	newestFirst := func(a, b *keptLog) int { return b.Removed.Compare(a.Removed) }
	logs = slices.SortedFunc(slices.Values(logs), newestFirst)
	var out []*keptLog
	for _, failed := range []bool{true, false} {
		count := map[meta.Key]int{}
		for _, l := range logs {
			if l.Failed != failed || !l.Removed.After(removedAfter) {
				continue
			}
			count[Owner(l.LogInfo)]++
			if count[Owner(l.LogInfo)] <= maxPerOwner {
				out = append(out, l)
			}
		}
	}
	return out
}

// shareOut returns the sizes that logs may keep; those that it omits have to go. Services and jobs can each count on
// half of the budget, and use what the others leave, so that no number of jobs displaces the logs of services.
func shareOut(logs []*keptLog, budget int64) map[*keptLog]int64 {
	var services, jobs []*keptLog
	for _, l := range logs {
		if l.Workload.Kind == v1.JobKind.Name {
			jobs = append(jobs, l)
		} else {
			services = append(services, l)
		}
	}
	sizes := map[*keptLog]int64{}
	used := fit(jobs, max(budget/2, budget-diskUsage(services)), sizes)
	fit(services, budget-used, sizes)
	return sizes
}

// share is what one owner has of the budget.
type share struct {
	logs []*keptLog // the most valuable first
	used int64
}

// fit adds the sizes with which logs fit into a budget, and returns how much of it they use. It always takes from the
// owner that uses the most.
func fit(logs []*keptLog, budget int64, sizes map[*keptLog]int64) int64 {
	var shares []*share
	byOwner := map[meta.Key]*share{}
	for _, l := range logs {
		sh := byOwner[Owner(l.LogInfo)]
		if sh == nil {
			sh = &share{}
			byOwner[Owner(l.LogInfo)] = sh
			shares = append(shares, sh)
		}
		sh.logs = append(sh.logs, l)
		sh.used += l.size + overhead
		sizes[l] = l.size
	}
	slices.Reverse(shares) // of equal shares, the least valuable one is found first
	used := diskUsage(logs)
	for used > budget {
		largest := slices.MaxFunc(shares, func(a, b *share) int { return cmp.Compare(a.weight(), b.weight()) })
		freed := largest.shrink(sizes)
		largest.used -= freed
		used -= freed
	}
	return used
}

// weight is how much a share uses. All that are no larger than one shortened log weigh the same, so that the end of a
// failed log does not go because it is a little longer than the others.
func (sh *share) weight() int64 {
	if len(sh.logs) == 0 {
		return 0
	}
	return max(sh.used, endSize+overhead)
}

// shrink shortens the least valuable of the long logs. If all are short, it drops the least valuable one.
func (sh *share) shrink(sizes map[*keptLog]int64) (freed int64) {
	for _, l := range slices.Backward(sh.logs) {
		if excess := sizes[l] - endSize; excess > 0 {
			sizes[l] = endSize
			return excess
		}
	}
	last := sh.logs[len(sh.logs)-1]
	sh.logs = sh.logs[:len(sh.logs)-1]
	freed = sizes[last] + overhead
	delete(sizes, last)
	return freed
}

// shorten drops all but the last endSize bytes of a log. It begins with the oldest file, so a crash leaves no gap.
func shorten(dir string) error {
	excess := tasklog.Size(dir) - endSize
	for _, f := range tasklog.Files(dir) {
		if excess <= 0 {
			break
		}
		if f.Size > excess {
			return dropStart(f, excess)
		}
		if err := os.Remove(f.Path); err != nil {
			return err
		}
		excess -= f.Size
	}
	return nil
}

// dropStart replaces a file by the records that begin after an offset.
func dropStart(file tasklog.File, offset int64) error {
	f, err := os.Open(file.Path)
	if err != nil {
		return err
	}
	end, err := io.ReadAll(io.NewSectionReader(f, offset, file.Size-offset))
	if err := errors.Join(err, f.Close()); err != nil {
		return err
	}
	_, end, _ = bytes.Cut(end, []byte{'\n'})
	err = durable.Write(file.Path, end)
	if errors.Is(err, unix.ENOSPC) { // only the file itself can make room
		return os.WriteFile(file.Path, end, 0o600)
	}
	return err
}
