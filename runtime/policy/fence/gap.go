package fence

import v1 "warren.io/warren/apis/v1"

// GapKind says why a task may reach more, or less, than its fence says.
type GapKind string

// The values of GapKind.
const (
	NoGap   GapKind = ""
	Pending GapKind = "Pending" // its node has not reported the present fence
	Unbound GapKind = "Unbound" // a field of the task leads around it
)

// Gap is the difference between the fence of a task and what is known to be in force.
type Gap struct {
	Kind  GapKind
	Field string // for Unbound, like hostNetwork
}

// GapOf returns the gap of a task on its node, which may be nil.
func GapOf(cluster *v1.ClusterSpec, t *v1.Task, node *v1.Node) Gap {
	if node == nil || t.Status.Phase.Terminal() {
		return Gap{}
	}
	f := Of(cluster, t)
	// A node reports the fence together with the first phase of a task, unless it is cut off just then.
	isSilent := node.Status.State == v1.NodeSuspect || node.Status.State == v1.NodeDown
	mayRun := isSilent || t.Status.Phase != "" && t.Status.Phase != v1.TaskPending
	switch {
	case !t.Spec.HostNetwork && mayRun && t.Status.Fence != f.Digest():
		return Gap{Kind: Pending}
	case !f.IsZero() && WayAround(&t.Spec.TaskTemplate) != "":
		return Gap{Kind: Unbound, Field: WayAround(&t.Spec.TaskTemplate)}
	}
	return Gap{}
}

// WayAround returns the first field of a template by which its tasks can avoid the rules of their node, or "". These are
// the fields that take a permission of the cluster.
func WayAround(t *v1.TaskTemplate) string { return new(v1.ClusterSpec).ForbiddenField(t) }
