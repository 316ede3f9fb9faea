package why

import (
	"strings"

	"warren.io/warren/apis/meta"
	v1 "warren.io/warren/apis/v1"
	"warren.io/warren/runtime/policy"
	"warren.io/warren/runtime/policy/health"
)

func (s *explainer) node(n *v1.Node) {
	tasks := s.TasksOn(n)
	var ill []*v1.Task
	if n.Status.State == v1.NodeReady { // otherwise all tasks have the same reason
		ill = s.notReady(tasks)
	}
	untold := ill[min(len(ill), 1):]
	shortage, isShort := health.WorstShortage(n, func(v1.Shortage) bool { return true })
	if s, ok := health.WorstShortage(n, health.IsNotStorage); ok && s.Acute { // as in the assessment, which names the cause
		shortage = s
	}
	switch here := s.Node == n.Metadata.Name; {
	case health.IsUnfit(n) && n.Status.State == v1.NodeReady:
		s.setCause("gets no tasks, since it cannot run them: %s", n.Status.DiskFault.Message)
		s.addNodeCommand(n, "check %s")
	case here && len(s.Problems) > 0:
		s.setCause("is in trouble: %s", s.Problems[0])
		s.More = append(s.More, s.Problems[1:]...)
		s.addNodeCommand(n, "logs %s --tail 50")
	case n.Status.State == "":
		s.setCause("has not been assessed by the leader yet")
	case n.Status.State != v1.NodeReady:
		s.silentNode(n, tasks)
	case health.HasRebootStalled(n):
		s.setCause("is ready, but %s; its tasks can take their update locks again", n.Status.Reboot.Message)
		s.addNodeCommand(n, "logs %s --tail 50")
		s.addNodeCommand(n, "reboot %s   # tries again")
	case n.Status.RebootOrder.Overdue:
		s.setCause("is heard, but %s", health.NotBack)
		s.addNodeCommand(n, "logs %s --tail 50")
	case v1.ActiveMachine(n) != "":
		s.setCause("is ready, but %s", n.Status.Conditions.Find(v1.ConditionDuplicated).Message)
		s.addCommand("warren reset   # on the copy, and then warren join")
	case v1.DiskFaultOf(n).PreventsTasks():
		s.setCause("gets no new tasks, since it cannot write to its disk: %s", n.Status.DiskFault.Message)
		s.addCommand("warrenctl help troubleshooting   # a disk has failed")
		s.addNodeCommand(n, "check %s")
	case s.DamagedVolume(n) != "":
		s.setCause("is ready, but %s", s.DamagedVolume(n))
		s.addNodeCommand(n, "check %s")
	case s.VolumesFault(n) != "":
		s.setCause("is ready, but its volumes cannot be written: %s", s.VolumesFault(n))
		s.addCommand("warrenctl help troubleshooting   # a disk has failed")
		s.addNodeCommand(n, "check %s")
	case n.Status.DiskFull != "":
		s.setCause("is ready, but a disk is full: %s", n.Status.DiskFull)
		s.addCommand("warrenctl help troubleshooting   # a disk is full")
	case shortage.Acute:
		s.setCause("is ready, but %s", health.DescribeShortage(shortage))
		untold = ill
	case len(n.Status.Blocked) > 0 && n.Spec.Drain == "":
		s.setCause("is ready, but %s", n.Status.Blocked[0].Message)
		untold = ill
	case s.UnknownTasks(n) != "":
		s.setCause("is ready, but %s", s.UnknownTasks(n))
		untold = ill
	case health.ManagerTrouble(n) != "" && n.Spec.Drain == "":
		s.setCause("is ready, but %s", health.ManagerTrouble(n))
		untold = ill
	case n.Status.Settings.Message != "" && n.Spec.Drain == "":
		s.setCause("is ready, but %s", n.Status.Settings.Message)
		s.addCommand("warrenctl describe node/%s", n.Metadata.Name)
		untold = ill
	case len(n.Status.Problems) > 0 && n.Spec.Drain == "":
		s.setCause("is ready, but %s", n.Status.Problems[0])
		s.addNodeCommand(n, "check %s")
		untold = ill
	case isShort && n.Spec.Drain == "":
		s.setCause("is ready, but %s", health.DescribeShortage(shortage))
		untold = ill
	case n.Spec.Drain != "" && len(tasks) > 0:
		s.drainingNode(n, tasks)
	case n.Spec.Drain != "":
		s.setCauseUpTo(health.Progressing, "is drained: nothing runs there, and it gets no new tasks")
		s.addCommand("warrenctl node uncordon %s", n.Metadata.Name)
	case n.Spec.Unschedulable:
		s.setCauseUpTo(health.Progressing, "is cordoned: it gets no new tasks, and still has %s", count(len(tasks), "task"))
		s.addCommand("warrenctl node uncordon %s", n.Metadata.Name)
	case health.IsRebootLate(n, s.Now): // addReboot has the details
		s.setCause("is ready, but its reboot is late")
		untold = ill
	case len(ill) > 0:
		s.setCause("is ready, but has %d of %s ready: %s %s", len(tasks)-len(ill), count(len(tasks), "task"), ill[0].Metadata.Name, s.describeTask(ill[0]))
		s.addNextCommand(ill[0])
	default:
		s.setCauseUpTo(health.Healthy, "is ready: %s, and it runs %s", s.readyMessage(n), count(len(tasks), "task"))
	}
	for _, problem := range n.Status.Problems {
		if n.Status.State == v1.NodeReady && !s.tells(problem) {
			s.addDetail("%s", problem)
		}
	}
	s.addReboot(n)
	s.addUpdateLocks(tasks...)
	s.addShortagesOfNode(n)
	s.addBlockages(n)
	s.addOverlaps(n)
	if s.Node == n.Metadata.Name {
		s.More = append(s.More, s.Warnings...)
	}
	for _, t := range untold[:min(len(untold), maxTasks-1)] {
		s.addDetail("%s %s", t.Metadata.Name, s.describeTask(t))
	}
	s.events(false)
}

// silentNode explains a node that sends no heartbeats.
func (s *explainer) silentNode(n *v1.Node, tasks []*v1.Task) {
	s.setCause("is %s: %s", strings.ToLower(string(n.Status.State)), s.readyMessage(n))
	s.paraphrased = n.Status.Conditions.Find(v1.ConditionReady).Message
	if n.Status.State == v1.NodeDown && len(tasks) > 0 {
		var names []string
		for _, t := range tasks[:min(len(tasks), maxTasks)] {
			names = append(names, t.Metadata.Name)
		}
		s.addDetail("not replaced on other nodes: %s%s", strings.Join(names, ", "), others(len(tasks)-len(names)))
	}
	if err := policy.CheckRelease(n); err != nil {
		s.addDetail("%v", err)
		s.addCommand("warrenctl help upgrade")
	}
	if n.Status.Conditions.Find(v1.ConditionReady).Reason == v1.ReasonIsolated {
		s.addCommand("ip link   # on the manager")
	}
	s.addNodeCommand(n, "logs %s --tail 50   # if it still answers, or when it is back")
	s.addCommand("systemctl status warren   # on the node")
}

// addNodeCommand recommends a verb of warrenctl node, with %s for the name.
func (s *explainer) addNodeCommand(n *v1.Node, verb string) {
	s.addCommand("warrenctl node "+verb, n.Metadata.Name)
}

// drainingNode explains why tasks are left on a node that is being drained.
func (s *explainer) drainingNode(n *v1.Node, tasks []*v1.Task) {
	s.setCauseUpTo(health.Progressing, "is being drained, and still has %s", count(len(tasks), "task"))
	held := map[string]bool{} // volumes that keep a task here
	for _, t := range tasks {
		s.addExplanations(t.Key())
		for name := range t.Spec.Volumes() {
			v, ok := s.Object(meta.Key{Kind: v1.VolumeKind.Name, Name: name}).(*v1.Volume)
			if ok && v.Status.Node == n.Metadata.Name && v.Status.Move.To == "" && t.Spec.Job == "" && t.Spec.OnlyNode == "" {
				held[name] = true
			}
		}
	}
	for _, name := range meta.SortedKeys(held)[:min(len(held), maxTasks)] {
		if health.Get[v1.Volume](&s.Input, name).Spec.Standby.Every != 0 {
			s.addCommand("warrenctl why volume/%s   # it switches over when its standby can take it", name)
			continue
		}
		s.addCommand("warrenctl volume move %s --to NODE   # its tasks cannot leave without it", name)
	}
	s.addCommand("warrenctl node drain %s   # shows what each waits for", n.Metadata.Name)
}
