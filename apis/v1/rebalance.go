package v1

import "slices"

// Rebalance is the state of the moves that spread the tasks of a service, see spec.rebalance of the Cluster.
type Rebalance struct {
	// Task is the task that is moving, and To the node of its successor. Both are empty between moves.
	Task string `json:"task,omitempty"`
	To   string `json:"to,omitempty"`
	// Template is the hash of the template that this is about.
	Template string `json:"template"`
	// Failed are the nodes on which a successor did not become healthy.
	Failed []FailedMove `json:"failed,omitempty"`
}

// FailedMove is a node to which a task could not be moved.
type FailedMove struct {
	// Node is the name of the node, Attempts the number of failed moves, and Message why the last one failed.
	Node     string `json:"node"`
	Attempts int    `json:"attempts"`
	Message  string `json:"message"`
}

// ByMoving is the index of the services with a moving task. Its only value is "".
const ByMoving = "moving"

// AnnotationMovedFrom on a Task is the node that its predecessor left so that the tasks are spread evenly.
const AnnotationMovedFrom = "warren.io/moved-from"

// MovingTask returns the task of a service that is moving and its destination, or two empty strings.
func MovingTask(s *Service) (task, to string) {
	if r := s.Status.Rebalance; r != nil {
		return r.Task, r.To
	}
	return "", ""
}

// FailedMoves returns a copy of the failed moves of the current template of a service.
func FailedMoves(s *Service) []FailedMove {
	if r := s.Status.Rebalance; r != nil && r.Template == s.Status.Image.Template {
		return slices.Clone(r.Failed)
	}
	return nil
}

// IsMoveOf reports whether a task was created to take the place of another one on a node with fewer tasks.
func IsMoveOf(next, old *Task) bool {
	from := next.Metadata.Annotations[AnnotationMovedFrom]
	return from != "" && from == old.Spec.Node && SameSlot(next, old) && next.Metadata.UID > old.Metadata.UID
}
