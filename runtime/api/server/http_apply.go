package server

import (
	"cmp"
	"context"
	"fmt"
	"net/http"
	"strconv"

	"warren.io/warren/apis/meta"
	"warren.io/warren/runtime/api/access"
	"warren.io/warren/runtime/explain/rollouts"
	"warren.io/warren/runtime/manifest"
	"warren.io/warren/runtime/store"
)

// applyAll applies manifests in one commit, as warrenctl apply does.
func (x *writeRequest) applyAll(ctx context.Context) error {
	if _, err := contentType(x.r, jsonType, yamlType); err != nil {
		return err
	}
	options, err := setOptions(x.r)
	if err != nil {
		return err
	}
	pull, err := parseSwitch(x.r.URL.Query(), "pull")
	if err != nil {
		return err
	}
	// A task sees only the kinds in its grant, which would make the verdict wrong.
	if x.wait.isWanted && access.CallerOf(ctx).IsService() {
		return fmt.Errorf("%w: the socket of a task does not serve wait=true; watch the objects instead", store.ErrForbidden)
	}
	var plan manifest.Plan
	var tags *rollouts.Tags
	var unpulled []manifest.Finding
	err = x.bodies.use(x.w, x.r, func(body []byte) error {
		docs, err := parseManifests(body)
		if err == nil {
			tags, unpulled, err = x.pullTags(ctx, manifest.Objects(docs), pull)
		}
		if err == nil {
			plan, err = x.apply(ctx, docs, options)
		}
		return err
	})
	if err != nil {
		return err
	}
	outdated := append(unpulled, tags.Findings(plan)...)
	x.warn(outdated)
	plan.Findings = append(plan.Findings, outdated...)
	out := planAsJSON(plan)
	if err := x.followPlan(ctx, plan, tags, &out.rolloutJSON); err != nil && x.to.dryRun {
		return err
	} else if err != nil {
		return fmt.Errorf("the manifests were applied, but: %w", err)
	}
	writeJSON(x.w, http.StatusOK, out)
	return nil
}

// followPlan does what the caller wants done after a plan is committed.
func (x *writeRequest) followPlan(ctx context.Context, plan manifest.Plan, tags *rollouts.Tags, out *rolloutJSON) error {
	w, waits := x.newWaiter(ctx, x.to.Store, x.wait), x.wait.isWanted && !x.to.dryRun
	if waits {
		w.others = rollouts.OthersOf(plan, x.wait.isProven)
		if err := w.ExpectPlan(ctx, x.to, plan); err != nil {
			return err
		}
	}
	if err := x.followTags(ctx, tags, plan, w, out); err != nil || !waits {
		return err
	}
	return w.run(ctx, out)
}

func (x *writeRequest) apply(ctx context.Context, docs []manifest.Document, o manifest.Options) (manifest.Plan, error) {
	if o.Guard = manifest.GuardHalf; x.force {
		o.Guard = manifest.GuardNone
	}
	revisions, err := requiredRevisions(docs)
	if err != nil {
		return manifest.Plan{}, err
	}
	o.Documents, o.Revisions, o.Inherits = docs, revisions, manifest.Orphans(ctx, x.to)
	plan, err := x.commitManifests(ctx, manifest.Objects(docs), o)
	if err != nil {
		return plan, asConflict(err)
	}
	reverted := plan.CheckSources(ctx, x.to, o.Set)
	x.warn(reverted)
	plan.Findings = append(plan.Findings, reverted...)
	return plan, nil
}

func (x *writeRequest) commitManifests(ctx context.Context, objects []meta.Object, o manifest.Options) (manifest.Plan, error) {
	if x.to.dryRun {
		return manifest.DryRun(ctx, x.to, objects, o)
	}
	return manifest.Apply(ctx, x.to, objects, o)
}

// requiredRevisions returns the revisions that manifests name. warrenctl ignores them, since it applies exported files.
func requiredRevisions(docs []manifest.Document) (map[meta.Key]store.Revision, error) {
	all := map[meta.Key]store.Revision{}
	for _, d := range docs {
		revision, err := strconv.ParseInt(cmp.Or(d.Revision, "0"), 10, 64)
		if err != nil || revision < 0 {
			return nil, invalidField(d.Object.Key(), "metadata.revision", "must be a number from GET, or left out")
		}
		if revision > 0 {
			all[d.Object.Key()] = revision
		}
	}
	return all, nil
}
