package sets

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"

	"warren.io/warren/apis/meta"
	v1 "warren.io/warren/apis/v1"
	"warren.io/warren/controllers/addons/gitops/sets"
	"warren.io/warren/runtime/control"
	"warren.io/warren/runtime/manifest"
	"warren.io/warren/runtime/manifest/undo"
	"warren.io/warren/runtime/policy"
	"warren.io/warren/runtime/policy/provenance"
	"warren.io/warren/runtime/store"
)

// errVoid is the result of a job whose set has changed. The controller replaces the job when it sees that.
var errVoid = errors.New("the set has changed in the meantime")

// TrialOf on a trial of a repository has its revision.
const TrialOf = "warren.io/revision"

// Apply implements sets.Applier.
func (s Store) Apply(ctx context.Context, j sets.Job) error {
	s, err := s.forJob(ctx, j)
	if err != nil {
		return err
	}
	author := j.Version.By
	if j.Back && author != "" {
		author = "the rollback to " + author
	}
	to, err := s.revisionOf(ctx, j)
	if err == nil {
		err = retryConflicts(func() error { return s.commit(store.WithAuthor(ctx, author), j, to) })
	}
	return s.outcome(j, to, err)
}

// outcome counts the result of a job, and explains and marks a refusal.
func (s Store) outcome(j sets.Job, to revision, err error) error {
	if IsTemporary(err) || errors.Is(err, errVoid) || errors.Is(err, errUnsettled) {
		return err
	}
	if s.OnResult != nil && j.Record != nil && j.Version.Number == j.Set.Spec.Wanted.Number && sets.IsUndecided(&j.Set.Status, j.Version) {
		s.OnResult(j.Set, map[bool]string{true: v1.SourceApplied, false: v1.SourceRefused}[err == nil])
	}
	if owner := j.Set.Metadata.Owner; errors.Is(err, manifest.ErrPruneTooMuch) && owner.Kind == v1.GitSourceKind.Name {
		err = fmt.Errorf("%w; if that is intended: warrenctl gitops sync %s --force", err, owner.Name)
	}
	if err != nil && len(to.LeftOut) > 0 { // the files alone may not explain it
		err = fmt.Errorf("%w; it lacks its changes to %s, which were rolled back", err, strings.Join(to.LeftOut, ", "))
	}
	return control.Permanent(err)
}

// revisionOf returns what a job applies.
func (s Store) revisionOf(ctx context.Context, j sets.Job) (to revision, err error) {
	to.Version = j.Version
	if j.Version.Content == "" {
		return to, nil
	}
	if err := s.checkSigner(ctx, j); err != nil {
		return to, err
	}
	if j.Known != nil {
		j.After = j.Known.Version
	}
	to.objects, err = s.objects(ctx, j.Version)
	switch {
	case err != nil, j.Set.Status.Applied.Content == "":
	case j.Keep != nil:
		err = s.planRollback(ctx, j, &to)
	case j.After.Content != "":
		err = s.planAfterFailure(ctx, j, &to)
	}
	if endsTrial := j.Keep != nil && !j.Back; !endsTrial || IsTemporary(err) || errors.Is(err, errVoid) {
		return to, err
	}
	if err != nil { // damaged manifests must not block all later revisions
		to.Commit = sets.Commit{Version: j.Version}
	}
	to.objects = nil // the trial has restored them, and has left alone what others have changed since
	return to, nil
}

// commit plans and makes the commit of a job.
func (s Store) commit(ctx context.Context, j sets.Job, to revision) error {
	set, source, err := s.current(ctx, j)
	if err != nil {
		return err
	}
	rev, err := s.Store.Commit(ctx) // an empty commit returns the present revision
	if err != nil {
		return err
	}
	objects := to.objects
	if !mayOpenRanges(j, to) {
		if objects, err = s.keepClosed(ctx, objects); err != nil {
			return err
		}
	}
	plan, err := s.plan(ctx, j, set, objects)
	if err != nil {
		return err
	}
	own := store.Op{Verb: store.Check, Key: set.Key(), Guard: set.Metadata.Revision}
	if err := s.cleanUp(ctx, j, plan, own); err != nil {
		return err
	}
	retryJobs(j, plan)
	catchesUp := isFirstAfterRecovery(j, set)
	holdsJobs := catchesUp && mayPredateRecovery(set, j.Version)
	c, whole := to.Commit, plan
	c.Revision, c.Released = rev, released(plan)
	if j.Back {
		c.Unfenced = s.unfenced(ctx, plan)
	}
	if plan, c.More = plan.Batch(); plan.Trial != nil && c.More {
		return fmt.Errorf("%w: a change that waits for a confirmation may have at most %d objects", store.ErrTooLarge, store.MaxUserOps)
	} else if plan.Trial != nil {
		c.Trial = plan.Trial.Metadata.Name
	}
	if j.Record != nil {
		if c.Changed, err = s.changed(ctx, plan); err != nil {
			return err
		}
		if err := s.addIngresses(ctx, c.Changed, set, plan); err != nil {
			return err
		}
		addJobs(c.Changed, j, whole)
		if err := s.refresh(ctx, c.Changed, set.Status.Changed, whole); err != nil {
			return err
		}
		set = meta.CloneOf(set)
		j.Record(&set.Status, c)
		set.Status.Commits++
		if catchesUp && !c.More {
			set.Metadata.Annotate(policy.AnnotationRecoveredSet, "")
		}
		sets.RecordMembers(set, resultsOf(whole))
		sets.ForgetReleases(set, c, to.objects)
		if len(to.objects) > 0 {
			provenance.NoteApplied(set, to.objects)
		}
		own = store.UpdateOp(set)
	}
	restored, err := s.restoredBy(ctx, j, set, plan)
	if err != nil {
		return err
	}
	if len(restored) > 0 {
		set = meta.CloneOf(set)
		sets.RecordRelease(set, restored, s.Now())
		own = store.UpdateOp(set)
	}
	inherited, err := s.takeOverOverrides(ctx, j, to.objects, plan)
	if err != nil {
		return err
	}
	extra := slices.Concat([]store.Op{own}, guardSource(source, plan), inherited)
	if !plan.IsEmpty() {
		_, err = plan.Commit(ctx, s.Admit(withOps{Store: s.Store, ops: extra, holdsJobs: holdsJobs}))
	} else if j.Record != nil {
		_, err = s.Store.Commit(ctx, extra...)
	}
	return err
}

// resultsOf returns the objects of a plan as it leaves them.
func resultsOf(plan manifest.Plan) (objects []meta.Object) {
	for _, step := range plan.Steps {
		if step.To != nil && step.Action != manifest.Deleted {
			objects = append(objects, step.To)
		}
	}
	return objects
}

// current returns the set of a job and its GitSource, which may be nil, unless the job is void.
func (s Store) current(ctx context.Context, j sets.Job) (set *v1.Set, source *v1.GitSource, err error) {
	set, err = s.Get(ctx, j.Set.Metadata.Name)
	if owner := j.Set.Metadata.Owner; err == nil && owner.Kind == v1.GitSourceKind.Name {
		var o meta.Object
		o, err = s.Store.Get(ctx, meta.Key{Kind: owner.Kind, Name: owner.Name})
		source, _ = o.(*v1.GitSource)
	}
	switch {
	case err != nil && !errors.Is(err, store.ErrNotFound):
		return nil, nil, err
	case err != nil, set.Metadata.UID != j.Set.Metadata.UID, set.Metadata.Generation != j.Set.Metadata.Generation,
		set.Status.Commits != j.Set.Status.Commits, source != nil && sets.Inputs(source) != j.Inputs:
		return nil, nil, errVoid
	}
	return set, source, nil
}

// options returns how a revision is applied. Nobody attends a source, so it never deletes data.
func (s Store) options(ctx context.Context, set string, v v1.SetVersion) manifest.Options {
	o := manifest.Options{Set: set, Prune: v.Prune, KeepData: true, Stored: true, Guard: manifest.GuardShrink}
	if v.Force {
		o.Guard = manifest.GuardNone
	}
	o.Inherits, o.Projects = s.inherits(ctx, v), v.Files.Projects
	if name, isGit := strings.CutPrefix(set, v1.GitSetPrefix); isGit {
		o.Keeps = func(key meta.Key) bool { return key == meta.Key{Kind: v1.GitSourceKind.Name, Name: name} }
	}
	return o
}

func (s Store) plan(ctx context.Context, j sets.Job, set *v1.Set, objects []meta.Object) (manifest.Plan, error) {
	o := s.options(ctx, set.Metadata.Name, j.Version)
	if o.Confirm = j.Confirm; j.Confirm > 0 {
		o.Annotations = map[string]string{TrialOf: j.Version.Name}
	}
	var err error
	if o.Keeps, err = s.keepJobs(ctx, j, set, objects, o.Keeps); err != nil {
		return manifest.Plan{}, err
	}
	if len(objects) == 0 {
		return manifest.Plan{}, nil
	}
	if keeps := o.Keeps; j.Back {
		// Who may sign bundles is not rolled back: a key may have been revoked.
		objects = slices.DeleteFunc(slices.Clone(objects), func(o meta.Object) bool { return o.Key().Kind == v1.BundleKind.Name })
		o.Keeps = func(key meta.Key) bool { return key.Kind == v1.BundleKind.Name || keeps != nil && keeps(key) }
		o.Prune, o.Guard, o.Prunes = true, manifest.GuardNone, func(o meta.Object) bool { return o.Meta().UID > set.Status.Since }
	}
	var plan manifest.Plan
	if j.Back || j.Record == nil { // nothing that is new
		plan, err = s.changesTo(ctx, withoutNetworks(objects), o)
		if err == nil {
			err = s.dropForbidden(ctx, o.Set, &plan)
		}
		if err == nil && j.Back {
			err = s.dropMisfits(ctx, &plan)
		}
	} else {
		plan, err = s.compare(ctx, j.Version, objects, o)
	}
	if j.Only != nil {
		limitTo(&plan, j.Only)
	}
	// The Upgrade of an earlier revision would cancel a good release, or try a failed one again.
	if j.Version.Number != set.Spec.Wanted.Number {
		plan.Steps = slices.DeleteFunc(plan.Steps, func(s manifest.Step) bool { return s.Key.Kind == v1.UpgradeKind.Name })
	}
	return plan, err
}

// guardSource returns the operation that keeps a GitSource from changing during a commit, unless the plan changes it.
func guardSource(source *v1.GitSource, plan manifest.Plan) []store.Op {
	if source == nil {
		return nil
	}
	changes := func(s manifest.Step) bool { return s.Key == source.Key() && s.Action == manifest.Configured }
	if i := slices.IndexFunc(plan.Steps, changes); i >= 0 {
		removeAppliedRevision(plan.Steps[i].To)
		return nil
	}
	if next := meta.CloneOf(source); removeAppliedRevision(next) {
		return []store.Op{store.UpdateOp(next)}
	}
	return []store.Op{{Verb: store.Check, Key: source.Key(), Guard: source.Metadata.Revision}}
}

// removeAppliedRevision removes what a leader of the last release notes on a GitSource, and reports whether that was
// there. Such a leader deletes a set that has applied another revision than the noted one.
func removeAppliedRevision(source meta.Object) bool {
	m := source.Meta()
	isNoted := m.Annotations[v1.AnnotationAppliedRevision] != ""
	m.Annotate(v1.AnnotationAppliedRevision, "")
	m.Annotate(v1.AnnotationBeforeRevision, "")
	return isNoted
}

// changed returns the services whose tasks a plan concerns: those that it changes, and those that use a key that it changes.
func (s Store) changed(ctx context.Context, plan manifest.Plan) (map[string]string, error) {
	changed, sources := map[string]string{}, map[meta.Key]manifest.Step{}
	for _, step := range plan.Steps {
		switch step.To.(type) {
		case *v1.Service:
			if step.From == nil || meta.SpecChanged(step.From, step.To) {
				changed[step.Key.Name] = sets.TemplateOf(step.To.(*v1.Service))
			}
		case *v1.Config, *v1.Secret:
			if step.Action != manifest.Unchanged {
				sources[step.Key] = step
			}
		}
	}
	if len(sources) == 0 {
		return changed, nil
	}
	services, _, err := list[v1.Service](ctx, s.Store)
	for _, svc := range services {
		used, _ := svc.Spec.Sources()
		differs := func(key meta.Key) bool {
			step, ok := sources[key]
			return ok && (step.From == nil || v1.DigestOf(svc.Spec.UsedPart(step.From)) != v1.DigestOf(svc.Spec.UsedPart(step.To)))
		}
		if changed[svc.Metadata.Name] == "" && slices.ContainsFunc(used, differs) {
			changed[svc.Metadata.Name] = sets.TemplateOf(svc)
		}
	}
	return changed, err
}

// refresh adds the services that are being judged, and have another template without a change by this plan: somebody has made the same
// change by hand, or a trial has taken them back, after which there is no plan.
func (s Store) refresh(ctx context.Context, changed, judged map[string]string, plan manifest.Plan) (err error) {
	var services []*v1.Service
	for _, step := range plan.Steps {
		if svc, ok := step.To.(*v1.Service); ok {
			services = append(services, svc)
		}
	}
	if len(plan.Steps) == 0 {
		services, _, err = list[v1.Service](ctx, s.Store)
	}
	for _, svc := range services {
		if was := judged[svc.Metadata.Name]; was != "" && was != sets.TemplateOf(svc) {
			changed[svc.Metadata.Name] = sets.TemplateOf(svc)
		}
	}
	return err
}

// released returns the objects that a plan removes from the set without deleting them.
func released(plan manifest.Plan) (names []string) {
	for _, step := range plan.Steps {
		if step.Action == manifest.Configured && step.To.Meta().Labels[manifest.SetLabel] == "" {
			names = append(names, undo.Ref(step.Key))
		}
	}
	return names
}

// withOps adds operations, which admission would not allow, to each commit that has passed it.
type withOps struct {
	store.Store
	ops       []store.Op
	holdsJobs bool
}

// Commit implements store.Store.
func (s withOps) Commit(ctx context.Context, ops ...store.Op) (store.Revision, error) {
	if len(ops) == 0 { // admission asks for the revision before it checks a published port
		return s.Store.Commit(ctx)
	}
	if s.holdsJobs {
		ops = withHeldJobs(ops)
	}
	return s.Store.Commit(ctx, slices.Concat(ops, s.ops)...)
}

// ListRaw implements store.RawLister.
func (s withOps) ListRaw(ctx context.Context, kinds ...string) ([]store.RawObject, store.Revision, error) {
	return store.ListRaw(ctx, s.Store, kinds...)
}
