package checkpoints

import (
	"context"
	"fmt"
	"maps"
	"slices"

	v1 "warren.io/warren/apis/v1"
	"warren.io/warren/runtime/control"
	"warren.io/warren/runtime/policy/checkpoint"
)

// The reasons of events.
const (
	reasonSnapshot    = "Snapshot"
	reasonNoSnapshot  = "NoSnapshot"
	reasonRestored    = "DataRolledBack"
	reasonNotRestored = "DataNotRolledBack"
)

// news is what has happened to a volume, and is not on its disk.
type news struct {
	events []control.Event // all are warnings
	// unsaved is set when a start has got no snapshot, and isProven when a version has proved itself since.
	unsaved  v1.VolumeCheckpoint
	isProven bool
}

func (c *Controller) newsOf(id string) *news {
	if c.news == nil {
		c.news = map[string]*news{}
	}
	if c.news[id] == nil {
		c.news[id] = &news{}
	}
	return c.news[id]
}

// admitted takes note of what was done for a start.
func (c *Controller) admitted(s checkpoint.Start, out checkpoint.Outcome) {
	for _, id := range s.Volumes {
		n, image := c.newsOf(id), s.Version.Image
		tell := func(reason, format string, args ...any) {
			n.events = append(n.events, control.Event{Reason: reason, Message: fmt.Sprintf(format, args...)})
		}
		name, _ := v1.ParseDataID(id)
		if out.PutAside != "" {
			tell(reasonRestored, "has its data from before the failed update again, for %s; "+
				"what that update had made of it is in the snapshot %s", image, out.PutAside)
		}
		if out.Unrestored != "" {
			tell(reasonNotRestored, "%s starts on the present data, since %s; to return to the data from before the update: "+
				"warrenctl volume restore %s %s", image, out.Why, name, out.Unrestored)
		}
		if out.Error != nil {
			tell(reasonNoSnapshot, "%s starts without a way back: %v", image, out.Error)
			n.unsaved = v1.VolumeCheckpoint{Service: s.Service, Task: s.Task, Node: c.Node, Error: out.Error.Error()}
		}
		if out.Made != "" || out.Error != nil {
			n.isProven = false
		}
	}
}

// followed takes note of the end of checkpoint.Follow.
func (c *Controller) followed(id string, uses []checkpoint.Use, err error) {
	n := c.newsOf(id)
	if err != nil {
		n.events = append(n.events, control.Event{Reason: "SnapshotFailed", Message: err.Error()})
	}
	if slices.ContainsFunc(uses, func(u checkpoint.Use) bool { return u.IsProof() && u.Task >= n.unsaved.Task }) {
		n.unsaved, n.isProven = v1.VolumeCheckpoint{}, true
	}
}

// Reports copies the checkpoints and the restores of the node's volumes to their status.
type Reports struct{ *Controller }

// Contract implements control.Controller.
func (Reports) Contract() control.Contract {
	return control.Contract{
		Name: ReportsName, Runs: control.OnEveryNode,
		Reads: []control.Input{{Kind: "Volume", Same: control.Same(sameVolume)}, {Kind: "Node", Same: control.Same(v1.SameFeatures)},
			{Kind: "Cluster"}},
		Writes: []string{"Volume.status.{checkpoint,restored}"},
	}
}

func sameVolume(a, b *v1.Volume) bool {
	x, y := &a.Status, &b.Status
	sameReports := x.Checkpoint == y.Checkpoint && x.Restored == y.Restored // a standby of the last release drops them
	return x.Node == y.Node && x.Made == y.Made && sameReports
}

// isRecorded reports whether all managers keep the fields of checkpoints and restores.
func isRecorded(tx *control.Tx) bool {
	return v1.ManagerLacking(control.List[v1.Node](tx), v1.FeatureCheckpoints) == nil
}

// Reconcile implements control.Controller.
func (r Reports) Reconcile(_ context.Context, tx *control.Tx, _ string) (control.Result, error) {
	if r.Disk == nil {
		return control.Result{}, nil
	}
	here := map[string]bool{}
	for _, v := range control.Where[v1.Volume](tx, v1.ByNode, r.Node) {
		if tx.Room() == 0 {
			tx.Requeue() // the rest with the next commit
			return tx.Result(), nil
		}
		if here[idOf(v)] = hasData(v, r.Node); here[idOf(v)] {
			r.report(tx, v)
		}
	}
	maps.DeleteFunc(r.news, func(id string, _ *news) bool { return !here[id] })
	return tx.Result(), nil
}

func (r Reports) report(tx *control.Tx, v *v1.Volume) {
	n := r.newsOf(idOf(v))
	for _, e := range n.events {
		tx.Warn(v, e.Reason, "%s", e.Message)
	}
	if n.events = nil; !isRecorded(tx) {
		return
	}
	is, restored := r.statusOf(v, n), r.Disk.LastRestore(idOf(v))
	control.Modify(tx, v, func(v *v1.Volume) {
		if v.Status.Checkpoint = is; restored.ID != "" && restored.ID != v.Status.Restored.ID {
			v.Status.Restored = restored
		}
	})
}

// statusOf returns status.checkpoint. That a snapshot is missing, or on another node, stays true until a version has
// proved itself: a later checkpoint has only what the unproven version has made of the data.
func (r Reports) statusOf(v *v1.Volume, n *news) v1.VolumeCheckpoint {
	was := v.Status.Checkpoint
	c, exists := checkpoint.Unsettled(r.Disk, idOf(v))
	isElsewhere := was.Node != r.Node && !exists
	switch {
	case n.unsaved.Error != "":
		return n.unsaved
	case !n.isProven && (was.Error != "" || isElsewhere):
		return was
	case exists:
		return v1.VolumeCheckpoint{Service: c.Service, Task: c.Task, Node: r.Node, Snapshot: c.Snapshot}
	case !n.isProven && was.Snapshot != "":
		was.Error = "the snapshot " + was.Snapshot + " was removed"
		return was
	}
	return v1.VolumeCheckpoint{}
}
