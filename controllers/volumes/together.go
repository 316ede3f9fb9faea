package volumes

import (
	"fmt"
	"slices"
	"strings"

	"warren.io/warren/apis/meta"
	v1 "warren.io/warren/apis/v1"
	"warren.io/warren/runtime/control"
	"warren.io/warren/runtime/policy/ties"
)

// The operations that restore a set of backups name each other. They begin in one commit or not at all. If one fails,
// its step stays, so that no task starts on the data of two moments.

// setOf returns the operations that succeed or fail with one, including itself. One that is gone is nil.
func (r *run) setOf(op *v1.VolumeOperation) (all []*v1.VolumeOperation) {
	names := op.Metadata.Annotations[ties.AnnotationRestoredWith]
	if !slices.Contains(strings.Fields(names), op.Metadata.Name) {
		return nil
	}
	for name := range strings.FieldsSeq(names) {
		other, exists := control.Get[v1.VolumeOperation](r.tx, name)
		if !exists || other.Metadata.Annotations[ties.AnnotationRestoredWith] != names || other.Spec.Type != v1.OperationRestore {
			other = nil
		}
		all = append(all, other)
	}
	return all
}

// beginSets begins or refuses the sets among the open operations of each volume, and takes out those that wait. It returns
// the volumes whose step it has set, which have to be left alone until the next run.
func (r *run) beginSets(operations []*v1.VolumeOperation, open map[string][]*v1.VolumeOperation) (begun map[string]bool) {
	begun = map[string]bool{}
	isHandled := map[*v1.VolumeOperation]bool{}
	for _, op := range operations {
		set := r.setOf(op)
		if set == nil || op.Status.Phase != "" || isHandled[op] {
			continue
		}
		for _, member := range set {
			isHandled[member] = member != nil && member.Status.Phase == ""
		}
		if r.tx.Room() <= (2+maxOpen)*len(set) && len(begun) > 0 {
			r.tx.Requeue()
			continue
		}
		r.beginSet(set, open, begun)
	}
	for name, ops := range open {
		open[name] = slices.DeleteFunc(ops, func(op *v1.VolumeOperation) bool { return isHandled[op] })
	}
	return begun
}

func (r *run) beginSet(set []*v1.VolumeOperation, open map[string][]*v1.VolumeOperation, begun map[string]bool) {
	if why := r.refusalOfSet(set); why != "" {
		for _, op := range set {
			if op != nil && op.Status.Phase == "" {
				r.fail(op, "%s", why)
			}
		}
		return
	}
	isConverting := func(op *v1.VolumeOperation) bool {
		return op.Spec.Type == v1.OperationConvert && op.Status.Phase == v1.OperationRunning
	}
	for _, op := range set {
		v, _ := control.Get[v1.Volume](r.tx, op.Spec.Volume)
		if begun[op.Spec.Volume] || r.withoutHold(v, op).Status.Step.Turn != 0 || slices.ContainsFunc(open[op.Spec.Volume], isConverting) {
			return
		}
	}
	for _, op := range set {
		v, _ := control.Get[v1.Volume](r.tx, op.Spec.Volume)
		moves := slices.DeleteFunc(slices.Clone(open[op.Spec.Volume]), func(other *v1.VolumeOperation) bool {
			return !changesNode(other) || other.Status.Phase != v1.OperationRunning
		})
		begun[op.Spec.Volume] = r.begin(r.withoutHold(v, op), op, moves)
	}
}

// refusalOfSet is refusal for all operations of a set.
func (r *run) refusalOfSet(set []*v1.VolumeOperation) string {
	isListed := map[string]bool{}
	for _, op := range set {
		if op == nil || op.Status.Phase != "" || isListed[op.Spec.Volume] {
			return "the restore of a volume that belongs with it is missing, or has not waited for it"
		}
		isListed[op.Spec.Volume] = true
		v, exists := control.Get[v1.Volume](r.tx, op.Spec.Volume)
		if !exists {
			return fmt.Sprintf("volume %s does not exist, or was deleted meanwhile", op.Spec.Volume)
		}
		if why := r.refusal(v, op); why != "" {
			return why
		}
	}
	return ""
}

// withoutHold returns a volume as an operation finds it. One that replaces the data need not wait for a step that only
// keeps tasks from it, and takes its place in one commit.
func (r *run) withoutHold(v *v1.Volume, op *v1.VolumeOperation) *v1.Volume {
	replacesData := op.Spec.Type == v1.OperationRestore || op.Spec.Type == v1.OperationReset
	if replacesData && r.tornBy(v) != nil {
		v = meta.CloneOf(v)
		v.Status.Step = v1.VolumeStep{}
	}
	return v
}

// tornBy returns the operation of a set whose step has failed on a volume, or nil.
func (r *run) tornBy(v *v1.Volume) *v1.VolumeOperation {
	step, result := v.Status.Step, v.Status.StepResult
	hasFailed := step.Turn != 0 && result.Turn == step.Turn && result.Error != ""
	if _, hasNode := control.Get[v1.Node](r.tx, step.Node); !hasFailed || !hasNode {
		return nil
	}
	for _, op := range control.List[v1.VolumeOperation](r.tx) {
		if op.Spec.Volume == v.Metadata.Name && op.Status.Turn == step.Turn && r.setOf(op) != nil {
			return op
		}
	}
	return nil
}

// holdsTasks fails the operation that has torn a set, and reports whether there is one. Its step has to stay.
func (r *run) holdsTasks(v *v1.Volume) bool {
	op := r.tornBy(v)
	if op != nil && !op.Status.Phase.Terminal() {
		r.tx.Warn(v, "StepFailed", "%s", v.Status.StepResult.Error)
		r.fail(op, "%s; its tasks wait, since the volumes that belong with it may have other data now: restore it again, "+
			"or start them anyway with warrenctl delete volumeoperation/%s", v.Status.StepResult.Error, op.Metadata.Name)
	}
	return op != nil
}
