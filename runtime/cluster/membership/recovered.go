package membership

import (
	"slices"
	"time"

	"warren.io/warren/apis/meta"
	v1 "warren.io/warren/apis/v1"
	"warren.io/warren/runtime/store/etcd"
)

// asRecovered returns the objects with what may no longer be true taken out: that nodes are ready, that tasks may write alone on a server,
// and that jobs have work left.
func asRecovered(all []meta.Object, now time.Time) []meta.Object {
	var out []meta.Object
	asOf := lastRecorded(all, now)
	for _, o := range all {
		switch x := o.(type) {
		case *v1.Node:
			if x.Status.State == v1.NodeReady {
				x = meta.CloneOf(x)
				x.Status.State = v1.NodeSuspect
				x.Status.Conditions = x.Status.Conditions.With(meta.Condition{Type: v1.ConditionReady, Status: meta.Unknown,
					Reason: v1.ReasonRecovered, Message: "no heartbeat since the cluster was recovered"}, now.UTC())
				o = x
			}
		case *v1.Volume:
			o = withoutStandbyClaims(x, asOf)
		case *v1.Job:
			if !x.Status.Finished() {
				x = meta.CloneOf(x)
				x.Status.Held, o = true, x
				x.Metadata.Annotate(v1.AnnotationJobResume, "")
			}
		case *v1.CronJob: // its runs since the backup must not start again
			x = meta.CloneOf(x)
			x.Status.Recovered = now.UTC()
			o = x
		case *v1.Task:
			if x.Spec.Job != "" && x.Spec.Node != "" && !x.Status.Phase.Terminal() && x.Status.StartedAt.IsZero() {
				x = meta.CloneOf(x)
				x.Status.StartedAt, o = now.UTC(), x // it may have run since, so its node must not start it if it has no container for it
			}
			if v1.MayWrite(x) {
				x = meta.CloneOf(x)
				x.Metadata.Finalizers = slices.DeleteFunc(x.Metadata.Finalizers, func(f string) bool { return f == v1.WriterFinalizer })
				if o = x; len(x.Metadata.Finalizers) == 0 && !x.Metadata.Deleted.IsZero() {
					continue // nothing else held it
				}
			}
		}
		out = append(out, o)
	}
	return out
}

// withoutStandbyClaims returns a volume without what its nodes promised for as long as they could report: that its
// writers hold leases, and that its copy is fresh. asOf is a time at which the report still held.
func withoutStandbyClaims(v *v1.Volume, asOf time.Time) *v1.Volume {
	v = meta.CloneOf(v)
	standby := &v.Status.Standby
	// That a copy predates a restore is no promise.
	standby.Writer = v1.StandbyWriter{Behind: min(standby.Writer.Behind, 0), Lost: standby.Writer.Lost}
	if standby.Copy.Within != 0 {
		copied, _ := standby.CopyTime(asOf)
		standby.Copy.Time, standby.Copy.Within = copied.UTC(), 0
	}
	return v
}

// lastRecorded returns a time at which a store is known to have been current. Times from a fast clock do not count.
func lastRecorded(all []meta.Object, now time.Time) (last time.Time) {
	for _, o := range all {
		if created := o.Meta().Created; created.After(last) && !created.After(now) {
			last = created
		}
	}
	return last
}

// withoutBackupStatus returns the objects of a recovered store without what they say about backups, which is outdated.
// With the new epoch, the cluster prunes none of the backups that it came from. With 0, it continues them.
func withoutBackupStatus(all []meta.Object, epoch int64) (out []meta.Object) {
	for _, o := range all {
		switch x := o.(type) {
		case *v1.Cluster:
			x = meta.CloneOf(x)
			x.Status.Epoch = max(x.Status.Epoch, epoch)
			o = x
		case *v1.BackupSeries:
			continue
		case *v1.BackupTarget:
			x = meta.CloneOf(x)
			x.Status = v1.BackupTargetStatus{Request: x.Metadata.Annotations[v1.AnnotationBackupAt]}
			o = x
		}
		out = append(out, o)
	}
	return out
}

// IsRecovered reports whether a recovery has finished in a data directory that had no node before. The store comes last.
func IsRecovered(dataDir string) bool {
	id, err := ReadIdentity(dataDir)
	return err == nil && id.Epoch > 0 && etcd.Exists(Recovery{DataDir: dataDir}.EtcdDir())
}
