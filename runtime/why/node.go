package why

import (
	"slices"
	"strings"

	v1 "warren.io/warren/apis/v1"
)

func (s *explainer) node(n *v1.Node) {
	tasks := s.tasksOn(n)
	var ill []*v1.Task
	if n.Status.State == v1.NodeReady { // otherwise all tasks have the same reason
		ill = s.notReady(tasks)
	}
	untold := ill[min(len(ill), 1):]
	switch here := s.Node == n.Metadata.Name; {
	case here && len(s.Problems) > 0:
		s.setCause("is in trouble: %s", s.Problems[0])
		s.More = append(s.More, s.Problems[1:]...)
	case n.Status.State == "":
		s.setCause("has not been assessed by the leader yet")
	case n.Status.State != v1.NodeReady:
		s.setCause("is %s: %s", strings.ToLower(string(n.Status.State)), readyMessage(n))
		s.addCommand("systemctl status warren   # on the node")
	case v1.ActiveMachine(n) != "":
		s.setCause("is ready, but %s", n.Status.Conditions.Find(v1.ConditionDuplicated).Message)
		s.addCommand("warren reset   # on the copy, and then warren join")
	case n.Status.DiskFull != "":
		s.setCause("is ready, but a disk is full: %s", n.Status.DiskFull)
		s.addCommand("warrenctl help troubleshooting   # a disk is full")
	case len(n.Status.Blocked) > 0 && n.Spec.Drain == "":
		s.setCause("is ready, but %s", n.Status.Blocked[0].Message)
		untold = ill
	case s.unknownTasks(n) != "":
		s.setCause("is ready, but %s", s.unknownTasks(n))
		untold = ill
	case managerTrouble(n) != "" && n.Spec.Drain == "":
		s.setCause("is ready, but %s", managerTrouble(n))
		untold = ill
	case n.Spec.Drain != "" && len(tasks) > 0:
		s.setCause("is being drained, and still has %s", count(len(tasks), "task"))
		for _, t := range tasks {
			s.addExplanations(t.Key())
		}
		s.addCommand("warrenctl node drain %s   # shows what each waits for", n.Metadata.Name)
	case n.Spec.Drain != "":
		s.setCause("is drained: nothing runs there, and it gets no new tasks")
		s.addCommand("warrenctl node uncordon %s", n.Metadata.Name)
	case n.Spec.Unschedulable:
		s.setCause("is cordoned: it gets no new tasks, and still has %s", count(len(tasks), "task"))
		s.addCommand("warrenctl node uncordon %s", n.Metadata.Name)
	case len(ill) > 0:
		s.setCause("is ready, but has %d of %s ready: %s %s", len(tasks)-len(ill), count(len(tasks), "task"), ill[0].Metadata.Name, s.describeTask(ill[0]))
		s.addNextCommand(ill[0])
	default:
		s.setCause("is ready: %s, and it runs %s", readyMessage(n), count(len(tasks), "task"))
	}
	s.addBlockages(n)
	if s.Node == n.Metadata.Name {
		s.More = append(s.More, s.Warnings...)
	}
	for _, t := range untold[:min(len(untold), maxTasks-1)] {
		s.addDetail("%s %s", t.Metadata.Name, s.describeTask(t))
	}
	s.events(false)
}

// tasksOn returns the tasks of a node without those that are kept only for their results and logs.
func (v *Input) tasksOn(n *v1.Node) []*v1.Task {
	return slices.DeleteFunc(v.tasks(v1.ByNode, n.Metadata.Name), func(t *v1.Task) bool {
		return t.Status.Phase == v1.TaskComplete || t.Spec.Job != "" && t.Status.Phase.Terminal()
	})
}
