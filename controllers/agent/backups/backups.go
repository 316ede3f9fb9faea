// Package backups tells the host to back up the node's volumes when their backups are due, and reports the results.
package backups

import (
	"context"
	"math"
	"time"

	"warren.io/warren/apis/meta"
	v1 "warren.io/warren/apis/v1"
	"warren.io/warren/runtime/control"
	"warren.io/warren/runtime/host"
)

// Name of the controller. The host enqueues it.
const Name = "agent/backups"

// Controller works on all volumes of a node at once.
type Controller struct {
	Node string
	Host host.BackupScheduler
}

// Contract implements control.Controller.
func (c Controller) Contract() control.Contract {
	return control.Contract{
		Name: Name, Runs: control.OnEveryNode,
		Reads: []control.Input{{Kind: "Volume", Items: volumeChanged}, {Kind: "Cluster"}, {Kind: "Delivery"},
			{Kind: "Node", Items: c.nodeChanged}, {Kind: "Task", Items: control.NoItems}},
		Writes: []string{"Volume.status.backup", "Node.status.backupFiles"},
	}
}

// volumeChanged ignores reports, and volumes without backups.
func volumeChanged(old, new meta.Object) []string {
	if old != nil && new != nil {
		a, b := old.(*v1.Volume), new.(*v1.Volume)
		if a.Spec.Backup == b.Spec.Backup && a.Status.Made == b.Status.Made && a.Status.Node == b.Status.Node {
			return nil
		}
	}
	return control.One(old, new)
}

// retryDelay is how soon a failed backup is tried again, unless it is due before.
const retryDelay = time.Minute

// Reconcile implements control.Controller.
func (c Controller) Reconcile(ctx context.Context, tx *control.Tx, _ string) (control.Result, error) {
	scheduled := c.scheduled(tx)
	listings, complete := c.listings(scheduled)
	if complete {
		c.reportFiles(tx, listings)
	}
	var jobs []host.BackupJob
	var all []*v1.Volume
	delivered := control.Where[v1.Delivery](tx, v1.ByNode, c.Node)
	next := time.Duration(math.MaxInt64)
	for _, v := range scheduled {
		source, _ := v.Spec.Backup.Source()
		d := v1.DeliveryFor(source, delivered)
		if d == nil { // its delivery triggers another run
			undelivered(tx, v)
			continue
		}
		due := c.dueIn(tx, v, listings)
		if due > 0 {
			next = min(next, due)
		} else {
			next = min(next, retryDelay, time.Duration(v.Spec.Backup.Every))
		}
		jobs, all = append(jobs, host.BackupJob{
			VolumeBackup: v.Spec.Backup, Data: v1.DataID(v.Metadata.Name, v.Metadata.UID), Due: due <= 0, Last: v.Status.Backup.Time,
			Passphrase: host.Source{Source: d.Spec.Source, Sealed: d.Spec.Sealed},
		}), append(all, v)
	}
	if len(jobs) == 0 {
		return control.Result{}, nil
	}
	states := c.Host.ReconcileBackups(ctx, jobs)
	listings, _ = c.listings(scheduled) // a backup may have ended meanwhile
	for i, s := range states {
		if tx.Room() == 0 {
			return control.Result{After: 1}, nil // the rest with the next commit
		}
		if s.Problem != "" {
			next = min(next, retryDelay)
		}
		c.report(tx, all[i], s, listings)
	}
	return control.Result{After: next}, nil
}

// scheduled returns the volumes that this node backs up.
func (c Controller) scheduled(tx *control.Tx) (all []*v1.Volume) {
	for _, v := range control.Where[v1.Volume](tx, v1.ByNode, c.Node) {
		_, wanted := v.Spec.Backup.Source()
		hasData := v.Status.Made && v.Status.Node == c.Node // the node may have an obsolete copy
		if wanted && hasData && v.Metadata.Deleted.IsZero() {
			all = append(all, v)
		}
	}
	return all
}

// dueIn returns the time until the next backup of a volume.
func (c Controller) dueIn(tx *control.Tx, v *v1.Volume, listings map[string]host.BackupListing) time.Duration {
	last, every := v.Status.Backup.Time, time.Duration(v.Spec.Backup.Every)
	present, _ := c.judgeLast(v, listings)
	switch {
	case last.IsZero():
		return host.FirstBackupDelay(v, control.Where[v1.Task](tx, v1.ByNode, c.Node), every, tx.Now())
	case last.After(tx.Now()): // the clock was set back
		return 0
	case present.Status == meta.False, v.Status.Backup.Conditions.Find(v1.ConditionBackedUp).Reason == reasonFailed:
		return 0
	}
	return last.Add(every).Sub(tx.Now())
}

// undelivered reports what a backup waits for.
func undelivered(tx *control.Tx, v *v1.Volume) {
	if tx.Room() == 0 {
		return
	}
	control.Modify(tx, v, func(v *v1.Volume) {
		v.Status.Backup.Conditions = v.Status.Backup.Conditions.With(meta.Condition{Type: v1.ConditionBackedUp, Status: meta.False, Reason: v1.ReasonUndelivered,
			Message: "waits for secret " + v.Spec.Backup.Passphrase.Secret + " with the passphrase, which no manager has delivered to this node yet"}, tx.Now())
	})
}

const reasonFailed = "BackupFailed"

// report writes the result of the last attempt, and whether the last backup is still there.
func (c Controller) report(tx *control.Tx, v *v1.Volume, s host.BackupState, listings map[string]host.BackupListing) {
	next := meta.CloneOf(v)
	is := &next.Status.Backup
	if s.File != "" {
		is.Time, is.File = s.Time, s.File
	}
	before := is.Conditions.Find(v1.ConditionBackedUp)
	backedUp, known := c.judgeLast(next, listings)
	switch {
	case s.Problem != "":
		backedUp.Status, backedUp.Reason, backedUp.Message = meta.False, reasonFailed, s.Problem
	case s.File != "":
	case is.File == "", !known, before.Reason == reasonFailed: // only a backup ends a failure
		return
	}
	if backedUp.Status == meta.False && before.Message != backedUp.Message {
		tx.Warn(v, reasonFailed, "%s", backedUp.Message)
	}
	is.Conditions = is.Conditions.With(backedUp, tx.Now())
	control.Modify(tx, v, func(v *v1.Volume) { v.Status.Backup = *is })
}
