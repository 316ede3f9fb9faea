package sets

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"

	"warren.io/warren/apis/meta"
	v1 "warren.io/warren/apis/v1"
	"warren.io/warren/controllers/addons/gitops/sets"
	"warren.io/warren/runtime/manifest"
	"warren.io/warren/runtime/store"
)

// addJobs adds the jobs of a plan that are not complete to changed.
func addJobs(changed map[string]string, j sets.Job, plan manifest.Plan) {
	const judged = "run" // in place of the hash of a template
	for _, step := range plan.Steps {
		if job, ok := step.To.(*v1.Job); ok && !j.Back && v1.JobResult(job).Type != v1.ConditionComplete && job.Metadata.Labels[v1.SetLabel] != "" {
			changed[sets.JobPrefix+step.Key.Name] = judged
		}
	}
}

// retryJobs has the failed jobs of a plan run again, once for each revision that a source submits. It changes the steps
// in place, so that the request is part of the commit by which the revision is judged.
func retryJobs(j sets.Job, plan manifest.Plan) {
	if j.Back || j.Record == nil {
		return
	}
	request := fmt.Sprintf("%d/%d", j.Set.Metadata.UID, j.Version.Number)
	for i, step := range plan.Steps {
		job, ok := step.To.(*v1.Job)
		if !ok || job.Status.FailedRun == "" || job.Metadata.Labels[v1.SetLabel] == "" {
			continue
		}
		if job.Metadata.Annotations[v1.AnnotationJobRetry] != request {
			job.Metadata.Annotate(v1.AnnotationJobRetry, request)
			plan.Steps[i].Action = manifest.Configured
		}
	}
}

// keptJobs is how many complete jobs a set keeps after its source has dropped them, since a revert would bring them back.
const keptJobs = 10

// keepJobs extends keeps, which may be nil, by the jobs that must not be pruned yet, because they would be cut short or run again: those
// at work, with what they need, the latest complete ones, the finished ones of a revision to which the set may return and, in a rollback,
// all finished ones, since the next revision probably has them again.
func (s Store) keepJobs(ctx context.Context, j sets.Job, set *v1.Set, objects []meta.Object, keeps func(meta.Key) bool) (func(meta.Key) bool, error) {
	left, _, err := list[v1.Job](ctx, s.Store)
	left = slices.DeleteFunc(left, func(job *v1.Job) bool {
		return job.Metadata.Labels[v1.SetLabel] != set.Metadata.Name || !job.Metadata.Deleted.IsZero() ||
			slices.ContainsFunc(objects, func(o meta.Object) bool { return o.Key() == job.Key() })
	})
	if err != nil || len(left) == 0 {
		return keeps, err
	}
	earlier, err := s.earlierKeys(ctx, j, set)
	if err != nil {
		return nil, err
	}
	kept, err := s.atWork(ctx, left)
	if err != nil {
		return nil, err
	}
	slices.SortStableFunc(left, func(a, b *v1.Job) int { return cmp.Compare(b.Metadata.UID, a.Metadata.UID) })
	room := keptJobs
	for _, job := range left {
		complete := v1.JobResult(job).Type == v1.ConditionComplete
		if complete && isAwaited(job, objects) {
			kept[job.Key()] = true
		} else if complete && room > 0 {
			kept[job.Key()], room = true, room-1
		} else if mayHaveRun := job.Status.Finished() || job.Status.Held; mayHaveRun && (j.Back || earlier[job.Key()]) {
			kept[job.Key()] = true
		}
	}
	return func(key meta.Key) bool { return kept[key] || keeps != nil && keeps(key) }, nil
}

// isAwaited reports whether one of some objects depends on a job.
func isAwaited(job *v1.Job, objects []meta.Object) bool {
	names := func(on v1.Dependency) bool { return on.Job == job.Metadata.Name }
	return slices.ContainsFunc(objects, func(o meta.Object) bool { return slices.ContainsFunc(v1.DependenciesOf(o), names) })
}

// atWork returns the keys of the jobs that have begun their work and not finished it, and of their Secrets, Configs and volumes.
func (s Store) atWork(ctx context.Context, jobs []*v1.Job) (map[meta.Key]bool, error) {
	keys := map[meta.Key]bool{}
	for _, job := range jobs {
		if job.Status.Finished() {
			continue
		}
		begun := job.Status.Succeeded > 0
		for _, n := range job.Status.Uncounted {
			o, err := s.Store.Get(ctx, meta.Key{Kind: v1.TaskKind.Name, Name: v1.JobTaskName(job.Metadata.Name, n)})
			if errors.Is(err, store.ErrNotFound) {
				continue
			} else if err != nil {
				return nil, err
			}
			st := &o.(*v1.Task).Status
			if begun = begun || !st.StartedAt.IsZero() || st.Phase == v1.TaskStarting || st.Reason == v1.ReasonInitializing; begun {
				break
			}
		}
		if !begun {
			continue
		}
		for _, key := range append(job.Spec.References(), job.Key()) {
			keys[key] = true
		}
	}
	return keys, nil
}

// earlierKeys returns the keys of the objects in the revisions to which a set may return.
func (s Store) earlierKeys(ctx context.Context, j sets.Job, set *v1.Set) (map[meta.Key]bool, error) {
	earlier := map[meta.Key]bool{}
	versions := []v1.SetVersion{set.Status.Good, set.Status.Applied}
	for _, p := range set.Status.Probations {
		versions = append(versions, p.Good)
	}
	if p := set.Status.Previous; p != nil {
		versions = append(versions, *p)
	}
	for _, v := range versions {
		if v.Content == "" || v.Same(j.Version) {
			continue
		}
		had, err := s.objects(ctx, v)
		if IsTemporary(err) { // otherwise there is no way back to it
			return nil, err
		}
		for _, o := range had {
			earlier[o.Key()] = true
		}
	}
	return earlier, nil
}
