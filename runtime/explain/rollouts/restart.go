package rollouts

import (
	"fmt"
	"slices"
	"strconv"
	"strings"
	"time"

	"warren.io/warren/apis/meta"
	v1 "warren.io/warren/apis/v1"
	"warren.io/warren/runtime/manifest"
	"warren.io/warren/runtime/policy/fence"
	"warren.io/warren/runtime/store"
)

// RestartSpec gives a service a new template hash, which starts what its spec says, also after a rollback.
func RestartSpec(svc *v1.Service, now time.Time) {
	svc.Metadata.Annotate(v1.AnnotationRestartedAt, now.UTC().Format(time.RFC3339Nano))
}

// Restart changes a service so that what it runs is restarted. The note says so if that is not what its spec says.
func Restart(svc *v1.Service, now time.Time) (note string) {
	r := manifest.RollbackOf(svc)
	if r == nil {
		RestartSpec(svc, now)
		return ""
	}
	svc.Metadata.Annotate(v1.AnnotationRestartedTasks, fmt.Sprintf("%s %d", r.Name(), svc.Status.Count))
	return fmt.Sprintf("%s was rolled back, and stays on revision %d with the same image", refName(svc.Key()), r.To)
}

// only returns the objects of one kind.
func only[T meta.Object](objects []meta.Object) (all []T) {
	for _, o := range objects {
		if x, ok := o.(T); ok {
			all = append(all, x)
		}
	}
	return all
}

// ExpectRestart tells the judge how a service was restarted. That changes no generation, so only the template or the
// tasks show that the status is about it.
func (j *Judge) ExpectRestart(from, to *v1.Service) {
	j.expect.wrote(from, to)
	if fence.SameTemplate(from, to) {
		j.restarted = append(j.restarted, to.Key())
	} else if !meta.SpecChanged(from, to) {
		j.oldTemplates[to.Key()] = v1.WantedTemplate(from)
	}
}

// ExpectRunRequest tells the judge that its caller has asked a service to stop or start in place.
func (j *Judge) ExpectRunRequest(key meta.Key) { j.inPlace = append(j.inPlace, key) }

// asStartedInPlace returns the service to judge. A rollback is no failure for a caller who only starts what has run.
func (j *Judge) asStartedInPlace(s *v1.Service) *v1.Service {
	if r := s.Status.Rollout; r == nil || r.Phase != v1.RolledBack || !slices.Contains(j.inPlace, s.Key()) {
		return s
	}
	s = meta.CloneOf(s)
	s.Status.Rollout, s.Status.Updated = nil, s.Status.Desired
	return s
}

// asRestarted returns the service to judge. If the caller has restarted the revision that runs after a rollback, that
// rollback is no failure, and only the new tasks count.
func (j *Judge) asRestarted(s *v1.Service) *v1.Service {
	upTo := v1.RestartedUpTo(s)
	if upTo == 0 || !slices.Contains(j.restarted, s.Key()) {
		return s
	}
	s = meta.CloneOf(s)
	s.Status.Rollout, s.Status.Updated = nil, 0
	for _, t := range j.TasksOf(s.Metadata.Name) {
		name := t.Metadata.Name
		count, _ := strconv.ParseInt(name[strings.LastIndexByte(name, '-')+1:], 10, 64)
		if count <= upTo {
			j.snapshot = j.snapshot.With(store.Batch{Changes: []store.Change{{Key: t.Key()}}})
		} else if t.Status.Ready || t.Status.Phase == v1.TaskComplete {
			s.Status.Updated++
		}
	}
	if j.best.Improved(s) {
		j.OnProgress()
	}
	return s
}

// missesRestart reports whether the status of a service is from before a restart of which the judge was not told, such as
// one by the previous step of a pipeline. The hash alone cannot show that if it includes Secrets or Configs.
func (j *Judge) missesRestart(s *v1.Service) bool {
	if _, hasNewTemplate := j.oldTemplates[s.Key()]; hasNewTemplate || slices.Contains(j.restarted, s.Key()) {
		return false
	}
	wanted, restartedAt := v1.WantedTemplate(s), s.Metadata.Annotations[v1.AnnotationRestartedAt]
	return wanted != v1.TemplateHash(s) && slices.ContainsFunc(j.TasksOf(s.Metadata.Name), func(t *v1.Task) bool {
		return t.Spec.TemplateHash == wanted && t.Metadata.Annotations[v1.AnnotationRestartedAt] != restartedAt
	})
}
