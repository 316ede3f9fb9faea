package why

import (
	"cmp"
	"fmt"
	"slices"
	"strings"

	"warren.io/warren/apis/meta"
	v1 "warren.io/warren/apis/v1"
	"warren.io/warren/runtime/policy"
	"warren.io/warren/runtime/policy/health"
)

func (s *explainer) service(svc *v1.Service) {
	st := &svc.Status
	tasks := s.Tasks(v1.ByService, svc.Metadata.Name)
	ill, blocked := s.notServing(svc, tasks), s.BlockagesOf(svc, tasks)
	switch waits := updateBlocker(svc, tasks, ill); {
	case !svc.Metadata.Deleted.IsZero():
		s.setCause("has been pending deletion for %s", v1.Age(svc.Metadata.Deleted, s.Now))
	case st.ObservedGeneration < svc.Metadata.Generation:
		s.setCauseUpTo(health.Progressing, "was changed and the reconciler has not processed it yet: is there a leader? (warrenctl get nodes)")
	case v1.IsStopped(svc):
		s.setCause("runs no task: %s", s.WhyNoTasks(svc))
		return
	case st.Desired == 0:
		s.setCause("has no tasks: %s", s.WhyNoTasks(svc))
	case st.Rollout != nil && st.Rollout.Phase == v1.RolledBack:
		s.takenBack(svc)
	case v1.AwaitedUpdates(svc) != "":
		s.setCauseUpTo(health.Degraded, "has not been updated yet: it %s", v1.AwaitedUpdates(svc))
	case health.FirstDeferring(tasks) != nil && s.assessment.Health <= health.Progressing:
		s.setCause("%s", health.DescribeLockWait(s.AwaitedLocker(health.FirstDeferring(tasks))))
	case st.Conditions.Find(v1.ConditionUpdated).Reason == v1.ReasonWindow && s.assessment.Health <= health.Progressing:
		s.setCause("is not up to date: the update %s", st.Conditions.Find(v1.ConditionUpdated).Message)
	case waits != nil:
		state := "is not up to date"
		if !health.Serves(s.Input, svc) && !policy.IsOneShot(svc) {
			state = "is down"
		}
		s.setCause("%s: the update is waiting for %s, which %s", state, waits.Metadata.Name, s.describeTask(waits))
		s.addNextCommand(waits)
	case slices.ContainsFunc(ill, s.IsOverdue):
		t := ill[slices.IndexFunc(ill, s.IsOverdue)]
		awaited := "boot"
		if s.ReadyReason(t) == v1.ReasonIsolated {
			awaited = "be heard again"
		}
		s.setCause("is waiting for nodes to %s: %s %s", awaited, t.Metadata.Name, s.describeTask(t))
		s.addCommand("warrenctl get nodes")
	case len(ill) > 0:
		s.setCause("has %d of %s ready: %s %s%s", st.Ready, count(st.Desired, "task"), ill[0].Metadata.Name, s.describeTask(ill[0]), others(len(ill)-1))
		s.addNextCommand(ill[0])
	case len(tasks) < st.Desired && st.Conditions.Find(v1.ConditionUpdated).Reason == v1.ReasonSourceMissing:
		s.setCause("has %d of %s ready, and the others cannot be created: %s", st.Ready, count(st.Desired, "task"), st.Conditions.Find(v1.ConditionUpdated).Message)
	case st.Conditions.Find(v1.ConditionUpdated).Reason == v1.ReasonSourceMissing:
		s.setCause("cannot update or replace its tasks: %s", st.Conditions.Find(v1.ConditionUpdated).Message)
	case len(tasks) < st.Desired:
		s.setCause("has %d of %s ready, and the others have not been created yet", st.Ready, count(st.Desired, "task"))
	case st.Rollout != nil && st.Rollout.Phase == v1.RolloutPaused:
		s.setCauseUpTo(health.Degraded, "has updated %d of %s, and the update is paused: %s", st.Updated, count(st.Desired, "task"), st.Rollout.Message)
	case health.OnStandby(svc):
		s.setCauseUpTo(health.Progressing, "has switched new connections to revision %d; the older tasks stay on standby for %s after the switch",
			st.Rollout.Revision, *svc.Spec.EffectiveUpdate().Standby)
	case st.Updated < st.Desired:
		s.setCauseUpTo(health.Progressing, "is being updated: the new template is in use by %d of %s", st.Updated, count(st.Desired, "task"))
	case v1.HasToComplete(svc):
		s.setCauseUpTo(health.Progressing, "is still running, and other services are waiting for it to complete: %s", st.Conditions.Find(v1.ConditionAvailable).Message)
	default:
		s.describeHealthy(tasks, blocked)
	}
	s.addUndo(svc, ill)
	s.addMigration(svc, tasks)
	s.addUpdateLocks(tasks...)
	if t := s.crashing(svc, tasks, ill); t != nil {
		s.addLastLines(v1.ContainerName(t.Metadata.Name, health.OtherContainer(t)))
	}
	s.addUnfitNode()
	s.addServiceBlockages(blocked)
	s.addFirewalled(svc)
	s.addShortagesOfTasks(tasks...)
	s.addServiceDetails(svc, tasks, ill)
}

// addLastLines quotes the end of a container's log under its name.
func (s *explainer) addLastLines(container string) {
	const quoted = 5
	for _, line := range FoldLast(s.logOf(container), quoted) {
		s.addDetail("%s wrote: %s", container, line)
	}
}

// crashing returns the task whose log may explain the trouble of a service, or nil.
func (s *explainer) crashing(svc *v1.Service, tasks, ill []*v1.Task) *v1.Task {
	if r := svc.Status.Rollout; r != nil && r.Failed && r.Phase != v1.RolledBack {
		return nil // the node that answers adds the log of a failed revision
	}
	for _, t := range ill {
		hasEnded := health.HasExited(t) || health.OtherContainer(t) != ""
		if hasEnded && !s.IsLost(t) {
			return t
		}
	}
	if t, restarts := s.MostRestarted(tasks); restarts >= health.ManyRestarts && !s.IsLost(t) {
		return t
	}
	return nil
}

// addServiceDetails adds what the cause does not say. ill are the tasks that are not ready.
func (s *explainer) addServiceDetails(svc *v1.Service, tasks, ill []*v1.Task) {
	if restored := svc.Metadata.Annotations[v1.AnnotationRestoredSources]; restored != "" && s.hasEarlierSources(svc) {
		s.addDetail("an undo restored earlier versions of Secrets or Configs, which it keeps until it is applied again: %s", restored)
	}
	if r := svc.Status.Rollout; r != nil && r.Probation && r.Phase == v1.RolloutComplete {
		s.addDetail("revision %d is on probation for %s: it fails if its tasks crash repeatedly", r.Revision, *svc.Spec.EffectiveUpdate().Monitor)
	}
	s.addNewContent(svc)
	if a := s.AssessSuspendedJudgement(svc); a.Health != health.Healthy && !s.tells(a.Message) {
		s.addDetail("%s", a.Message)
	}
	if retry := DescribeRetry(svc); retry != "" {
		s.addDetail("%s", retry)
	}
	if paths := v1.UnmountedPaths(tasks...); len(paths) > 0 {
		s.addDetail("nothing is mounted at %s, which its image declares as a volume; data written there is lost at each restart",
			strings.Join(paths, " and "))
	}
	s.addExplanations(s.key)
	s.addTaskStates(ill)
	s.addOverlapHint(svc, tasks)
	s.addPrivilegeHint(tasks...)
	s.addLostShim(tasks)
	s.addSourceChanges(svc)
	s.events(s.changes())
}

// passing matches what differs between tasks that fail for the same reason.
var passing = meta.Pattern(` \(\d+ failures in a row\)|\b\d+[smhd]\b`)

// addTaskStates has one line for the tasks in each state, and repeats none that the cause describes.
func (s *explainer) addTaskStates(tasks []*v1.Task) {
	stateOf := func(text string) string { return passing().ReplaceAllString(FoldKey(text), "") }
	var first []*v1.Task
	names := map[string][]string{}
	for _, t := range tasks {
		state := stateOf(s.describeTask(t))
		if names[state] == nil {
			first = append(first, t)
		}
		names[state] = append(names[state], t.Metadata.Name)
	}
	for _, t := range first[:min(len(first), maxTasks)] {
		text := s.describeTask(t)
		alike := names[stateOf(text)]
		described := slices.IndexFunc(alike, func(task string) bool { return health.Mentions(s.Cause, taskKey(task)) })
		if described < 0 || !strings.Contains(stateOf(s.Cause), stateOf(text)) {
			s.addDetail("%s %s", t.Metadata.Name, text)
			described = 0
		}
		like := alike[described]
		alike = slices.Delete(alike, described, described+1)
		if len(alike) > 0 {
			listed := alike[:min(len(alike), maxTasks)]
			s.addDetail("in the same state as %s: %s%s", like, strings.Join(listed, ", "), others(len(alike)-len(listed)))
		}
	}
}

// DescribeRetry says when or why Warren tries a revision again that it has rolled back, or returns "".
func DescribeRetry(svc *v1.Service) string {
	switch r := svc.Status.Rollout; {
	case r == nil || r.Retry == nil:
		return ""
	case r.Phase == v1.RolledBack && r.Retry.RoomNeeded > 0:
		// The retry follows status.diskFree, which may be a tenth or 64 MiB below the truth.
		enough := max(r.Retry.RoomNeeded/9*10, r.Retry.RoomNeeded+64<<20)
		return fmt.Sprintf("revision %d is tried again by the time node %s has %d MiB of free disk space", r.Revision, r.Retry.Node, enough>>20+1)
	case r.Phase == v1.RolledBack && len(r.Retry.Images) > 0:
		return fmt.Sprintf("revision %d is tried again once %s can be pulled", r.Revision, strings.Join(r.Retry.Images, " and "))
	default:
		return r.Retry.Message
	}
}

// takenBack explains which change failed and why, and who made it.
func (s *explainer) takenBack(svc *v1.Service) {
	r := svc.Status.Rollout
	s.setCauseUpTo(health.Degraded, "was rolled back to revision %d because revision %d failed: %s", r.To, r.Revision, r.Message)
	if o, ok := s.Snapshot.Get(meta.Key{Kind: v1.RevisionKind.Name, Name: v1.RevisionName(svc.Metadata.Name, r.Template)}); ok {
		if cause := o.(*v1.Revision).Spec.Cause; cause != "" {
			s.addDetail("revision %d was created by this change: %s", r.Revision, cause)
		}
	}
	s.Snapshot.Where(v1.RevisionKind.Name, v1.ByService, svc.Metadata.Name, func(o meta.Object) {
		back := o.(*v1.Revision)
		if back.Spec.Number != r.To || back.Metadata.Owner.UID != svc.Metadata.UID {
			return
		}
		if changed := back.Spec.ChangedSince(s.Object); len(changed) == 0 {
			return
		} else if s.hasEarlierSources(svc) {
			s.addDetail("its tasks have %s as in revision %d, not the current content", strings.Join(changed, ", "), r.To)
		} else {
			s.addDetail("revision %d had other versions of %s, which were not kept; its tasks have the current content", r.To, strings.Join(changed, ", "))
		}
	})
}

// hasEarlierSources reports whether tasks of a service have an earlier version of a Secret or Config.
func (s *explainer) hasEarlierSources(svc *v1.Service) bool {
	return slices.ContainsFunc(s.Tasks(v1.ByService, svc.Metadata.Name), func(t *v1.Task) bool {
		return slices.ContainsFunc(t.Spec.Sources, func(x v1.Source) bool {
			now := s.Object(x.Key())
			return now != nil && x.Version > 0 && x.Version != v1.ContentVersion(now)
		})
	})
}

// maxTasks is the number of tasks that are explained one by one.
const maxTasks = 5

func others(n int) string {
	switch n {
	case 0:
		return ""
	case 1:
		return "; and 1 other"
	}
	return "; and " + count(n, "other")
}

// describeHealthy describes a service whose tasks are all ready, which may be so only between two crashes.
func (s *explainer) describeHealthy(tasks []*v1.Task, blocked []health.NodeBlockage) {
	ended := 0
	var troubled []*v1.Task
	var named *v1.Task // in the cause
	for _, t := range tasks {
		if t.Status.Phase == v1.TaskComplete {
			ended++
		} else if s.warning(t) != "" {
			troubled = append(troubled, t)
		}
	}
	switch t, restarts := s.MostRestarted(tasks); {
	case restarts >= health.ManyRestarts:
		s.setCause("keeps restarting: %s %s", t.Metadata.Name, s.describeTask(t))
		s.addNextCommand(t)
		named = t
	case len(blocked) > 0 && blocked[0].Severity() > 0:
		s.setCauseUpTo(health.Degraded, "is running, but on node %s %s", blocked[0].Node, blocked[0].Message)
	case s.assessment.Reason == health.ReasonPortInUse, s.assessment.Reason == health.ReasonFirewalled, s.assessment.Reason == v1.IngressNotListening:
		s.setCause("is running, but %s", s.assessment.Message)
	case len(troubled) > 0 && s.assessment.Health == health.Healthy:
		named = troubled[0]
		s.setCause("is healthy, with a warning: %s %s%s", named.Metadata.Name, s.describeTask(named), others(len(troubled)-1))
	case len(troubled) > 0 && s.assessment.Health >= health.Degraded:
		named = troubled[0]
		s.setCauseUpTo(health.Degraded, "is running, but has problems: %s %s%s", named.Metadata.Name, s.describeTask(named), others(len(troubled)-1))
	case ended == 0:
		s.setCauseUpTo(health.Healthy, "is healthy: %s running", allTasks(len(tasks), "is", "are"))
	case slices.ContainsFunc(tasks, wasNotRun):
		s.setCause("has completed with this template before, and a rollback does not run it again")
	case ended == len(tasks):
		s.setCauseUpTo(health.Healthy, "has completed: %s finished successfully", allTasks(ended, "has", "have"))
	default:
		s.setCauseUpTo(health.Healthy, "is healthy: it has %s, %d running and %d finished successfully", count(len(tasks), "task"), len(tasks)-ended, ended)
	}
	for _, t := range tasks {
		if t != named && (t.Status.Restarts > 0 || slices.Contains(troubled, t)) && len(s.More) < maxTasks {
			s.addDetail("%s %s", t.Metadata.Name, s.describeTask(t))
		}
	}
}

// changes adds the last change by a user, and reports whether one is known.
func (s *explainer) changes() bool {
	for _, d := range s.Decisions {
		for _, deed := range d.Effects {
			if deed.Key == s.key && d.Seen == 0 {
				s.addDetail("%s: %s (store revision %d)", s.ago(d.At), describeUserChange(d, deed), d.Revision)
				return true
			}
		}
	}
	return false
}

// updateBlocker returns the task that an update waits for, or nil.
func updateBlocker(svc *v1.Service, tasks, ill []*v1.Task) *v1.Task {
	current := func(t *v1.Task) bool { return policy.IsCurrent(svc, t) }
	outdated := func(t *v1.Task) bool { return !current(t) }
	r := svc.Status.Rollout
	updating := r != nil && (r.Failed || slices.ContainsFunc(tasks, outdated))
	if i := slices.IndexFunc(ill, current); updating && i >= 0 {
		return ill[i]
	}
	return nil
}

// notServing returns the tasks of a service that are not ready and should be, first the one that its assessment blames.
func (s *explainer) notServing(svc *v1.Service, tasks []*v1.Task) []*v1.Task {
	ill := slices.DeleteFunc(s.notReady(tasks), func(t *v1.Task) bool { return s.Serves(svc, t) })
	if i := slices.IndexFunc(ill, func(t *v1.Task) bool { return t.Key() == s.assessment.Cause }); i > 0 {
		ill[0], ill[i] = ill[i], ill[0]
	}
	return ill
}

// notReady returns the tasks that should run and do not, those with the most information first.
func (s *explainer) notReady(tasks []*v1.Task) []*v1.Task {
	var out []*v1.Task
	for _, t := range tasks {
		if (!t.Status.Ready || s.IsLost(t) || s.IsOverdue(t)) && t.Status.Phase != v1.TaskComplete {
			out = append(out, t)
		}
	}
	slices.SortStableFunc(out, func(a, b *v1.Task) int { return cmp.Compare(weight(b), weight(a)) })
	return out
}

// weight is how much information a task has about a problem.
func weight(t *v1.Task) int {
	switch st := &t.Status; {
	case st.Phase == v1.TaskRejected || st.Phase == v1.TaskFailed:
		return 3
	case st.Reason != "" || st.Failures > 0 || len(st.Pending) > 0:
		return 2
	case st.Message != "":
		return 1
	}
	return 0
}
