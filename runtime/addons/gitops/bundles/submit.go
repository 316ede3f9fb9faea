package bundles

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strconv"
	"strings"
	"time"

	"warren.io/warren/apis/meta"
	v1 "warren.io/warren/apis/v1"
	"warren.io/warren/runtime/addons/gitops/sets"
	"warren.io/warren/runtime/control"
	"warren.io/warren/runtime/manifest"
	"warren.io/warren/runtime/store"
)

// setError is why the set of a bundle has not taken it. controllers/addons/gitops reports that.
type setError struct{ error }

func (x *operation) set() string { return v1.BundleSetPrefix + x.in.Name }

// isApplied reports whether the cluster has the bundle, and refuses one that is older.
func (x *operation) isApplied(ctx context.Context) (bool, error) {
	if s := x.source.Status; s.Number != x.in.Number || s.Digest != x.in.Digest {
		return false, x.checkNumber(x.source)
	}
	set, err := x.Sets.Get(ctx, x.set())
	if errors.Is(err, store.ErrNotFound) {
		return true, nil
	} else if err != nil {
		return false, err
	}
	i := slices.IndexFunc(set.Status.Failed, func(f v1.SetFailure) bool { return f.Version.Digest == x.in.Digest })
	if i >= 0 && !x.retries {
		return false, setError{fmt.Errorf("%s\ntry: warrenctl bundle apply FILE, to try it again", set.Status.Failed[i].Message)}
	}
	return i < 0, nil
}

func (x *operation) request(ctx context.Context, objects []meta.Object) sets.Request {
	v := x.version(x.in.Number, x.out.Signer, len(objects))
	v.Digest, v.Made, v.Prune, v.Retry = x.in.Digest, x.in.Made, x.in.Prune, true
	if by := store.Author(ctx); by != "" {
		v.By += ", brought by " + by
	}
	r := sets.Request{Source: sets.Source{Set: x.set(), Owner: x.source}, Version: v, Objects: objects, Files: x.files, Again: true,
		Check: x.checkSet}
	if was := x.source.Status; was.Number != 0 {
		earlier := x.version(was.Number, was.Signer, was.Objects)
		r.Earlier = v1.SetStatus{Applied: earlier, AppliedAt: was.Applied, Good: earlier}
	}
	return r
}

func (x *operation) version(number int64, signer string, objects int) v1.SetVersion {
	return v1.SetVersion{Name: strconv.FormatInt(number, 10), Title: fmt.Sprintf("bundle %d", number), Author: signer, Signer: signer,
		Subject: fmt.Sprintf("%d objects", objects), By: fmt.Sprintf("bundle %s %d of %s", x.in.Name, number, signer)}
}

// submitted means that the set has the bundle already, as the revision with this number.
type submitted int64

func (submitted) Error() string { return "the bundle has already been submitted" }

// checkSet refuses the bundle if another manager has submitted a newer one, which the status of the Bundle may not show yet.
func (x *operation) checkSet(ctx context.Context, set *v1.Set) ([]store.Op, error) {
	wanted := set.Spec.Wanted
	refused := set.Status.Observed == wanted.Number && set.Status.Conditions.Find(v1.ConditionApplied).Reason == v1.SourceRefused
	switch number, _ := strconv.ParseInt(wanted.Name, 10, 64); {
	case refused:
	case wanted.Digest == x.in.Digest && (set.Status.FailureOf(wanted) == nil || !x.retries):
		return nil, submitted(wanted.Number)
	case wanted.Digest != x.in.Digest && number >= x.in.Number:
		return nil, fmt.Errorf("%w: this is bundle %s %d, and the cluster has %d", errOutdated, x.in.Name, x.in.Number, number)
	}
	source, err := x.unchangedSource(ctx)
	if err != nil {
		return nil, err
	}
	return []store.Op{{Verb: store.Check, Key: source.Key(), Guard: source.Metadata.Revision}}, nil
}

// preview returns why the manifests would be refused, and notes what they would change.
func (x *operation) preview(ctx context.Context, objects []meta.Object) error {
	if len(objects) == 0 {
		return nil
	}
	plan, err := x.Sets.Preview(ctx, x.request(ctx, objects))
	if errors.Is(err, manifest.ErrPruneTooMuch) && x.in.Tree != nil { // unpacked in another directory, a project would have other names
		return fmt.Errorf("%w\ntry: if that is intended, warrenctl delete those objects, and then apply the bundle again", err)
	} else if errors.Is(err, manifest.ErrPruneTooMuch) {
		return fmt.Errorf("%w\ntry: if that is intended, tar -xf FILE manifests, warrenctl apply -R -f manifests --set %s --prune --force, and then apply the bundle again", err, x.set())
	}
	for _, f := range plan.Findings {
		x.out.Notes = append(x.out.Notes, f.Message)
	}
	x.out.Steps = nil
	for _, s := range plan.Steps {
		if s.Key == x.source.Key() && s.Action == manifest.Deleted {
			return fmt.Errorf("%w: the bundle would delete %s, without which the cluster accepts no further bundles; add it back to the manifests", store.ErrForbidden, s.Key)
		}
		x.out.Steps = append(x.out.Steps, fmt.Sprintf("%s %s", strings.ToLower(s.Key.String()), s.Action))
	}
	return errors.Join(err, checkKeys(objects))
}

// applyTimeout limits the wait for the leader.
const applyTimeout = 2 * time.Minute

// submit submits the manifests, and waits until they are applied and the Bundle says so.
func (x *operation) submit(ctx context.Context, objects []meta.Object) error {
	if _, err := x.unchangedSource(ctx); err != nil {
		return err
	}
	if err := x.preview(ctx, objects); err != nil { // the images may have taken long
		return err
	}
	r := x.request(ctx, objects)
	if len(objects) == 0 {
		return x.recordApplied(ctx, r.Version)
	}
	return x.await(ctx, r)
}

func (x *operation) await(ctx context.Context, r sets.Request) error {
	number, err := x.Sets.Submit(ctx, r)
	if by := submitted(0); errors.As(err, &by) {
		number, x.out.Again, x.out.Steps = int64(by), true, nil
	} else if err != nil {
		return err
	}
	is, err := x.awaitDecision(ctx, r.Set, number)
	ctx, cancel := context.WithTimeout(ctx, applyTimeout)
	defer cancel()
	if err == nil && is.Status != meta.True {
		if !x.Sets.IsAppliedInPart(ctx, r.Set, number) {
			return setError{errors.New(is.Message)}
		}
		x.out.Notes = append(x.out.Notes, is.Message)
		x.out.Steps = nil // they are those of the whole bundle
	}
	if err == nil {
		err = sets.Until(ctx, x.Store, x.source.Key(), func(o meta.Object) bool { return o.(*v1.Bundle).Status.Number >= x.in.Number })
	}
	if err != nil {
		return fmt.Errorf("the cluster has accepted the bundle, but has not applied it yet: %w\ntry: warrenctl describe bundle/%s", err, x.in.Name)
	}
	return nil
}

// awaitDecision returns the condition Applied of a revision. Downloads may take as long as a user waits for them, but a
// directory has to notice a later bundle, and so comes back to this one.
func (x *operation) awaitDecision(ctx context.Context, set string, number int64) (meta.Condition, error) {
	for {
		limited, cancel := context.WithTimeout(ctx, applyTimeout)
		is, err := x.Sets.Await(limited, set, number)
		if !errors.Is(err, sets.ErrDownloading) {
			cancel()
			return is, err
		}
		switch {
		case is.Reason != v1.SourcePending:
			cancel()
			return is, nil
		case x.retries:
			err = x.Sets.AwaitImages(ctx, set, number)
		default:
			err = x.Sets.AwaitImages(limited, set, number)
		}
		cancel()
		if err != nil {
			return is, fmt.Errorf("%w: %w", sets.ErrDownloading, err)
		}
	}
}

// unchangedSource returns the Bundle, unless it allows other signers by now, or has a newer bundle.
func (x *operation) unchangedSource(ctx context.Context) (*v1.Bundle, error) {
	o, err := x.Store.Get(ctx, x.source.Key())
	if err != nil {
		return nil, err
	}
	now := o.(*v1.Bundle)
	if now.Metadata.Generation != x.source.Metadata.Generation || now.Metadata.UID != x.source.Metadata.UID {
		return nil, fmt.Errorf("%s was changed in the meantime; apply the bundle again", now.Key())
	}
	if now.Status.Digest == x.in.Digest {
		return now, nil
	}
	return now, x.checkNumber(now)
}

// recordApplied records a bundle that is no revision of a set, since it has only images.
func (x *operation) recordApplied(ctx context.Context, v v1.SetVersion) error {
	return store.RetryOnConflict(store.RetryForever, func() error {
		o, err := x.Store.Get(ctx, x.source.Key())
		if err != nil {
			return err
		}
		now, at := o.Clone().(*v1.Bundle), time.Now().UTC()
		if now.Status.Number >= x.in.Number {
			return nil // by another manager, or by a commit whose answer was lost
		}
		applied := meta.Condition{Type: v1.ConditionApplied, Status: meta.True, Reason: v1.SourceApplied, Message: "the cluster already matches the bundle"}
		now.Status = v1.BundleStatus{Number: x.in.Number, Digest: v.Digest, Signer: v.Signer, Made: v.Made, Applied: at,
			Conditions: now.Status.Conditions.With(applied, at)}
		if _, err = x.Store.Commit(ctx, store.UpdateOp(now)); err == nil {
			x.Record(ctx, control.Event{About: now.Key(), Reason: v1.SourceApplied, Message: v.About() + ": " + v.Subject})
		}
		return err
	}, store.ErrUnknown)
}
