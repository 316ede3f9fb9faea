package node

import (
	"slices"

	v1 "warren.io/warren/apis/v1"
	"warren.io/warren/runtime/control"
)

// describeFitness reports what is wrong with the machine. It belongs into the same write as describe, after which the
// leader takes a new node for Ready.
func (c Controller) describeFitness(tx *control.Tx, n *v1.Node) {
	if c.Fitness == nil {
		return
	}
	f, s := c.Fitness(), &n.Status
	switch {
	case v1.IsWitness(n): // it runs no tasks anyway
		f.Unfit = ""
	case f.Unfit != "" || f.HostNetworkOnly == "":
	case c.servesHostNetwork(tx, s, f.HostNetworkOnly):
		f.Problems = append([]string{f.HostNetworkOnly}, f.Problems...)
	default:
		f.Unfit = f.HostNetworkOnly
	}
	if c.SetExcused != nil {
		c.SetExcused(f.Unfit == "")
	}
	if s.DiskFault.Reason == v1.DiskUnfit {
		s.DiskFault = v1.DiskFault{}
	}
	if f.Unfit != "" && !s.DiskFault.PreventsTasks() {
		s.DiskFault = v1.DiskFault{Reason: v1.DiskUnfit, Message: f.Unfit}
	}
	s.Problems = f.Problems
}

// describeReasons reports for programs what status.diskFull and status.problems tell people.
func (c Controller) describeReasons(s *v1.NodeStatus) {
	s.CannotRestart = c.CannotRestart != nil && c.CannotRestart()
	s.FullVolumes = nil
	if c.FullVolumes != nil {
		s.FullVolumes = c.FullVolumes()
	}
}

// servesHostNetwork reports whether a node is of use although it can only run tasks in its own network. The verdict
// stays once it is reported, since those tasks may be between two runs.
func (c Controller) servesHostNetwork(tx *control.Tx, s *v1.NodeStatus, cause string) bool {
	tasks := control.Where[v1.Task](tx, v1.ByNode, c.Node)
	return slices.Contains(s.Problems, cause) || slices.ContainsFunc(tasks, hasRunInHostNetwork)
}

func hasRunInHostNetwork(t *v1.Task) bool { return t.Spec.HostNetwork && !t.Status.StartedAt.IsZero() }

// hostNetworkChanged triggers a run when a task in the network of the node has started.
func hostNetworkChanged(old, new *v1.Task) []string {
	hasRun := func(t *v1.Task) bool { return t != nil && hasRunInHostNetwork(t) }
	if hasRun(new) && !hasRun(old) {
		return control.One(old, new)
	}
	return nil
}
