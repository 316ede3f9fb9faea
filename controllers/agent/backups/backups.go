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
func (Controller) Contract() control.Contract {
	return control.Contract{
		Name: Name, Runs: control.OnEveryNode,
		Reads:  []control.Input{{Kind: "Volume", Items: volumeChanged}, {Kind: "Cluster"}, {Kind: "Delivery"}},
		Writes: []string{"Volume.status.backup"},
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
	var jobs []host.BackupJob
	var all []*v1.Volume
	delivered := control.Where[v1.Delivery](tx, v1.ByNode, c.Node)
	next := time.Duration(math.MaxInt64)
	for _, v := range control.Where[v1.Volume](tx, v1.ByNode, c.Node) {
		source, wanted := v.Spec.Backup.Source()
		if !wanted || !v.Status.Made || v.Status.Node != c.Node || !v.Metadata.Deleted.IsZero() { // the node may have an obsolete copy
			continue
		}
		d := v1.DeliveryFor(source, delivered)
		if d == nil { // its delivery triggers another run
			undelivered(tx, v)
			continue
		}
		last := v.Status.Backup.Time
		if last.After(tx.Now()) { // the clock was set back
			last = time.Time{}
		}
		due := last.Add(time.Duration(v.Spec.Backup.Every)).Sub(tx.Now())
		if next = min(next, due); due <= 0 {
			next = min(retryDelay, time.Duration(v.Spec.Backup.Every))
		}
		jobs, all = append(jobs, host.BackupJob{
			VolumeBackup: v.Spec.Backup, Data: v1.DataID(v.Metadata.Name, v.Metadata.UID), Due: due <= 0, Last: v.Status.Backup.Time,
			Passphrase: host.Source{Source: d.Spec.Source, Sealed: d.Spec.Sealed},
		}), append(all, v)
	}
	if len(jobs) == 0 {
		return control.Result{}, nil
	}
	for i, s := range c.Host.ReconcileBackups(ctx, jobs) {
		if tx.Room() == 0 {
			return control.Result{After: 1}, nil // the rest with the next commit
		}
		report(tx, all[i], s)
	}
	return control.Result{After: next}, nil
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

// report writes the result of the last attempt, if there was one.
func report(tx *control.Tx, v *v1.Volume, s host.BackupState) {
	if s.Problem == "" && s.File == "" {
		return
	}
	is := v.Status.Backup
	backedUp := meta.Condition{Type: v1.ConditionBackedUp, Status: meta.True, Reason: "BackedUp", Message: "the last backup is complete"}
	if s.Problem != "" {
		backedUp.Status, backedUp.Reason, backedUp.Message = meta.False, "BackupFailed", s.Problem
		if before := is.Conditions.Find(v1.ConditionBackedUp); before.Status != meta.False || before.Message != s.Problem {
			tx.Warn(v, backedUp.Reason, "%s", s.Problem)
		}
	} else {
		is.Time, is.File = s.Time, s.File
	}
	is.Conditions = is.Conditions.With(backedUp, tx.Now())
	control.Modify(tx, v, func(v *v1.Volume) { v.Status.Backup = is })
}
