package why

import (
	"slices"
	"strings"

	"warren.io/warren/apis/meta"
	v1 "warren.io/warren/apis/v1"
	"warren.io/warren/runtime/internal/policy"
)

// addShortagesOfNode adds the shortages that the cause does not tell, and the ways out.
func (s *explainer) addShortagesOfNode(n *v1.Node) {
	for _, x := range v1.ShortagesOf(n) {
		if !strings.Contains(s.Cause, x.Message) {
			s.addDetail("it %s", DescribeShortage(x))
		}
		s.addWaysOut(n, x)
	}
}

// addShortagesOfTasks adds the shortages that some tasks cause or suffer from, and the ways out.
func (s *explainer) addShortagesOfTasks(tasks ...*v1.Task) {
	told := 0
	for _, t := range tasks {
		n, isIll := s.nodeOf(t), !t.Status.Ready && t.Status.Phase != v1.TaskComplete && !policy.LacksRoom(t)
		for _, x := range v1.ShortagesOf(n) {
			if x.Task != t.Metadata.Name && !(x.Acute && isIll) || told == maxTasks {
				continue
			}
			if line := "node " + n.Metadata.Name + " " + DescribeShortage(x); !slices.Contains(s.More, line) {
				s.addDetail("%s", line)
				s.addWaysOut(n, x)
				told++
			}
		}
		if s.wasEvictedLately(t) || policy.IsPreempted(t) {
			if !s.hasOptedOut(t) {
				s.addCommandOnce(optOut(t))
			}
			s.addCommandOnce(helpShortages)
		}
	}
}

// optOut returns the command after which nodes do not stop the tasks of a service or job in a shortage.
func optOut(t *v1.Task) string {
	owner := workloadKey(t.Spec.Service)
	return "warrenctl patch " + strings.ToLower(owner.Kind) + "/" + owner.Name + ` -p '{"spec": {"eviction": "Never"}}'` +
		"   # opts out; for all tasks: warrenctl cluster set eviction=off"
}

const helpShortages = "warrenctl help shortages   # set a limit or a priority, or free space"

// addWaysOut adds the commands that end a shortage, or keep it from returning.
func (s *explainer) addWaysOut(n *v1.Node, x v1.Shortage) {
	switch offender := offenderOf(x); {
	case isStorage(x):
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

// lastEvent returns the message of the last event with a reason about the process of a task that has ended last, or "".
func (v *Input) lastEvent(t *v1.Task, reason string) string {
	for _, e := range v.eventsAbout(t.Key()) {
		if e.Spec.Reason == reason && e.Status.Last.Sub(t.Status.FinishedAt).Abs() < settleTime {
			return e.Status.Message
		}
	}
	return ""
}

// killWords is what follows from the spec. With a limit, the machine may have run out first.
func killWords(t *v1.Task) string {
	if limit := t.Spec.Resources.Limits.Memory; limit > 0 {
		return "killed for lack of memory, of which it may use " + v1.Size(limit)
	}
	return "killed because the machine ran out of memory"
}

// describeEviction says why the last process of a task was ended in a shortage.
func (v *Input) describeEviction(t *v1.Task) string {
	if message := v.lastEvent(t, t.Status.ExitReason); message != "" {
		return asClause(message)
	}
	if t.Status.ExitReason == v1.ReasonEvicted {
		return "it was stopped because it took what its neighbours need"
	}
	return "it was stopped or killed in a shortage that it had not caused"
}
