package v1

// CauseDisplaced is the first cause of a pending task whose predecessor was stopped for a task of a higher rank.
const CauseDisplaced = "displaced"

// AnnotationDisplacedBy on a Task is status.displacedBy of the task that it replaces.
const AnnotationDisplacedBy = "warren.io/displaced-by"

// IsDisplaced reports whether a task has no node because its predecessor had to give way. That says nothing about its
// template.
func IsDisplaced(t *Task) bool {
	return t.Spec.Node == "" && t.Metadata.Annotations[AnnotationDisplacedBy] != ""
}

// IsPreempting reports whether a task gets a node as soon as the tasks that it displaces have stopped.
func IsPreempting(t *Task) bool {
	return t.Spec.Node == "" && len(t.Status.Pending) == 1 && t.Status.Pending[0].Cause == CausePreemption
}
