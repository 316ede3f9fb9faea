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
)

var errUnsettled = errors.New("waits for the outcome of the last rollback")

// revision is what a job applies, with the part of its commit that is known in advance.
type revision struct {
	sets.Commit
	objects []meta.Object
}

// inputOf reads the applied revision of a set, a failed one, and the cluster. The first is both Good and Wanted.
func (s Store) inputOf(ctx context.Context, set *v1.Set, failed v1.SetVersion) (undo.Input, error) {
	applied, errApplied := s.objects(ctx, set.Status.Applied)
	cluster, errCluster := manifest.ListKinds(ctx, s.Store, undo.ClusterKinds()...)
	index := undo.Index(applied)
	in := undo.Input{Good: index, Failed: index, Wanted: index, Cluster: undo.Index(cluster)}
	err := errors.Join(errApplied, errCluster)
	if err != nil || failed.Content == "" {
		return in, err
	}
	objects, err := s.objects(ctx, failed)
	in.Failed = undo.Index(objects)
	return in, err
}

// planRollback adds what stays of the applied revision to the target of a rollback.
func (s Store) planRollback(ctx context.Context, j sets.Job, to *revision) error {
	in, err := s.inputOf(ctx, j.Set, j.Keep.Failed)
	if err != nil {
		return err
	}
	in.Good, in.Unconfirmed = undo.Index(to.objects), !j.Back
	in.Faulty, in.Troubled, in.Touched = j.Keep.Faulty, j.Keep.Troubled, slices.Clone(j.Keep.Jobs)
	for _, name := range j.Keep.Services {
		in.Touched = append(in.Touched, meta.Key{Kind: v1.ServiceKind.Name, Name: name})
	}
	check, err := s.undoCheckOf(ctx, j)
	if err != nil {
		return err
	}
	if j.Back {
		in.Touched = append(in.Touched, check.writers(in)...)
	}
	plan := undo.New(in)
	if j.Back { // otherwise a trial has restored the objects already
		if err := check.judge(in, in.Wanted, plan.Objects); err != nil {
			return err
		}
	}
	to.Steps, to.Undone = plan.Steps, plan.UndoneCredentials(in.Wanted, sets.UndoneVariables)
	to.Kept = named(plan, true, undo.Diff(in.Good, plan.Objects))
	if len(to.Kept) == 0 {
		return nil
	}
	return s.writeMix(ctx, j, to, plan)
}

// planAfterFailure finds what a revision repeats of the last failure, and leaves that out if the job says so.
func (s Store) planAfterFailure(ctx context.Context, j sets.Job, to *revision) error {
	in, err := s.inputOf(ctx, j.Set, j.After)
	if IsTemporary(err) {
		return err
	} else if err != nil {
		return nil //nolint:nilerr // damaged manifests of the past must not block the way forward
	}
	in.Wanted = undo.Index(to.objects)
	to.Repeated = slices.DeleteFunc(undo.Keys(in.Wanted), func(key meta.Key) bool { return !in.Repeats(key) })
	check, err := s.undoCheckOf(ctx, j)
	if err != nil {
		return err
	}
	in.Touched = check.writers(in)
	plan, leftOut := leaveOut(in, j.Known)
	switch {
	case len(leftOut) == 0:
		return nil
	case j.Known.Unsettled:
		return errUnsettled
	}
	if err := check.judge(in, in.Good, plan.Objects); err != nil {
		return err
	}
	to.Steps, to.LeftOut = plan.Steps, leftOut
	return s.writeMix(ctx, j, to, plan)
}

// leaveOut plans a revision without a known failure, which may be nil, and names what it lacks.
func leaveOut(in undo.Input, known *sets.KnownFailure) (undo.Plan, []string) {
	if known == nil {
		return undo.Plan{}, nil
	}
	in.Faulty = []meta.Key{known.Cause, known.Other}
	plan, ok := undo.LeaveOut(in)
	if !ok {
		return plan, nil
	}
	return plan, named(plan, false, undo.Diff(plan.Objects, in.Wanted))
}

// named returns those of some objects that stay, or those that go back. A Secret or Config may do both, key by key.
func named(plan undo.Plan, stays bool, among []string) (refs []string) {
	for _, step := range plan.Steps {
		isSource := step.Object.Kind == v1.SecretKind.Name || step.Object.Kind == v1.ConfigKind.Name
		if ref := undo.Ref(step.Object); (step.Stays == stays || isSource) && slices.Contains(among, ref) {
			refs = append(refs, ref)
		}
	}
	return refs
}

// writeMix stores the objects of a plan as manifests of their own, so that neither the correction of drift nor a later
// rollback undoes the plan.
func (s Store) writeMix(ctx context.Context, j sets.Job, to *revision, plan undo.Plan) error {
	set, _, err := s.current(ctx, j)
	if err != nil {
		return err
	}
	to.objects = nil
	for _, key := range undo.Keys(plan.Objects) {
		to.objects = append(to.objects, plan.Objects[key])
	}
	c, err := s.encode(to.objects)
	if err != nil {
		return err
	}
	// Parts with a number above the wanted one are not collected before the set names them.
	parts := v1.SetVersion{Number: set.Spec.Wanted.Number + 1, Name: fmt.Sprintln("rollback", set.Status.Commits, to.Kept, to.LeftOut)}
	err = s.write(ctx, set, &parts, c)
	v := &to.Version
	v.Content, v.Parts, v.Objects, v.Inherited = parts.Content, parts.Parts, parts.Objects, false
	return err
}

// noteLeftOut adds a finding for each change that a new revision leaves out, in place of the warning of a retry.
func (s Store) noteLeftOut(ctx context.Context, set *v1.Set, objects []meta.Object, all []manifest.Finding) []manifest.Finding {
	known := sets.LastFailure(&set.Status)
	if known == nil {
		return all
	}
	in, err := s.inputOf(ctx, set, known.Version)
	in.Wanted = undo.Index(objects)
	if isRetry := len(undo.Diff(in.Failed, in.Wanted)) == 0; isRetry || err != nil {
		return all
	}
	plan, leftOut := leaveOut(in, known)
	for _, step := range plan.Steps {
		key := step.Object
		if !slices.Contains(leftOut, undo.Ref(key)) {
			continue
		}
		all = slices.DeleteFunc(all, func(f manifest.Finding) bool { return f.Object == key && f.Reason == manifest.RejectedRevision })
		all = append(all, manifest.Finding{Reason: manifest.RejectedRevision, Object: key,
			Message: undo.Ref(key) + ": is left out if its earlier version still serves, since this change was rolled back"})
	}
	return all
}

// IsAppliedInPart reports whether a set runs the revision with a number, but without a known failure.
func (s Store) IsAppliedInPart(ctx context.Context, name string, number int64) bool {
	set, err := s.Get(ctx, name)
	return err == nil && set.Status.Applied.Number == number && sets.IsLeftOut(set)
}

// staysLeftOut reports whether a commit has the manifests that were applied in part, and is no request to retry them.
// A plain sync is none: a pipeline syncs after every push, and a poll or a webhook may be faster.
func staysLeftOut(set *v1.Set, v v1.SetVersion) bool {
	isCommit := set.Metadata.Owner.Kind == v1.GitSourceKind.Name
	was := set.Spec.Wanted
	isSecondSync := was.Retry && v.Retry && v.Name == was.Name
	isRetry := v.Whole || isSecondSync
	return isCommit && !isRetry && sets.IsLeftOut(set) && v.Same(was)
}
