package sets

import (
	"context"
	"slices"

	"warren.io/warren/apis/meta"
	v1 "warren.io/warren/apis/v1"
	"warren.io/warren/controllers/addons/gitops/sets"
	"warren.io/warren/runtime/manifest"
	"warren.io/warren/runtime/policy/fence"
	"warren.io/warren/runtime/store"
)

// Needs implements sets.Applier.
func (s Store) Needs(ctx context.Context, j sets.Job) (needs sets.Needs, err error) {
	if s, err = s.forJob(ctx, j); err != nil {
		return needs, err
	}
	to, err := s.revisionOf(ctx, j)
	if err == nil {
		needs, err = s.needsOf(store.WithAuthor(ctx, j.Version.By), j, to)
	}
	if err != nil {
		return sets.Needs{}, s.outcome(j, to, err)
	}
	return needs, nil
}

func (s Store) needsOf(ctx context.Context, j sets.Job, to revision) (needs sets.Needs, err error) {
	plan, err := s.plan(ctx, j, j.Set, to.objects)
	if err != nil || plan.IsEmpty() {
		return needs, err
	}
	restarted, err := s.changed(ctx, plan)
	if err != nil {
		return needs, err
	}
	if needs.Replaces, err = s.replaced(ctx, plan); err != nil {
		return needs, err
	}
	var changed []meta.Key
	for _, step := range plan.Steps {
		if step.To != nil && step.Action != manifest.Unchanged {
			changed = append(changed, step.Key)
		}
	}
	for _, step := range plan.Steps {
		if step.To == nil || keepsImages(step) {
			continue
		}
		isChanged := step.From == nil || meta.SpecChanged(step.From, step.To)
		isRestarted := step.Key.Kind == v1.ServiceKind.Name && restarted[step.Key.Name] != ""
		if v1.TemplateOf(step.To) != nil && (isChanged || isRestarted) {
			needs.Workloads = append(needs.Workloads, step.To)
		}
	}
	cluster := meta.Key{Kind: v1.ClusterKind.Name, Name: v1.ClusterName}
	getsLogin := func(o meta.Object) bool {
		return slices.Contains(changed, meta.Key{Kind: v1.SecretKind.Name, Name: v1.TemplateOf(o).ImageCredentials})
	}
	needs.ChangesAccess = slices.Contains(changed, cluster) || slices.ContainsFunc(needs.Workloads, getsLogin)
	first, _ := plan.Batch()
	return needs, first.DryRun(ctx, s.Admit(s.Store), cluster)
}

// replaced returns the services whose tasks a plan replaces, as they will be. It leaves out those that it deletes or
// scales to zero, since that waits for no lock. But a service that goes while another comes may only be renamed.
func (s Store) replaced(ctx context.Context, plan manifest.Plan) (replaced []*v1.Service, err error) {
	steps, addsService := map[meta.Key]manifest.Step{}, false
	for _, step := range plan.Steps {
		if step.Action != manifest.Unchanged {
			steps[step.Key] = step
		}
		addsService = addsService || step.Key.Kind == v1.ServiceKind.Name && step.From == nil
	}
	services, _, err := list[v1.Service](ctx, s.Store)
	for _, from := range services {
		to := from
		if step, ok := steps[from.Key()]; ok {
			to, _ = step.To.(*v1.Service)
		}
		if to == nil && addsService {
			replaced = append(replaced, from)
		}
		if to == nil || to.Spec.Replicas != nil && *to.Spec.Replicas == 0 {
			continue
		}
		differs := func(key meta.Key) bool {
			step := steps[key]
			return step.To != nil && (step.From == nil || v1.DigestOf(to.Spec.UsedPart(step.From)) != v1.DigestOf(to.Spec.UsedPart(step.To)))
		}
		_, pinned := to.Spec.Sources()
		if manifest.ReplacesTasks(from, to) || from.Spec.Mode != to.Spec.Mode || slices.ContainsFunc(pinned, differs) {
			replaced = append(replaced, to)
		}
	}
	return replaced, err
}

// keepsImages reports whether a service goes on with the images that it runs, as when it is only scaled or gets
// another Secret. What its tags mean by now would be downloaded in vain.
func keepsImages(step manifest.Step) bool {
	from, ok := step.From.(*v1.Service)
	if !ok || from.Status.Ready == 0 {
		return false
	}
	return fence.SameTemplate(from, step.To.(*v1.Service))
}
