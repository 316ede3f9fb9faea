package why

import (
	"slices"
	"strings"

	"warren.io/warren/apis/meta"
	v1 "warren.io/warren/apis/v1"
	"warren.io/warren/runtime/policy"
	"warren.io/warren/runtime/policy/health"
)

// addShortagesOfNode adds the shortages that the cause does not tell, and the ways out.
func (s *explainer) addShortagesOfNode(n *v1.Node) {
	for _, x := range v1.ShortagesOf(n) {
		if !s.tells(x.Message) {
			s.addDetail("it %s", health.DescribeShortage(x))
		}
		s.addWaysOut(n, x)
	}
}

// addShortagesOfTasks adds the shortages that some tasks cause or suffer from, and the ways out.
func (s *explainer) addShortagesOfTasks(tasks ...*v1.Task) {
	told := 0
	for _, t := range tasks {
		n, isIll := s.NodeOf(t), !t.Status.Ready && t.Status.Phase != v1.TaskComplete && !policy.LacksRoom(t)
		for _, x := range v1.ShortagesOf(n) {
			if x.Task != t.Metadata.Name && !(x.Acute && isIll) || told == maxTasks {
				continue
			}
			if line := "node " + n.Metadata.Name + " " + health.DescribeShortage(x); !slices.Contains(s.More, line) {
				s.addDetail("%s", line)
				s.addWaysOut(n, x)
				told++
			}
		}
		if s.WasEvictedLately(t) || policy.IsPreempted(t) {
			if !s.HasOptedOut(t) {
				s.addCommandOnce(optOut(t))
			}
			s.addCommandOnce(helpShortages)
		}
	}
}

// optOut returns the command after which nodes do not stop the tasks of a service or job in a shortage.
func optOut(t *v1.Task) string {
	owner := health.WorkloadKey(t.Spec.Service)
	return "warrenctl patch " + strings.ToLower(owner.Kind) + "/" + owner.Name + ` -p '{"spec": {"eviction": "Never"}}'` +
		"   # opts out; for all tasks: warrenctl cluster set eviction=off"
}

const helpShortages = "warrenctl help shortages   # set a limit or a priority, or free space"

// addWaysOut adds the commands that end a shortage, or keep it from returning.
func (s *explainer) addWaysOut(n *v1.Node, x v1.Shortage) {
	switch offender := health.OffenderOf(x); {
	case health.IsStorage(x):
		s.addCommandOnce("warrenctl get volumes   # shows what takes the space")
	case x.Resource == v1.SharedConnections:
		s.addCommandOnce("sysctl -w net.netfilter.nf_conntrack_max=NUMBER   # raises the limit, on " + n.Metadata.Name)
	case offender == meta.Key{}:
		s.addCommandOnce("warrenctl top nodes   # no task is to blame, so look at other programs on " + n.Metadata.Name)
	case x.Resource != v1.SharedFiles:
		s.addCommandOnce("warrenctl explain service.spec.resources.limits   # a limit for " + name(offender) + " protects the others")
	}
	s.addCommandOnce(helpShortages)
}

func (s *explainer) addCommandOnce(command string) {
	if !slices.Contains(s.Try, command) {
		s.Try = append(s.Try, command)
	}
}
