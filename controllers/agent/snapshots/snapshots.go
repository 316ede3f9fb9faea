// Package snapshots tells the host to take snapshots of the node's volumes when they are due, and reports failures. It writes
// nothing else to the store: only the node keeps track of its snapshots.
package snapshots

import (
	"context"
	"time"

	"warren.io/warren/apis/meta"
	v1 "warren.io/warren/apis/v1"
	"warren.io/warren/runtime/control"
	"warren.io/warren/runtime/host"
)

// Name of the controller. The host enqueues it.
const Name = "agent/snapshots"

// Controller works on all volumes of a node at once.
type Controller struct {
	Node string
	Host host.SnapshotScheduler
}

// Contract implements control.Controller.
func (Controller) Contract() control.Contract {
	return control.Contract{Name: Name, Runs: control.OnEveryNode, Reads: []control.Input{{Kind: "Volume", Items: volumeChanged}, {Kind: "Cluster"}}}
}

// volumeChanged ignores changes that do not affect the schedule.
func volumeChanged(old, new meta.Object) []string {
	if old != nil && new != nil {
		a, b := old.(*v1.Volume), new.(*v1.Volume)
		if a.Spec.Snapshots == b.Spec.Snapshots && a.Status.Made == b.Status.Made && a.Status.Node == b.Status.Node && a.Metadata.Deleted.Equal(b.Metadata.Deleted) {
			return nil
		}
	}
	return control.One(old, new)
}

// Reconcile implements control.Controller.
func (c Controller) Reconcile(ctx context.Context, tx *control.Tx, _ string) (control.Result, error) {
	var jobs []host.SnapshotJob
	var all []*v1.Volume
	for _, v := range control.Where[v1.Volume](tx, v1.ByNode, c.Node) {
		if s := v.Spec.Snapshots; s.Every > 0 && v.Status.Made && v.Status.Node == c.Node && v.Metadata.Deleted.IsZero() {
			jobs = append(jobs, host.SnapshotJob{Data: v1.DataID(v.Metadata.Name, v.Metadata.UID), Every: time.Duration(s.Every), Keep: s.Keep})
			all = append(all, v)
		}
	}
	if len(jobs) == 0 {
		return control.Result{}, nil
	}
	var next time.Duration
	for i, s := range c.Host.ReconcileSnapshots(ctx, jobs) {
		if next == 0 || s.Next < next {
			next = s.Next
		}
		if s.Problem != "" && tx.Room() > 0 {
			tx.Warn(all[i], "SnapshotFailed", "%s", s.Problem)
		}
	}
	return control.Result{After: max(next, time.Second)}, nil
}
