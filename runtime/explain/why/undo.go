package why

import (
	"cmp"
	"fmt"
	"slices"
	"strings"

	"warren.io/warren/apis/meta"
	v1 "warren.io/warren/apis/v1"
	"warren.io/warren/runtime/manifest"
	"warren.io/warren/runtime/policy"
	"warren.io/warren/runtime/policy/health"
)

// addUndo proposes an undo first if the tasks of the latest change fail, and those of an earlier revision have not.
// ill are the tasks that are not ready.
func (s *explainer) addUndo(svc *v1.Service, ill []*v1.Task) {
	r := svc.Status.Rollout
	if r == nil || r.Phase == v1.RolledBack || !s.mayUndo(svc) {
		return
	}
	crashes := func(t *v1.Task) bool { return policy.IsCurrent(svc, t) && health.HasExited(t) && !s.IsLost(t) }
	isRecent := r.Probation || r.Phase != v1.RolloutComplete
	blamesChange := r.Failed || isRecent && slices.ContainsFunc(ill, crashes)
	isOwnFault := s.assessment.Cause == svc.Key() || s.assessment.Cause.Kind == v1.TaskKind.Name
	if !blamesChange || !isOwnFault || s.assessment.Health < health.Degraded {
		return
	}
	var revisions []*v1.Revision
	s.Snapshot.Where(v1.RevisionKind.Name, v1.ByService, svc.Metadata.Name, func(o meta.Object) {
		if o.Meta().Owner.UID == svc.Metadata.UID {
			revisions = append(revisions, o.(*v1.Revision))
		}
	})
	slices.SortFunc(revisions, func(a, b *v1.Revision) int { return cmp.Compare(b.Spec.Number, a.Spec.Number) })
	back, err := manifest.UndoTarget(svc, revisions, 0)
	if err != nil {
		return
	}
	command := fmt.Sprintf("%s%s   # returns to revision %d", UndoHint, svc.Metadata.Name, back.Spec.Number)
	if changed := changedSources(back, revisions[0]); len(changed) > 0 {
		command += ", before the change of " + strings.Join(changed, " and ")
	}
	s.Try = slices.Insert(s.Try, s.remedies, command)
	s.remedies++
}

// mayUndo is false where the old version must not meet the new data, or a source would apply the change again.
func (s *explainer) mayUndo(svc *v1.Service) bool {
	set := health.Get[v1.Set](&s.Input, svc.Metadata.Labels[v1.SetLabel])
	hasSource := set != nil && (health.HasSource(set) || set.Metadata.Name == v1.KioskSet)
	isSettled := svc.Metadata.Deleted.IsZero() && svc.Status.ObservedGeneration == svc.Metadata.Generation
	migratesData := svc.Spec.EffectiveUpdate().ForwardOnly || v1.HasToComplete(svc)
	return isSettled && !hasSource && !migratesData
}

// changedSources names the Secrets and Configs of which two revisions have different versions.
func changedSources(from, to *v1.Revision) (names []string) {
	for _, is := range to.Spec.Sources {
		if slices.ContainsFunc(from.Spec.Sources, func(was v1.Source) bool { return was.Key() == is.Key() && was.Version != is.Version }) {
			names = append(names, name(is.Key()))
		}
	}
	return names
}
