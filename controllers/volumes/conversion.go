package volumes

import (
	"fmt"

	v1 "warren.io/warren/apis/v1"
	"warren.io/warren/runtime/control"
)

// A conversion does not change the data. So it gives way to whatever else happens to the volume, a failover above all.

// beginConversion reports whether a conversion has started. It waits for an earlier one.
func (r *run) beginConversion(v *v1.Volume, op *v1.VolumeOperation) bool {
	if why := r.conversionObstacle(v, op); why != "" {
		r.fail(op, "%s", why)
		return false
	}
	if v.Status.Conversion.Operation != 0 {
		return false
	}
	control.Modify(r.tx, op, func(op *v1.VolumeOperation) { op.Status.VolumeUID = v.Metadata.UID })
	r.setPhase(op, v1.OperationRunning, "")
	r.setConversion(v, op.Metadata.UID, 0)
	return true
}

func (r *run) conversionObstacle(v *v1.Volume, op *v1.VolumeOperation) string {
	if why := r.refusal(v, op); why != "" {
		return why
	}
	node, _ := control.Get[v1.Node](r.tx, op.Spec.Node)
	switch {
	case !v.Status.Made || v1.DataMissing(v) || v.Status.Node != op.Spec.Node:
		return fmt.Sprintf("volume %s has no data on node %s", v.Metadata.Name, op.Spec.Node)
	case diskFault(node) != "":
		return fmt.Sprintf("node %s cannot write: %s", op.Spec.Node, diskFault(node))
	}
	return ""
}

// outlastsSilence reports whether an operation is a conversion whose node may only be restarting.
func outlastsSilence(op *v1.VolumeOperation, node *v1.Node) bool {
	return op.Spec.Type == v1.OperationConvert && op.Status.Phase == v1.OperationRunning && node.Status.State == v1.NodeSuspect
}

// failConversion also tells those who look at the volume, since the command may have been interrupted.
func (r *run) failConversion(v *v1.Volume, op *v1.VolumeOperation, why string) {
	r.fail(op, "%s", why)
	r.tx.Warn(v, "ConvertFailed", "its conversion has failed, and its data is unchanged: %s", why)
}

// followConversion ends a conversion that is over, and reports whether it goes on.
func (r *run) followConversion(v *v1.Volume, op *v1.VolumeOperation) bool {
	c, result := v.Status.Conversion, v.Status.StepResult
	stepIsDone := c.Step != 0 && result.Turn == c.Step
	isCopied := c.Copied == c.Operation
	switch why := r.conversionObstacle(v, op); {
	case c.Operation != op.Metadata.UID || c.Step != 0 && c.Step != v.Status.Step.Turn:
		r.failConversion(v, op, "it was interrupted; try again")
	case stepIsDone && result.Error != "":
		r.failConversion(v, op, result.Error)
	case stepIsDone:
		r.tx.Event(v, string(op.Spec.Type), "is in the pool of node %s", op.Spec.Node)
		r.setPhase(op, v1.OperationSucceeded, "")
	case why != "":
		r.failConversion(v, op, why)
	case isCopied && c.Error != "":
		r.failConversion(v, op, c.Error)
	case isCopied && c.Step == 0 && v.Status.Storage() != v1.StoragePlain: // there is nothing to stop the tasks for
		r.setPhase(op, v1.OperationSucceeded, "")
	default:
		return true
	}
	return false
}

// driveConversion stops the tasks once the first copy is made, and reports whether the conversion has the volume's step.
// op is nil if none is running.
func (r *run) driveConversion(v *v1.Volume, op *v1.VolumeOperation) bool {
	c := v.Status.Conversion
	switch {
	case op == nil:
		if c.Operation != 0 {
			r.setConversion(v, 0, 0)
		}
		return false
	case c.Copied == c.Operation && v.Status.Step.Turn == 0:
		r.setStep(v, v1.VolumeStep{Turn: r.turn(), Action: v1.ActionHold, Node: op.Spec.Node})
		r.setConversion(v, c.Operation, r.turn())
		control.Modify(r.tx, op, func(op *v1.VolumeOperation) { op.Status.Turn = r.turn() })
		return true
	}
	return c.Step != 0
}

func (r *run) setConversion(v *v1.Volume, operation, step int64) {
	control.Modify(r.tx, v, func(v *v1.Volume) { v.Status.Conversion.Operation, v.Status.Conversion.Step = operation, step })
}
