package clusterbackup

import (
	"context"
	"time"

	"warren.io/warren/apis/meta"
	v1 "warren.io/warren/apis/v1"
	"warren.io/warren/runtime/internal/delay"
)

// ReadyForFirst reports whether a cluster is ready for its first backup: it has something to run or to keep, and no set
// is about to be applied for the first time. An earlier backup would look good for a whole interval, and restore nothing.
func ReadyForFirst(objects []meta.Object, now time.Time) (ready bool) {
	const patience = 10 * time.Minute // a set that cannot be applied must not prevent backups
	for _, o := range objects {
		switch o := o.(type) {
		case *v1.Service, *v1.Job, *v1.CronJob, *v1.Volume:
			ready = true
		case *v1.Set:
			applied := o.Status.Commits > 0 && !o.Status.Incomplete
			if !applied && now.Sub(o.Metadata.Created).Abs() < patience {
				return false
			}
		}
	}
	return ready
}

// awaitFirst waits until the cluster is ready for its first backup, and reports whether it is. It gives up at a deadline.
func (s *Scheduler) awaitFirst(ctx context.Context, deadline time.Time) bool {
	for seen := s.Revision() - 1; time.Now().Before(deadline); {
		if revision := s.Revision(); revision != seen {
			seen = revision
			if s.isReady(ctx) {
				return true
			}
		}
		if !delay.Sleep(ctx, min(time.Second, time.Until(deadline))) {
			break
		}
	}
	return false
}

// isReady leaves it to the backup itself to report errors.
func (s *Scheduler) isReady(ctx context.Context) bool {
	b, err := s.Backup(ctx)
	if err != nil {
		return true
	}
	objects, err := b.Decode(v1.Kinds)
	return err != nil || ReadyForFirst(objects, time.Now())
}
