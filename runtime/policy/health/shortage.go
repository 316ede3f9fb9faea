package health

import (
	"cmp"
	"slices"
	"strings"
	"time"

	"warren.io/warren/apis/meta"
	v1 "warren.io/warren/apis/v1"
	"warren.io/warren/runtime/policy"
)

// IsStorage reports whether a shortage is of disk space or inodes.
func IsStorage(s v1.Shortage) bool {
	return s.Resource == v1.SharedDisk || s.Resource == v1.SharedInodes
}

// IsNotStorage is the opposite of IsStorage, as a test for WorstShortage.
func IsNotStorage(s v1.Shortage) bool { return !IsStorage(s) }

// WorstShortage returns the shortage of a node that matters most among those that pass a test.
func WorstShortage(n *v1.Node, is func(v1.Shortage) bool) (worst v1.Shortage, found bool) {
	for _, s := range v1.ShortagesOf(n) {
		if is(s) && (!found || urgency(s) > urgency(worst)) {
			worst, found = s, true
		}
	}
	return worst, found
}

func urgency(s v1.Shortage) int {
	switch {
	case !s.Acute:
		return 0
	case s.Offender == "":
		return 1
	}
	return 2
}

// OffenderOf returns the service or job that has caused a shortage, or the zero key.
func OffenderOf(s v1.Shortage) meta.Key {
	if s.Offender == "" {
		return meta.Key{}
	}
	return WorkloadKey(s.Offender)
}

// WorkloadKey returns the service or job that spec.service of a task names.
func WorkloadKey(service string) meta.Key {
	if job, ok := v1.JobOfService(service); ok {
		return meta.Key{Kind: v1.JobKind.Name, Name: job}
	}
	return serviceKey(service)
}

var scarceGoods = map[v1.SharedResource]string{v1.SharedDisk: "disk space", v1.SharedFiles: "open files"}

// summarizeShortage says what a node lacks and why, as a clause that follows its name.
func summarizeShortage(s v1.Shortage) string {
	text := "is running out of "
	if s.Acute {
		text = "is short of "
	}
	text += cmp.Or(scarceGoods[s.Resource], string(s.Resource))
	if s.Acute && s.Offender != "" {
		text += " because of " + name(OffenderOf(s))
	}
	return text
}

// DescribeShortage is a clause that follows the name of a node. It names the offender and the victims.
func DescribeShortage(s v1.Shortage) string {
	text := summarizeShortage(s) + ": " + s.Message
	isUnnamed := func(victim string) bool { return !Mentions(s.Message, serviceKey(victim)) }
	if slices.ContainsFunc(s.Victims, isUnnamed) {
		text += "; it shares the node with " + strings.Join(s.Victims, ", ")
	}
	return text
}

func assessShortage(s v1.Shortage) Assessment {
	if !s.Acute {
		return assessed(Degraded, v1.ReasonDiskLow, "it %s", DescribeShortage(s))
	}
	return assessed(Degraded, v1.ReasonShortage, "it %s", DescribeShortage(s)).because(OffenderOf(s))
}

// assessDisks is the aspect of a node in the topic Disk.
func assessDisks(n *v1.Node) (a Assessment) {
	st := &n.Status
	s, isShort := WorstShortage(n, IsStorage)
	switch {
	case hasBrokenDisk(n):
		a = assessed(Failing, v1.ConditionDiskFault, "it cannot write to its disk: %s", st.DiskFault.Message)
		a.Since = st.Conditions.Find(v1.ConditionDiskFault).TransitionTime
	case st.DiskFull != "":
		a = assessed(Degraded, v1.ConditionDiskFull, "a disk is full: %s", st.DiskFull)
	case isShort:
		return assessShortage(s)
	}
	if s.Acute && s.Offender != "" {
		a.Message, a.Cause = a.Message+"; it "+DescribeShortage(s), OffenderOf(s)
	}
	return a
}

// foreignShortage returns an acute shortage that another task has caused, or none.
func foreignShortage(n *v1.Node, t *v1.Task) (v1.Shortage, bool) {
	return WorstShortage(n, func(s v1.Shortage) bool { return s.Acute && s.Task != t.Metadata.Name })
}

// WasEvictedLately reports whether a task that runs again is likely to be stopped again.
func (v *Input) WasEvictedLately(t *v1.Task) bool {
	st := &t.Status
	if st.ExitReason == v1.ReasonEvicted && v.HasOptedOut(t) {
		return false
	}
	return st.ExitReason == v1.ReasonEvicted && v.within(st.StartedAt, restartPeriod) || policy.IsEvicted(v.NodeOf(t), t)
}

// HasOptedOut reports whether a task is never evicted.
func (v *Input) HasOptedOut(t *v1.Task) bool {
	if svc := Get[v1.Service](v, t.Spec.Service); svc != nil {
		return svc.Spec.Eviction == v1.EvictionNever
	}
	return t.Spec.Eviction == v1.EvictionNever
}

// ShortageOutside says what the node of a task lacks, if that is acute and the change under judgement has not caused it.
// That change has the current tasks of the task's own service, and of those that pass isChanged, which may be nil.
func ShortageOutside(v Input, t *v1.Task, isChanged func(service string) bool) (problem string, found bool) {
	isOutside := func(s v1.Shortage) bool {
		offender := Get[v1.Task](&v, s.Task)
		if offender == nil || s.Offender != t.Spec.Service && (isChanged == nil || !isChanged(s.Offender)) {
			return s.Acute
		}
		svc := Get[v1.Service](&v, s.Offender)
		return s.Acute && svc != nil && !policy.IsCurrent(svc, offender) // the change may be the cure
	}
	s, found := WorstShortage(v.NodeOf(t), isOutside)
	if !found || policy.LacksRoom(t) {
		return "", false
	}
	return "node " + t.Spec.Node + " " + summarizeShortage(s), true
}

// AssessSuspendedJudgement says that a shortage keeps an update from failing, and so may hide a bad revision.
func (v *Input) AssessSuspendedJudgement(svc *v1.Service) Assessment {
	r := svc.Status.Rollout
	if r == nil || r.Failed || r.Phase != v1.RolloutProgressing && !(r.Phase == v1.RolloutComplete && r.Probation) {
		return Assessment{}
	}
	set := Get[v1.Set](v, svc.Metadata.Labels[v1.SetLabel])
	isChanged := func(service string) bool { // together with it, so that the set judges both
		return set != nil && set.Status.Changed[svc.Metadata.Name] != "" && set.Status.Changed[service] != ""
	}
	for _, t := range v.Tasks(v1.ByService, svc.Metadata.Name) {
		if t.Status.Ready || t.Status.Phase == v1.TaskComplete || !policy.IsCurrent(svc, t) || policy.IsEvicted(v.NodeOf(t), t) {
			continue
		}
		problem, found := ShortageOutside(*v, t, isChanged)
		if !found && !policy.IsPreempted(t) {
			continue
		}
		problem = cmp.Or(problem, t.Metadata.Name+" is down for a shortage that it has not caused")
		a := assessed(Progressing, reasonUnjudged, "revision %d is not judged or rolled back while %s", r.Revision, problem)
		began := svc.Status.Conditions.Find(v1.ConditionUpdated).TransitionTime
		if !began.IsZero() && !v.within(began, time.Duration(*svc.Spec.EffectiveUpdate().ProgressDeadline)) {
			a.Health = Degraded
		}
		return a.because(meta.Key{Kind: v1.NodeKind.Name, Name: t.Spec.Node})
	}
	return Assessment{}
}

const reasonUnjudged = "Unjudged"

// LastEvent returns the message of the last event with a reason about the process of a task that has ended last, or "".
func (v *Input) LastEvent(t *v1.Task, reason string) string {
	for _, e := range v.EventsAbout(t.Key()) {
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
	if message := v.LastEvent(t, t.Status.ExitReason); message != "" {
		return AsClause(message)
	}
	if t.Status.ExitReason == v1.ReasonEvicted {
		return "it was stopped because it took what its neighbours need"
	}
	return "it was stopped or killed in a shortage that it had not caused"
}
