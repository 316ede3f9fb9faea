package why

import (
	v1 "warren.io/warren/apis/v1"
	"warren.io/warren/runtime/internal/volume/ties"
)

// What becomes of some data or identity when its replica is to leave its node.
const (
	Untied        = ties.None       // the task has nothing of the kind
	TieFollows    = ties.Follows    // the successor has it, wherever it runs
	TieLeftBehind = ties.LeftBehind // it stays on the node although the replica leaves
	TieHolds      = ties.Holds      // it keeps the replica on its node
)

// TiesOf returns what has to follow a task to another node, and what holds it on its own.
// svc is nil if the service is gone, or the task belongs to a job. If t is nil, it is a new task of the service.
func TiesOf(svc *v1.Service, t *v1.Task) ties.Ties { return ties.Of(svc, t) }

// AnnotationReturnsTo on a Task is the node on which its predecessor has saved uploaded files as it stopped.
const AnnotationReturnsTo = "warren.io/returns-to"

// ReturnsTo reports whether a task runs on a node in spite of a cordon, a constraint or a gentle drain. Its replica
// would have stayed there if the changed files had been known in time.
func ReturnsTo(t *v1.Task, n *v1.Node) bool {
	return n != nil && t.Metadata.Annotations[AnnotationReturnsTo] == n.Metadata.Name && n.Spec.Drain != v1.DrainForce
}
