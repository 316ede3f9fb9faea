package backups

import (
	"cmp"
	"context"
	"slices"
	"time"

	"warren.io/warren/apis/meta"
	v1 "warren.io/warren/apis/v1"
	"warren.io/warren/runtime/control"
	"warren.io/warren/runtime/host"
	"warren.io/warren/runtime/policy/schedule"
	"warren.io/warren/runtime/policy/ties"
)

// This file backs up the node's volumes when their backups are due, and reports the results.

// FilesName is the name of the controller. The host enqueues it.
const FilesName = "agent/backups"

// Files works on all volumes of a node at once.
type Files struct {
	Node string
	Host host.BackupScheduler

	states  map[string]*fileState // by the ID of the volume's data
	started bool                  // a backup in the last reconcile, which has therefore reported nothing
}

// fileState is the memory of the backups of a volume.
type fileState struct {
	schedule.Schedule
	schedule.Runner[host.BackupState]
	job    host.BackupJob // of the last attempt; before that, it has only the spec
	result host.BackupState
}

// Contract implements control.Controller.
func (c *Files) Contract() control.Contract {
	return control.Contract{
		Name: FilesName, Runs: control.OnEveryNode,
		Reads: []control.Input{{Kind: "Volume", Same: control.Same(sameVolume)}, {Kind: "Cluster"}, {Kind: "Delivery"},
			{Kind: "Node", Same: control.Same(c.sameNode)}, {Kind: "Task", Items: control.NoItems}},
		Writes: []string{"Volume.status.backup", "Node.status.backupFiles"},
	}
}

// sameVolume ignores reports, and volumes without backups.
func sameVolume(a, b *v1.Volume) bool {
	return a.Spec.Backup == b.Spec.Backup && a.Status.Made == b.Status.Made && a.Status.Node == b.Status.Node
}

// Reconcile implements control.Controller.
func (c *Files) Reconcile(_ context.Context, tx *control.Tx, _ string) (control.Result, error) {
	scheduled := c.scheduled(tx)
	c.poll(tx, scheduled)
	listings, complete := c.listings(scheduled)
	delivered := control.Where[v1.Delivery](tx, v1.ByNode, c.Node)
	mustReport := c.started
	c.started = false
	for _, v := range scheduled {
		s, d := c.states[dataOf(v)], deliveryFor(v, delivered)
		together, alike := schedule.Sharing(tx, v, func(other *v1.Volume) bool { return other.Spec.Backup == v.Spec.Backup })
		if d == nil || slices.ContainsFunc(alike, c.isRunning) { // the delivery or the result triggers another run
			continue
		}
		wait, _ := s.Next(c.plan(tx, v, s, listings), tx.Now())
		if wait == 0 && !mustReport {
			c.start(tx, v, d, together, alike)
		}
		if wait <= 0 {
			tx.Requeue()
		}
		tx.RequeueAfter(wait)
	}
	if c.started {
		tx.Requeue()
		return tx.Result(), nil
	}
	if complete {
		c.reportFiles(tx, listings)
	}
	for _, v := range scheduled {
		switch {
		case tx.Room() == 0:
			tx.Requeue() // the rest with the next commit
			return tx.Result(), nil
		case deliveryFor(v, delivered) == nil:
			undelivered(tx, v)
		default:
			c.report(tx, v, c.states[dataOf(v)].result, listings)
		}
	}
	return tx.Result(), nil
}

func dataOf(v *v1.Volume) string { return v1.DataID(v.Metadata.Name, v.Metadata.UID) }

func deliveryFor(v *v1.Volume, delivered []*v1.Delivery) *v1.Delivery {
	source, _ := v.Spec.Backup.Source()
	return v1.DeliveryFor(source, delivered)
}

// poll takes the results of backups. One that has lost its schedule still runs to its end, which removes its snapshot.
func (c *Files) poll(tx *control.Tx, scheduled []*v1.Volume) {
	kept := map[string]*fileState{}
	for _, data := range meta.SortedKeys(c.states) {
		s := c.states[data]
		if result, ended := s.Poll(tx); ended {
			if result.Err != nil {
				result.Value.Problem = result.Err.Error()
			}
			c.end(s, result.Value, tx.Now())
		} else if s.Running() {
			kept[data] = s
		}
	}
	for _, v := range scheduled {
		kept[dataOf(v)] = cmp.Or(c.states[dataOf(v)], &fileState{job: host.BackupJob{VolumeBackup: v.Spec.Backup}})
	}
	c.states = kept
}

// end gives the result of an attempt to all volumes whose schedule it has served.
func (c *Files) end(started *fileState, result host.BackupState, now time.Time) {
	for _, data := range append([]string{started.job.Data}, started.job.Alike...) {
		s := c.states[data]
		if s == nil {
			continue
		}
		if s.result = result; s != started {
			s.result.File, s.job.VolumeBackup = result.Others[data], started.job.VolumeBackup
		}
		if s.Checked(now, !result.Unavailable); !result.Unavailable {
			s.Attempted(started.Began, now, result.Problem == "")
		}
	}
}

func (c *Files) isRunning(v *v1.Volume) bool {
	s := c.states[dataOf(v)]
	return s != nil && s.Running()
}

// start backs up a volume with those that belong with it, some of which may have the same schedule.
func (c *Files) start(tx *control.Tx, v *v1.Volume, d *v1.Delivery, together, alike []*v1.Volume) {
	s := c.states[dataOf(v)]
	job := host.BackupJob{VolumeBackup: v.Spec.Backup, Data: dataOf(v), Due: true, Last: v.Status.Backup.Time,
		Passphrase: host.Source{Source: d.Spec.Source, Sealed: d.Spec.Sealed}, With: ties.OtherIDs(together, v), Alike: ties.OtherIDs(alike, v)}
	s.job, c.started = job, true
	s.Start(tx, func(ctx context.Context) host.BackupState {
		return c.Host.ReconcileBackups(ctx, []host.BackupJob{job})[0]
	})
}

// scheduled returns the volumes that this node backs up.
func (c *Files) scheduled(tx *control.Tx) (all []*v1.Volume) {
	for _, v := range control.Where[v1.Volume](tx, v1.ByNode, c.Node) {
		_, wanted := v.Spec.Backup.Source()
		hasData := v.Status.Made && v.Status.Node == c.Node // the node may have an obsolete copy
		if wanted && hasData && v.Metadata.Deleted.IsZero() {
			all = append(all, v)
		}
	}
	return all
}

// plan continues from the status, so that a restart neither adds a backup nor hides a failure.
func (c *Files) plan(tx *control.Tx, v *v1.Volume, s *fileState, listings map[string]host.BackupListing) schedule.Plan {
	v = withResult(v, s.result)
	spec, status := v.Spec.Backup, v.Status.Backup
	present, _ := c.judgeLast(v, listings)
	failedBefore := s.result.File == "" && status.Conditions.Find(v1.ConditionBackedUp).Reason == reasonFileFailed
	p := schedule.Plan{Every: time.Duration(spec.Every), Last: status.Time, Gone: present.Status == meta.False || failedBefore}
	if isFirst := p.Last.IsZero() && s.result.Problem == ""; isFirst {
		p.Hold = host.FirstBackupDelay(v, control.Where[v1.Task](tx, v1.ByNode, c.Node), p.Every, tx.Now())
	} else {
		p.Requested = spec.Directory != s.job.Directory || spec.Node != s.job.Node
	}
	return p
}

// withResult returns a copy of a volume with its last backup, which may not have been reported yet.
func withResult(v *v1.Volume, s host.BackupState) *v1.Volume {
	v = meta.CloneOf(v)
	if s.File != "" {
		v.Status.Backup.Time, v.Status.Backup.File = s.Time, s.File
	}
	return v
}

// undelivered reports what a backup waits for.
func undelivered(tx *control.Tx, v *v1.Volume) {
	control.Modify(tx, v, func(v *v1.Volume) {
		v.Status.Backup.Conditions = v.Status.Backup.Conditions.With(meta.Condition{Type: v1.ConditionBackedUp, Status: meta.False, Reason: v1.ReasonUndelivered,
			Message: "waits for secret " + v.Spec.Backup.Passphrase.Secret + " with the passphrase, which no manager has delivered to this node yet"}, tx.Now())
	})
}

const reasonFileFailed = "BackupFailed"

// report writes the result of the last attempt, and whether the last backup is still there.
func (c *Files) report(tx *control.Tx, v *v1.Volume, s host.BackupState, listings map[string]host.BackupListing) {
	next := withResult(v, s)
	is := &next.Status.Backup
	before := is.Conditions.Find(v1.ConditionBackedUp)
	backedUp, known := c.judgeLast(next, listings)
	switch {
	case s.Problem != "":
		backedUp.Status, backedUp.Reason, backedUp.Message = meta.False, reasonFileFailed, s.Problem
	case s.File != "":
	case is.File == "", !known, before.Reason == reasonFileFailed: // only a backup ends a failure
		return
	}
	if backedUp.Status == meta.False && before.Message != backedUp.Message {
		tx.Warn(v, reasonFileFailed, "%s", backedUp.Message)
	}
	is.Conditions = is.Conditions.With(backedUp, tx.Now())
	control.Modify(tx, v, func(v *v1.Volume) { v.Status.Backup = *is })
}
