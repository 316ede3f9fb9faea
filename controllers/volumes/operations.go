package volumes

import (
	"cmp"
	"fmt"
	"time"

	v1 "warren.io/warren/apis/v1"
	"warren.io/warren/controllers/internal/placement"
	"warren.io/warren/runtime/control"
	"warren.io/warren/runtime/policy/ties"
)

var actions = map[v1.VolumeOperationType]v1.VolumeAction{
	v1.OperationRestore: v1.ActionReplace, v1.OperationReset: v1.ActionEmpty, v1.OperationBackup: v1.ActionHold,
}

// begin starts an operation or refuses it, unless it has to wait for another one. It reports whether it has started.
func (r *run) begin(v *v1.Volume, op *v1.VolumeOperation, moves []*v1.VolumeOperation) bool {
	if why := r.refusal(v, op); why != "" {
		r.fail(op, "%s", why)
		return false
	}
	if op.Spec.Type == v1.OperationConvert {
		return r.beginConversion(v, op)
	}
	step := v1.VolumeStep{Action: actions[op.Spec.Type], Node: nodeOf(v, op), Data: op.Spec.Data}
	if needsStep(op) {
		if v.Status.Step.Turn != 0 {
			return false
		}
		step.Turn = r.turn()
		r.setStep(v, step)
		r.announce(v, r.recordsOf(op))
	}
	if op.Spec.Type != v1.OperationBackup {
		for _, other := range moves {
			r.fail(other, "it was superseded by volumeoperation/%s", op.Metadata.Name)
		}
	}
	control.Modify(r.tx, op, func(op *v1.VolumeOperation) { op.Status.VolumeUID, op.Status.Turn = v.Metadata.UID, step.Turn })
	r.setPhase(op, v1.OperationRunning, "")
	return true
}

func needsStep(op *v1.VolumeOperation) bool {
	return !changesNode(op) && (op.Spec.Type != v1.OperationBackup || op.Spec.StopTasks)
}

// changesNode reports whether the scheduler carries out an operation.
func changesNode(op *v1.VolumeOperation) bool {
	return op.Spec.Type == v1.OperationMove || op.Spec.Type == v1.OperationPromote
}

func nodeOf(v *v1.Volume, op *v1.VolumeOperation) string {
	if op.Spec.Type == v1.OperationBackup {
		return v.Status.Node
	}
	return op.Spec.Node
}

// refusal returns why an operation cannot be carried out, or "". It refuses rather than waits for a node, so that no data is replaced
// days after somebody has given up on it.
func (r *run) refusal(v *v1.Volume, op *v1.VolumeOperation) string {
	name, at, to := v.Metadata.Name, v.Status.Node, nodeOf(v, op)
	target, hasTarget := control.Get[v1.Node](r.tx, to)
	home, hasHome := control.Get[v1.Node](r.tx, at)
	lost := !hasHome || v1.DataMissing(v) && home.Status.State == v1.NodeReady
	isNewPromotion := op.Spec.Type == v1.OperationPromote && at != to && op.Status.Phase == ""
	switch {
	case !v.Metadata.Deleted.IsZero():
		return fmt.Sprintf("volume %s is being deleted", name)
	case v.Spec.Remote():
		return v1.CheckOnNode(v).Error()
	case v.Spec.PerSlot:
		return fmt.Sprintf("volume %s has perSlot and no data of its own; name the volume of a slot, such as %s-1", name, name)
	case !hasTarget:
		return fmt.Sprintf("node %q does not exist", to)
	case op.Spec.Type == v1.OperationMove && at != "" && at != to && lost:
		return fmt.Sprintf("the data of volume %s is not on node %s any more; restore it: warrenctl why volume/%s", name, at, name)
	case op.Spec.Type == v1.OperationMove && at != to && op.Status.Phase != v1.OperationRunning && diskFault(target) != "":
		return fmt.Sprintf("node %s cannot take a volume: %s", to, diskFault(target))
	case op.Spec.Type == v1.OperationMove && r.splitsSet(v, to) != "":
		return r.splitsSet(v, to)
	case op.Spec.Type == v1.OperationPromote && at != to && v.Status.Standby.Node != to:
		return fmt.Sprintf("volume %s has no standby on node %s", name, to)
	case isNewPromotion && r.tornCopies(v) != "":
		return fmt.Sprintf("volume %s cannot fail over: %s; see warrenctl help standby", name, r.tornCopies(v))
	case !needsStep(op):
		return ""
	case target.Status.State != v1.NodeReady && !outlastsSilence(op, target):
		return fmt.Sprintf("node %s is not Ready", to)
	case lost:
		return ""
	case at != to && home.Status.State != v1.NodeReady:
		return fmt.Sprintf("volume %s is on node %s, where its tasks may still run; if that node is gone for good: warrenctl node rm %s --yes-lose-volumes",
			name, at, at)
	case at != to:
		return fmt.Sprintf("volume %s is on node %s, not on %s; move it first: warrenctl volume move %s --to %s", name, at, to, name, to)
	case v.Status.Move.To != "":
		return fmt.Sprintf("volume %s is moving to node %s; wait for that, or cancel it: warrenctl volume move %s --to %s", name, v.Status.Move.To, name, at)
	}
	return ""
}

func (r *run) tornCopies(v *v1.Volume) string {
	return ties.TornCopies(v, ties.Among(control.List[v1.Volume](r.tx)), control.List[v1.Node](r.tx))
}

// diskFault returns why a node could not serve a volume, or "".
func diskFault(n *v1.Node) string {
	for _, fault := range []v1.DiskFault{v1.VolumesFaultOf(n), v1.DiskFaultOf(n)} {
		if fault.PreventsTasks() {
			return fault.Message
		}
	}
	return ""
}

// followMove ends a move that is over, and reports whether it goes on.
func (r *run) followMove(v *v1.Volume, op *v1.VolumeOperation) bool {
	to := op.Spec.Node
	switch why := r.refusal(v, op); {
	case op.Spec.Type == v1.OperationMove && placement.VolumeNode(v, to) != to:
		r.fail(op, "spec.node of volume %s names node %s", v.Metadata.Name, v.Spec.Node)
	case v.Status.Node == to && v.Status.Move.To == "":
		r.setPhase(op, v1.OperationSucceeded, "")
	case why != "":
		r.fail(op, "%s", why)
	case op.Spec.Type == v1.OperationMove && r.laterMove(v, op) != nil:
		r.fail(op, "it was superseded by volumeoperation/%s", r.laterMove(v, op).Metadata.Name)
	case op.Spec.Type == v1.OperationPromote && !r.wakeAt(op.Status.Updated.Add(promoteTimeout)):
		r.fail(op, "node %s has not taken over within %s: %s", to, promoteTimeout, cmp.Or(r.tornCopies(v), promotionProblem(v)))
	default:
		return true
	}
	return false
}

// promoteTimeout keeps a standby from taking over days after somebody has given up on it.
const promoteTimeout = 2 * time.Minute

func promotionProblem(v *v1.Volume) string {
	switch {
	case v.Status.Step.Turn != 0:
		return "the volume " + v1.StepReason(v) + "; if that node is gone for good, remove it first"
	case v.Status.Standby.SilentSince.IsZero() && v.Status.Move.Message != "":
		return v.Status.Move.Message
	}
	return "it does not answer"
}

// followBackup ends a backup that its client has completed or abandoned, and reports whether it goes on.
func (r *run) followBackup(op *v1.VolumeOperation) bool {
	switch {
	case op.Spec.File != "":
		r.setPhase(op, v1.OperationSucceeded, "")
		return false
	case op.Status.ObservedGeneration != op.Metadata.Generation, op.Status.Updated.After(r.tx.Now()): // by the clock of another leader
		r.setPhase(op, v1.OperationRunning, "")
	case !r.wakeAt(op.Status.Updated.Add(v1.BackupLease)):
		r.fail(op, "its client has not been heard from for %s", v1.BackupLease)
		return false
	}
	return true
}

func (r *run) fail(op *v1.VolumeOperation, format string, args ...any) {
	if op != nil {
		r.setPhase(op, v1.OperationFailed, fmt.Sprintf(format, args...))
	}
}

func (r *run) setPhase(op *v1.VolumeOperation, phase v1.OperationPhase, message string) {
	control.Modify(r.tx, op, func(op *v1.VolumeOperation) {
		s := &op.Status
		s.Phase, s.Message, s.Updated, s.ObservedGeneration = phase, message, r.tx.Now(), op.Metadata.Generation
	})
}
