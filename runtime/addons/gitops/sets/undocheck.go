package sets

import (
	"context"
	"errors"
	"fmt"
	"slices"

	"warren.io/warren/apis/meta"
	v1 "warren.io/warren/apis/v1"
	"warren.io/warren/controllers/addons/gitops/sets"
	"warren.io/warren/runtime/manifest"
	"warren.io/warren/runtime/manifest/undo"
	"warren.io/warren/runtime/policy/provenance"
)

// undoCheck tells an undo what its manifests cannot: what is overridden, and which versions have really written the data.
type undoCheck struct {
	overrides
	site provenance.Site
	// judged are the services about which the controller has evidence.
	judged map[string]string
}

func (s Store) undoCheckOf(ctx context.Context, j sets.Job) (undoCheck, error) {
	overrides, errOverrides := s.overridesOf(ctx, j.Set.Metadata.Name, s.inherits(ctx, j.Version))
	objects, errSite := manifest.ListKinds(ctx, s.Store, v1.ServiceKind.Name, v1.VolumeKind.Name, v1.NodeKind.Name)
	return undoCheck{overrides, provenance.SiteOf(objects), j.Set.Status.Changed}, errors.Join(errOverrides, errSite)
}

// writers returns the services whose later version has written data, also if it came by hand before the revision did.
func (c undoCheck) writers(in undo.Input) (keys []meta.Key) {
	for _, svc := range c.site.Services {
		key := svc.Key()
		later, isWanted := in.Wanted[key].(*v1.Service)
		earlier, existed := in.Good[key].(*v1.Service)
		if !isWanted || existed && earlier.Spec.Image == later.Spec.Image {
			continue
		}
		isLast := func(all provenance.Writers) bool { return all.LastOf(svc).Image == later.Spec.Image }
		_, isJudged := c.judged[key.Name]
		hasMigrated := !isJudged && svc.Status.Completed > 0 && svc.Spec.Image == later.Spec.Image
		// An overridden successor stays whatever the plan says, so its predecessor must not return.
		isHeldSuccessor := !existed && c.has(key) && svc.Spec.WritesStorage()
		if hasMigrated || isHeldSuccessor || slices.ContainsFunc(c.site.WritersFor(later), isLast) {
			keys = append(keys, key)
		}
	}
	return keys
}

// judge refuses the result of an undo if an object would lack a key which it has now, or if a service would go back
// past a version that has written its data and has not failed. Admission makes the other checks that refuse a change.
func (c undoCheck) judge(in undo.Input, applied, result undo.Objects) error {
	var problems []error
	var change manifest.Plan
	for _, o := range c.around(result) {
		key := o.Key()
		change.Steps = append(change.Steps, manifest.Step{Key: key, Action: manifest.Configured, From: applied[key], To: o})
		if svc, ok := o.(*v1.Service); ok {
			problems = append(problems, c.checkVersion(in, result, svc))
		}
	}
	for _, f := range newFindings(change, c.state, manifest.KeyMissing) {
		problems = append(problems, errors.New(f.Message))
	}
	return errors.Join(problems...)
}

func (c undoCheck) checkVersion(in undo.Input, result undo.Objects, svc *v1.Service) error {
	hasImage := func(o meta.Object, image string) bool { return o != nil && v1.TemplateOf(o).Image == image }
	if hasImage(in.Wanted[svc.Key()], svc.Spec.Image) || hasImage(in.Cluster[svc.Key()], svc.Spec.Image) {
		return nil // the user asks for it, or it runs already
	}
	later, ok := c.site.LaterWriter(svc, func(w provenance.Writer) bool {
		key := meta.Key{Kind: v1.ServiceKind.Name, Name: w.Service}
		hasFailed := slices.Contains(in.Faulty, key) && (hasImage(in.Wanted[key], w.Image) || hasImage(in.Failed[key], w.Image))
		goes := result[key] == nil && (in.Cluster[key] == nil || in.Wanted[key] != nil)
		isOtherName := goes && undo.Repository(w.Image) == undo.Repository(svc.Spec.Image)
		return !hasFailed && (key == svc.Key() || isOtherName)
	})
	if !ok {
		return nil
	}
	return fmt.Errorf("%s: %s would start on data that %s has written, which has not failed",
		undo.Ref(svc.Key()), svc.Spec.Image, later.Image)
}

// newFindings returns the findings with some reasons about a plan, but for those that the objects have without it.
func newFindings(change manifest.Plan, state manifest.State, reasons ...manifest.FindingReason) []manifest.Finding {
	var noChange manifest.Plan
	for _, step := range change.Steps {
		if step.From != nil {
			noChange.Steps = append(noChange.Steps, manifest.Step{Key: step.Key, Action: manifest.Configured, From: step.From, To: step.From})
		}
	}
	all := slices.DeleteFunc(manifest.Check(change, manifest.Options{}, state), func(f manifest.Finding) bool {
		return !slices.Contains(reasons, f.Reason)
	})
	return withoutLike(all, manifest.Check(noChange, manifest.Options{}, state))
}

// withoutLike removes the findings that have the reason and the object of one of some others.
func withoutLike(all, others []manifest.Finding) []manifest.Finding {
	return slices.DeleteFunc(all, func(f manifest.Finding) bool {
		return slices.ContainsFunc(others, func(other manifest.Finding) bool { return other.Reason == f.Reason && other.Object == f.Object })
	})
}
