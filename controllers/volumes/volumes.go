// Package volumes carries out operations on the data of volumes, and gives a new volume the kept data of an earlier volume with the same name.
//
// Work during which no task may use the volume is a step in its status: the reconciler stops the tasks, the scheduler assigns the volume to
// the step's node, and that node does the work and reports the result. A step that changes data is never withdrawn, because a disconnected
// node may be in the middle of it. Moves are driven by the scheduler, since it decides where volumes are.
package volumes

import (
	"cmp"
	"context"
	"slices"
	"time"

	v1 "warren.io/warren/apis/v1"
	"warren.io/warren/runtime/control"
	"warren.io/warren/runtime/policy/provenance"
)

// Controller works on all volumes at once, since they compete for kept data.
type Controller struct{}

// Contract implements control.Controller.
func (Controller) Contract() control.Contract {
	return control.Contract{
		Name: "volumes", Runs: control.OnLeader,
		Reads: []control.Input{{Kind: "VolumeOperation"}, {Kind: "Volume", Same: control.Same(sameVolume)},
			{Kind: "Node", Same: control.Same(sameNode)}},
		Writes: []string{"VolumeOperation", "VolumeOperation.status", "Volume.status.step", "Volume.status.conversion.{operation,step}",
			"Volume.status.{inherited,replaced}"},
	}
}

// sameVolume ignores reports of sizes and progress.
func sameVolume(a, b *v1.Volume) bool {
	return a.Spec == b.Spec && a.Metadata.Deleted.Equal(b.Metadata.Deleted) && a.Status.Node == b.Status.Node && a.Status.Made == b.Status.Made &&
		a.Status.StepResult == b.Status.StepResult && v1.SameMove(a, b) && v1.DataMissing(a) == v1.DataMissing(b) &&
		a.Status.Conversion == b.Status.Conversion
}

func sameNode(a, b *v1.Node) bool {
	return a.Status.State == b.Status.State && v1.SameKept(a, b) && diskFault(a) == diskFault(b)
}

// keepEnded is how long an operation can be looked at after it has ended.
const keepEnded = 24 * time.Hour

// run is one reconcile.
type run struct {
	tx   *control.Tx
	kept v1.KeptIndex
}

// wakeAt asks for another run at a time, and reports whether that is still to come.
func (r *run) wakeAt(t time.Time) bool {
	left := t.Sub(r.tx.Now())
	r.tx.RequeueAfter(left)
	return left > 0
}

// Reconcile implements control.Controller.
func (Controller) Reconcile(_ context.Context, tx *control.Tx, _ string) (control.Result, error) {
	volumes, operations := control.List[v1.Volume](tx), control.List[v1.VolumeOperation](tx)
	r := &run{tx: tx, kept: v1.IndexKept(control.List[v1.Node](tx), volumes)}
	slices.SortStableFunc(operations, func(a, b *v1.VolumeOperation) int { return cmp.Compare(a.Metadata.UID, b.Metadata.UID) })
	open, backups := map[string][]*v1.VolumeOperation{}, v1.NewestBackups(operations)
	for _, op := range operations {
		if tx.Room() == 0 {
			tx.Requeue() // the rest with the next commit
			return tx.Result(), nil
		}
		v, exists := control.Get[v1.Volume](tx, op.Spec.Volume)
		switch {
		case op.Status.Phase.Terminal():
			// The newest backup of a volume stays, so that why can name it when the data is lost.
			// So does an operation that keeps tasks waiting.
			isNeeded := exists && (backups[op.Spec.Volume] == op || r.tornBy(v) == op)
			if !isNeeded && !r.wakeAt(op.Status.Updated.Add(keepEnded)) {
				tx.Delete(op)
			}
		case !exists || op.Status.VolumeUID != 0 && op.Status.VolumeUID != v.Metadata.UID:
			r.fail(op, "volume %s does not exist, or was deleted meanwhile", op.Spec.Volume)
		default:
			open[op.Spec.Volume] = append(open[op.Spec.Volume], op)
		}
	}
	begun := r.beginSets(operations, open)
	for _, v := range volumes {
		if begun[v.Metadata.Name] {
			continue
		}
		ops := open[v.Metadata.Name]
		ops = ops[:min(len(ops), maxOpen)]
		if tx.Room() <= len(ops) {
			tx.Requeue()
			return tx.Result(), nil
		}
		r.volume(v, ops)
	}
	return tx.Result(), nil
}

// maxOpen is how many operations of a volume are looked at in one run. Later ones wait.
const maxOpen = 16

// volume advances the operations of a volume, oldest first. It begins at most one, so that the next sees its effect.
func (r *run) volume(v *v1.Volume, ops []*v1.VolumeOperation) {
	var waiting, moves []*v1.VolumeOperation
	var owner *v1.VolumeOperation // of the step
	var conversion *v1.VolumeOperation
	for _, op := range ops {
		switch {
		case op.Status.Phase == "":
			waiting = append(waiting, op)
		case op.Spec.Type == v1.OperationConvert:
			if r.followConversion(v, op) {
				conversion = op
			}
		case changesNode(op) && r.followMove(v, op):
			moves = append(moves, op)
		case changesNode(op), op.Spec.Type == v1.OperationBackup && !r.followBackup(op):
		case op.Status.Turn != 0 && op.Status.Turn == v.Status.Step.Turn:
			owner = op
		case op.Status.Turn != 0: // the volume no longer has its step
			r.fail(op, "it was interrupted; check the volume, and try again")
		}
	}
	if conversion != nil && slices.ContainsFunc(ops, changesNode) {
		r.failConversion(v, conversion, "it has given way to a move or a promotion")
		conversion = nil
	}
	if r.driveConversion(v, conversion) {
		return
	}
	if v.Status.Step.Turn != 0 && !r.holdsTasks(v) {
		r.followStep(v, owner, moves)
	}
	for _, op := range waiting {
		if r.begin(r.withoutHold(v, op), op, moves) {
			return
		}
	}
	if v.Status.Step.Turn == 0 {
		r.adoptKept(v)
	}
}

// adoptKept gives a volume without data its kept data back, if there is no doubt which that is.
func (r *run) adoptKept(v *v1.Volume) {
	all := append(r.kept.For(v), r.requested(v)...)
	if len(all) != 1 || !all[0].ReturnsTo(v) || all[0].Node.Status.State != v1.NodeReady ||
		v.Status.StepResult.Data == all[0].ID && v.Status.StepResult.Error != "" {
		return
	}
	node := all[0].Node.Metadata.Name
	r.tx.Event(v, "Adopting", "reuses its kept data %s on node %s", all[0].ID, node)
	r.setStep(v, v1.VolumeStep{Turn: r.turn(), Action: v1.ActionAdopt, Node: node, Data: all[0].ID})
	r.announce(v, all[0].Records)
}

// requested returns the kept data that spec.adopt names. It is put in place before a task needs it, because the next
// apply may remove that field.
func (r *run) requested(v *v1.Volume) []v1.KeptCopy {
	n, ok := control.Get[v1.Node](r.tx, v.Spec.Node)
	if !ok || v.Spec.Adopt == "" || v.Status.Node != "" || !v.Metadata.Deleted.IsZero() {
		return nil
	}
	return slices.DeleteFunc(v1.AllKept([]*v1.Node{n}, control.List[v1.Volume](r.tx)), func(c v1.KeptCopy) bool {
		return c.ID != v.Spec.Adopt || c.Form == v1.KeptSnapshots
	})
}

// announce notes the records of the data that the step of a volume is to put in place.
func (r *run) announce(v *v1.Volume, records string) {
	if records != "" {
		control.Modify(r.tx, v, provenance.Decode(records).Announce)
	}
}

// recordsOf returns the records of the data that an operation puts in place. Those of a backup come with the operation.
func (r *run) recordsOf(op *v1.VolumeOperation) string {
	if n, ok := control.Get[v1.Node](r.tx, op.Spec.Node); ok {
		i := slices.IndexFunc(n.Status.Kept, func(k v1.KeptData) bool { return k.ID == op.Spec.Data && k.Records != "" })
		if i >= 0 {
			return n.Status.Kept[i].Records
		}
	}
	return op.Metadata.Annotations[provenance.Incoming]
}

// turn returns the number of a new step. Revisions only grow, also across a recovery of the cluster.
func (r *run) turn() int64 { return int64(r.tx.Revision()) }

func (r *run) setStep(v *v1.Volume, s v1.VolumeStep) {
	control.Modify(r.tx, v, func(v *v1.Volume) { v.Status.Step = s })
}

// followStep ends the step of a volume when it is over. op is nil if no operation waits for it.
func (r *run) followStep(v *v1.Volume, op *v1.VolumeOperation, moves []*v1.VolumeOperation) {
	step, result := v.Status.Step, v.Status.StepResult
	_, hasNode := control.Get[v1.Node](r.tx, step.Node)
	done := result.Turn == step.Turn
	switch {
	case step.Action == v1.ActionHold && op == nil:
	case !hasNode && (!done || step.Action == v1.ActionHold):
		r.fail(op, "node %s was removed", step.Node)
	case !done:
		return
	case step.Action == v1.ActionHold:
		control.Modify(r.tx, op, func(op *v1.VolumeOperation) { op.Status.TasksStopped = true })
		return
	case result.Error != "":
		r.tx.Warn(v, "StepFailed", "%s", result.Error)
		r.fail(op, "%s", result.Error)
	case op != nil:
		control.Modify(r.tx, op, func(op *v1.VolumeOperation) { op.Status.Snapshot = result.Snapshot })
		r.tx.Event(v, string(op.Spec.Type), "%s", describeReplacement(op, result))
		r.setPhase(op, v1.OperationSucceeded, "")
		r.noteReplaced(v, op)
		for _, other := range moves {
			if other.Spec.Type == v1.OperationPromote { // whoever asked for it did not know of this result
				r.fail(other, "it would undo volumeoperation/%s, which has succeeded meanwhile", op.Metadata.Name)
			}
		}
	}
	if !done || result.Error != "" {
		control.Modify(r.tx, v, provenance.Withdraw)
	}
	r.setStep(v, v1.VolumeStep{})
}

func describeReplacement(op *v1.VolumeOperation, result v1.VolumeStepResult) string {
	text := "starts empty"
	if op.Spec.Type == v1.OperationRestore {
		text = "has the data of " + cmp.Or(op.Spec.File, op.Spec.Data)
	}
	if result.Snapshot != "" {
		text += "; the previous data is in the snapshot " + result.Snapshot
	}
	return text
}
