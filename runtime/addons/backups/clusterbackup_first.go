package backups

import (
	"context"
	"time"

	"warren.io/warren/apis/meta"
	v1 "warren.io/warren/apis/v1"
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

// hold returns 0 unless the first backup has to wait for the cluster, and otherwise when to ask again.
func (s *FileScheduler) hold(ctx context.Context, st *fileState) time.Duration {
	left := time.Until(st.firstBy)
	if st.last.name != "" || left <= 0 {
		return 0
	}
	revision := s.Revision()
	if revision != st.unready && s.isReady(ctx) {
		st.firstBy = time.Time{}
		return 0
	}
	st.unready = revision
	return min(time.Second, left)
}

// isReady leaves it to the backup itself to report errors.
func (s *FileScheduler) isReady(ctx context.Context) bool {
	b, err := s.Backup(ctx)
	if err != nil {
		return true
	}
	objects, err := b.Decode(v1.Kinds)
	return err != nil || ReadyForFirst(objects, time.Now())
}
