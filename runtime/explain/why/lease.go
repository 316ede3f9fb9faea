package why

import (
	"slices"

	v1 "warren.io/warren/apis/v1"
	"warren.io/warren/runtime/policy/health"
)

// needsLease reports whether a task is held on its node, and writes a volume with automatic failover.
func (s *explainer) needsLease(t *v1.Task) bool {
	if t.Status.Reason != v1.ReasonUndelivered {
		return false
	}
	for name, writes := range t.Spec.Volumes() {
		if x := health.Get[v1.Volume](&s.Input, name); writes && x != nil && x.Spec.Standby.Failover == v1.FailoverAutomatic {
			return true
		}
	}
	return false
}

// addMissingLease explains a writer that waits for its lease on the answering node, which knows that without a majority.
func (s *explainer) addMissingLease() {
	tasks := s.Tasks(v1.ByNode, s.Node)
	i := slices.IndexFunc(tasks, func(t *v1.Task) bool {
		return s.needsLease(t) && s.isAbout(t)
	})
	if i < 0 {
		return
	}
	t := tasks[i]
	switch s.key.Kind {
	case v1.NodeKind.Name:
		s.addDetail("task %s %s", t.Metadata.Name, t.Status.Message)
	case v1.TaskKind.Name:
		s.Answer = Answer{}
		s.setCause("is not running: it %s", t.Status.Message)
	default:
		s.Answer = Answer{}
		s.setCause("is held up on node %s: task %s %s", s.Node, t.Metadata.Name, t.Status.Message)
	}
	s.addDetail("with automatic failover nothing writes without a lease, since the standby may have taken over")
	s.addDetail("start or reconnect the standby or a majority of the managers; the task then starts by itself")
	if n := s.NodeOf(t); n != nil && n.Status.Role == v1.RoleManager {
		s.addCommand("warrenctl cluster takeover   # to continue alone, only if the other managers are switched off")
	}
	s.addCommand("warrenctl help standby")
}

// isAbout reports whether the question is about a task, its workload, its node or a volume that it writes.
func (s *explainer) isAbout(t *v1.Task) bool {
	switch s.key.Kind {
	case v1.NodeKind.Name:
		return s.key.Name == t.Spec.Node
	case v1.VolumeKind.Name:
		return t.Spec.Volumes()[s.key.Name]
	}
	return s.key == t.Key() || s.key == v1.WorkloadOf(t)
}
