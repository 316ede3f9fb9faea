package manifest

import (
	"cmp"
	"context"
	"crypto/rand"
	"errors"
	"fmt"
	"slices"
	"strings"

	"warren.io/warren/apis/meta"
	v1 "warren.io/warren/apis/v1"
	"warren.io/warren/runtime/store"
)

// ErrNotTriable means that a change cannot be rolled back, so that it cannot wait for a confirmation. Use errors.Is.
var ErrNotTriable = errors.New("cannot be rolled back, so it cannot wait for confirmation")

// ErrUnconfirmed means that an object is part of a pending trial. Use errors.Is.
var ErrUnconfirmed = errors.New("is waiting to be confirmed")

// trialOf returns the trial that can roll back a plan, or nil if it changes nothing.
func trialOf(ctx context.Context, in store.Store, plan Plan, o Options) (*v1.Trial, error) {
	t := meta.New[v1.Trial](TrialName(o.Set))
	t.Spec.Within = meta.Duration(o.Confirm)
	for name, value := range o.Annotations {
		t.Metadata.Annotate(name, value)
	}
	var wrong []error
	var changes []v1.TrialChange
	for _, s := range plan.Steps {
		kind := s.Key.Kind
		if s.Action == Unchanged || isPermanent(s) {
			continue
		}
		if !slices.Contains(v1.Triable, kind) || kind == v1.NodeKind.Name && s.Action != Configured {
			wrong = append(wrong, fmt.Errorf("%s: %w: only a %s can; apply it first, without --confirm", s.Key, ErrNotTriable, strings.Join(v1.Triable, ", ")))
			continue
		}
		c := v1.TrialChange{Was: UserPart(s.From)}
		if s.Action != Deleted {
			c.Is = UserPart(s.To)
		}
		changes = append(changes, c)
		t.Spec.Before = append(t.Spec.Before, v1.TrialObject{Kind: kind, Name: s.Key.Name, New: s.From == nil, Was: fingerprint(c.Was), Is: fingerprint(c.Is)})
	}
	if err := errors.Join(wrong...); err != nil || len(changes) == 0 {
		return nil, err
	}
	if err := checkFree(ctx, in, t); err != nil {
		return nil, err
	}
	return t, t.Spec.SetChanges(changes)
}

// isPermanent reports whether the effect of a step stays after a rollback, since it creates data, a secret or a kind, runs a job or deletes a
// finished one, or only changes the set of an object.
func isPermanent(s Step) bool {
	switch kind := s.Key.Kind; {
	case slices.Contains(v1.Triable, kind):
		return false
	case kind == v1.UpgradeKind.Name: // it has a probation and a way back of its own
		return true
	case s.Action == Created:
		return slices.Contains([]string{v1.SecretKind.Name, v1.VolumeKind.Name, v1.JobKind.Name, v1.CustomResourceDefinitionKind.Name}, kind)
	case s.Action == Deleted && kind == v1.JobKind.Name: // created again, it would run again
		return s.From.(*v1.Job).Status.Finished()
	}
	return s.Action == Configured && !meta.SpecChanged(s.From, s.To)
}

// UserPart returns an object without the fields of the system, or nil for nil.
func UserPart(o meta.Object) meta.Object {
	if o == nil {
		return nil
	}
	k, _ := v1.Kinds.ByName(o.Key().Kind)
	out := o.Clone()
	meta.CopyStatus(out, k.New())
	m := out.Meta()
	*m = meta.Metadata{Name: m.Name, Labels: m.Labels, Annotations: m.Annotations}
	return out
}

// fingerprint identifies what replaces tasks: the template of a service, or the content of a Config.
func fingerprint(o meta.Object) string {
	switch o := o.(type) {
	case *v1.Service:
		return v1.TemplateHash(o)
	case *v1.Config:
		return v1.DigestOf(o)
	}
	return ""
}

// checkFree refuses to change objects of a pending trial: the order of the rollbacks would be undefined.
func checkFree(ctx context.Context, in store.Store, t *v1.Trial) error {
	trials, err := ListKinds(ctx, in, v1.TrialKind.Name)
	if err != nil {
		return err
	}
	for _, o := range trials {
		other, ok := o.(*v1.Trial)
		if !ok || !v1.TrialPending(other) {
			continue
		}
		for i := range other.Spec.Before {
			if key := other.Spec.Before[i].Key(); slices.ContainsFunc(t.Spec.Before, func(b v1.TrialObject) bool { return b.Key() == key }) {
				return fmt.Errorf("%s %w, or to be rolled back: warrenctl confirm %s, or warrenctl confirm --undo %s", key, ErrUnconfirmed, other.Metadata.Name, other.Metadata.Name)
			}
		}
	}
	return nil
}

// suffix is the length of the random part of a trial's name.
const suffix = 5

// TrialName returns a new name for a trial of a set.
func TrialName(set string) string {
	return strings.ToLower(cmp.Or(set, "change") + "-" + rand.Text()[:suffix])
}
