// Package trials restores the objects of a change on trial. It is the slow work of controllers/addons/trials.
package trials

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"
	"time"

	"warren.io/warren/apis/meta"
	v1 "warren.io/warren/apis/v1"
	"warren.io/warren/controllers/addons/gitops/sets"
	runtimesets "warren.io/warren/runtime/addons/gitops/sets"
	"warren.io/warren/runtime/explain/rollouts"
	"warren.io/warren/runtime/manifest"
	"warren.io/warren/runtime/manifest/customkinds"
	"warren.io/warren/runtime/manifest/undo"
	"warren.io/warren/runtime/policy/fence"
	"warren.io/warren/runtime/policy/health"
	"warren.io/warren/runtime/store"
)

// errDecided means that somebody has decided about the change during the rollback.
var errDecided = errors.New("the change was confirmed or undone in the meantime")

// RollBack restores the objects of a change, and records that in the trial in the same commit. It returns what it did. Later changes
// by others stay.
func RollBack(ctx context.Context, in store.Store, t *v1.Trial) (string, error) {
	ctx = store.WithAuthor(ctx, "trial "+t.Metadata.Name)
	for try := 1; ; try++ {
		now, err := in.Get(ctx, t.Key())
		if err != nil {
			return "", err
		}
		if is := now.(*v1.Trial).Spec.Decision; is != t.Spec.Decision {
			return "", errDecided
		}
		ops, said, err := plan(ctx, in, t)
		if err != nil {
			return "", err
		}
		undone := now.Clone().(*v1.Trial)
		undone.Spec.Decision = v1.TrialUndone
		if len(said.unfenced) > 0 {
			undone.Metadata.Annotate(health.AnnotationFenceLifted, "true")
		}
		_, err = in.Commit(ctx, append(slices.Clone(ops), store.UpdateOp(undone))...)
		switch {
		case errors.Is(err, store.ErrConflict) && ctx.Err() == nil && try < 10:
		case refused(err) || errors.Is(err, store.ErrConflict): // or the status of some object changes each time
			return oneByOne(ctx, in, ops, said, undone)
		case err != nil:
			return "", err
		default:
			return said.describe(len(ops)), nil
		}
	}
}

func refused(err error) bool {
	return errors.Is(err, store.ErrForbidden) || errors.Is(err, store.ErrTooLarge) || errors.As(err, new(*store.InvalidError))
}

// oneByOne restores what it can, if one object prevents the others from being restored.
func oneByOne(ctx context.Context, in store.Store, ops []store.Op, said report, undone *v1.Trial) (string, error) {
	done := 0
	for _, op := range ops {
		check := store.Op{Verb: store.Check, Key: undone.Key(), Guard: undone.Metadata.Revision}
		switch _, err := in.Commit(ctx, op, check); {
		case err == nil:
			done++
		case refused(err):
			said.leftAlone = append(said.leftAlone, fmt.Sprintf("%s (%v)", undo.Ref(op.Key), err))
		default:
			return "", err
		}
	}
	_, err := in.Commit(ctx, store.UpdateOp(undone))
	return said.describe(done), err
}

// report has what users must know about a rollback.
type report struct{ leftAlone, kept, credentials, unfenced, warnings []string }

func (r report) describe(done int) string {
	text := fmt.Sprintf("%d objects were restored", done)
	if done == 1 {
		text = "1 object was restored"
	}
	for _, step := range r.kept {
		text += "; " + step
	}
	if len(r.leftAlone) > 0 {
		text += "; left alone: " + strings.Join(r.leftAlone, ", ")
	}
	if len(r.credentials) > 0 {
		text += "; these credentials have their earlier values again: " + strings.Join(r.credentials, ", ")
	}
	if len(r.unfenced) > 0 {
		text += fence.LiftedNote + strings.Join(r.unfenced, ", ")
	}
	for _, warning := range r.warnings {
		text += "; warning: " + warning
	}
	return text
}

// plan returns the operations that roll back a change.
func plan(ctx context.Context, in store.Store, t *v1.Trial) (ops []store.Op, said report, err error) {
	changes, err := t.Spec.Changes()
	if err != nil {
		return nil, said, fmt.Errorf("%s: spec.objects %w", t.Key(), err)
	}
	present, err := manifest.ListKinds(ctx, in, v1.Triable...)
	if err != nil {
		return nil, said, err
	}
	isOverridden, err := overridesFor(ctx, in, t)
	if err != nil {
		return nil, said, err
	}
	// All objects take part, since one that the trial has not changed may read its Configs or share its routes.
	now, earlier := undo.Index(present), undo.Index(present)
	for i := range t.Spec.Before {
		key := t.Spec.Before[i].Key()
		if isOverridden(key) {
			said.leftAlone = append(said.leftAlone, undo.Ref(key)+", which is overridden")
			continue
		}
		o, note, err := without(changes[key], now[key], undo.Ref(key))
		if err != nil {
			return nil, said, err
		}
		if note != "" {
			said.leftAlone = append(said.leftAlone, note)
		}
		earlier[key] = o
		if o == nil {
			delete(earlier, key)
		}
	}
	p := undo.New(undo.Input{Good: earlier, Failed: now, Wanted: now, Unconfirmed: true})
	said.credentials = p.UndoneCredentials(now, sets.UndoneVariables)
	get := rollouts.LookUpIn(ctx, in, v1.ServiceKind.Name, v1.ClusterKind.Name)
	var result manifest.Plan
	for _, step := range p.Steps {
		if step.Stays {
			said.kept = append(said.kept, step.String())
		}
		change := manifest.Step{Key: step.Object, From: now[step.Object], To: p.Objects[step.Object]}
		switch from, to := change.From, change.To; {
		case from == to:
		case from == nil:
			ops, change.Action = append(ops, store.CreateOp(to)), manifest.Created
		case to == nil:
			ops, change.Action = append(ops, store.DeleteOp(from)), manifest.Deleted
		case len(meta.Diff(from, to)) > 0:
			ops, change.Action = append(ops, store.UpdateOp(to)), manifest.Configured
			if fence.Lifts(from, to, get) {
				said.unfenced = append(said.unfenced, undo.Ref(step.Object))
			}
		}
		if change.Action != "" {
			result.Steps = append(result.Steps, change)
		}
	}
	// A trial is undone whatever the checks of apply find, since the user may be locked out.
	for _, f := range manifest.Check(result, manifest.Options{}, manifest.StateOf(ctx, in)) {
		if f.Reason == manifest.KeyMissing || f.Reason == manifest.ReferenceBroken {
			said.warnings = append(said.warnings, f.Line())
		}
	}
	slices.SortStableFunc(ops, func(a, b store.Op) int { return cmp.Compare(a.Verb, b.Verb) }) // create objects before others refer to them, and delete last
	return ops, said, nil
}

// overridesFor returns a function that selects the objects which a trial has to leave alone. Only the trial of a source
// has any: a user's own trial of an overridden object is undone as usual.
func overridesFor(ctx context.Context, in store.Store, t *v1.Trial) (func(meta.Key) bool, error) {
	var overrides []v1.Override
	if t.Metadata.Annotations[runtimesets.TrialOf] != "" {
		clusters, err := manifest.ListKinds(ctx, in, v1.ClusterKind.Name)
		if err != nil {
			return nil, err
		}
		for _, c := range clusters {
			overrides = v1.Overrides(c.(*v1.Cluster))
		}
	}
	return func(key meta.Key) bool {
		return slices.ContainsFunc(overrides, func(o v1.Override) bool { return o.Object == key })
	}, nil
}

// without returns an object as it would be without a change, and names what others have done since. nil is no object.
func without(c v1.TrialChange, now meta.Object, name string) (_ meta.Object, leftAlone string, _ error) {
	switch {
	case now == nil && c.Is != nil && c.Was != nil:
		return nil, name + ", which was deleted since", nil
	case now == nil:
		return c.Was, "", nil
	case c.Is == nil && customkinds.IsTerminating(now):
		back := now.Clone()
		back.Meta().Deleted = time.Time{}
		return back, "", nil
	case c.Is == nil || !now.Meta().Deleted.IsZero():
		return now, name + ", which was created or deleted since", nil
	case c.Was == nil && meta.SpecChanged(c.Is, now):
		return now, name + ", which was changed since", nil
	case c.Was == nil:
		return nil, "", nil
	}
	back, err := revert(c, now)
	if back == nil && meta.SpecChanged(c.Was, now) {
		leftAlone = name + ", which was changed since"
	} else if back != nil && meta.SpecChanged(c.Was, back) {
		leftAlone = "later changes of " + name
	}
	return cmp.Or(back, now), leftAlone, err
}
