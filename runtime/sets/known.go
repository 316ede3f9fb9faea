package sets

import (
	"cmp"
	"context"
	"errors"
	"maps"
	"slices"

	"warren.io/warren/apis/meta"
	v1 "warren.io/warren/apis/v1"
	"warren.io/warren/controllers/sets"
	"warren.io/warren/runtime/manifest"
)

var errUnsettled = errors.New("waits for the outcome of the last rollback")

// withoutKnownFailure returns a revision without the changes that were rolled back, unless they are to be tried again.
func (s Store) withoutKnownFailure(ctx context.Context, j sets.Job, whole revision) (revision, error) {
	failed, errFailed := s.objects(ctx, j.Known.Version)
	running, errRunning := s.objects(ctx, j.Set.Status.Applied)
	if err := errors.Join(errFailed, errRunning); IsTemporary(err) {
		return whole, err
	} else if err != nil {
		return whole, nil //nolint:nilerr // damaged manifests of the past must not block the way forward
	}
	h := history{failed: byKey(failed), running: byKey(running), wanted: byKey(whole.objects)}
	held := h.heldBack(j.Known.Cause, j.Known.Other)
	if len(held) == 0 {
		return whole, nil
	}
	if j.Known.Unsettled {
		return whole, errUnsettled
	}
	rest := revision{version: whole.version, objects: slices.Concat(
		slices.DeleteFunc(whole.objects, func(o meta.Object) bool { return held[o.Key()] }),
		slices.DeleteFunc(running, func(o meta.Object) bool { return !held[o.Key()] }))}
	for key := range held {
		rest.leftOut = append(rest.leftOut, refOf(key))
	}
	slices.Sort(rest.leftOut)
	return s.writeMixture(ctx, j.Set, rest)
}

// noteLeftOut adds a finding for each change that a new revision leaves out, in place of the warning of a retry.
func (s Store) noteLeftOut(ctx context.Context, set *v1.Set, objects []meta.Object, all []manifest.Finding) []manifest.Finding {
	known := sets.LastFailure(&set.Status)
	if known == nil {
		return all
	}
	failed, errFailed := s.objects(ctx, known.Version)
	running, errRunning := s.objects(ctx, set.Status.Applied)
	h := history{failed: byKey(failed), running: byKey(running), wanted: byKey(objects)}
	if isRetry := maps.EqualFunc(h.failed, h.wanted, sameManifest); isRetry || errFailed != nil || errRunning != nil {
		return all
	}
	held := h.heldBack(known.Cause, known.Other)
	all = slices.DeleteFunc(all, func(f manifest.Finding) bool { return held[f.Object] && f.Reason == manifest.RejectedRevision })
	for _, key := range slices.SortedFunc(maps.Keys(held), func(a, b meta.Key) int { return cmp.Compare(refOf(a), refOf(b)) }) {
		all = append(all, manifest.Finding{Reason: manifest.RejectedRevision, Object: key,
			Message: refOf(key) + ": is left out if its earlier version still serves, since this change was rolled back"})
	}
	return all
}

// IsAppliedInPart reports whether a set runs the revision with a number, but without a known failure.
func (s Store) IsAppliedInPart(ctx context.Context, name string, number int64) bool {
	set, err := s.Get(ctx, name)
	return err == nil && set.Status.Applied.Number == number && sets.IsLeftOut(set)
}

// staysLeftOut reports whether a commit has the manifests that were applied in part, and is no request to retry them.
// The first request for a commit is none: a pipeline syncs after every push, and a poll or a webhook may be faster.
func staysLeftOut(set *v1.Set, v v1.SetVersion) bool {
	was := set.Spec.Wanted
	isSecondRequest := v.Retry && was.Retry && v.Name == was.Name
	isCommit := set.Metadata.Owner.Kind == v1.GitSourceKind.Name
	return isCommit && sets.IsLeftOut(set) && v.Same(was) && !isSecondRequest
}

// history has the objects of a revision that has failed, of its rollback, and of a later revision.
type history struct{ failed, running, wanted map[meta.Key]meta.Object }

func (h history) isTakenBack(key meta.Key) bool { return !sameManifest(h.failed[key], h.running[key]) }

func (h history) isEdited(key meta.Key) bool { return !sameManifest(h.failed[key], h.wanted[key]) }

// heldBack returns the objects that stay as the rollback has left them, or none if the failure is to be tried again.
func (h history) heldBack(cause, other meta.Key) map[meta.Key]bool {
	if h.failed[cause] == nil || h.mayBeMended(cause) {
		return nil
	}
	suspect := needsOf(h.wanted, cause)
	var retried []meta.Key
	if h.mayBeMended(other) {
		retried = slices.DeleteFunc(needsOf(h.wanted, other), func(key meta.Key) bool { return slices.Contains(suspect, key) })
	}
	held, applied := map[meta.Key]bool{}, map[meta.Key]bool{}
	for _, objects := range []map[meta.Key]meta.Object{h.failed, h.running, h.wanted} {
		for key := range objects {
			switch {
			case isUnchanged(h.running[key], h.wanted[key]):
			case h.isEdited(key), slices.Contains(retried, key), key.Kind == v1.UpgradeKind.Name:
				applied[key] = true
			default:
				held[key] = true
			}
		}
	}
	if !slices.ContainsFunc(suspect, func(key meta.Key) bool { return held[key] }) {
		return nil
	}
	for key := range applied {
		if h.needsHeld(key, held) || h.breaksHeld(key, held) {
			return nil
		}
	}
	return held
}

// mayBeMended reports whether an object, or something that it uses, has changed since it has failed.
func (h history) mayBeMended(cause meta.Key) bool {
	needs := needsOf(h.wanted, cause)
	return slices.ContainsFunc(needs, func(key meta.Key) bool {
		isSource := key.Kind == v1.SecretKind.Name || key.Kind == v1.ConfigKind.Name
		if !isSource || h.failed[key] == nil || h.wanted[key] == nil || h.isTakenBack(key) {
			return h.isEdited(key)
		}
		return h.isEdited(key) && slices.ContainsFunc(needs, func(user meta.Key) bool { return h.readsEdit(user, key) })
	})
}

// readsEdit reports whether an object uses the keys of a Secret or Config that have changed.
func (h history) readsEdit(user, source meta.Key) bool {
	o := h.wanted[user]
	if o == nil || !slices.Contains(referencesOf(o), source) {
		return false
	}
	t := v1.TemplateOf(o)
	if t == nil || source == secretKey(t.ImageCredentials) {
		return true
	}
	for _, use := range t.SourceUses() {
		readsAll := use.Key == ""
		if use.From == source && (readsAll || valueOf(h.failed[source], use.Key) != valueOf(h.wanted[source], use.Key)) {
			return true
		}
	}
	return false
}

// valueOf returns a value in the manifest of a Secret or Config.
func valueOf(source meta.Object, key string) string {
	switch o := source.(type) {
	case *v1.Secret:
		return o.Spec.StringData.Values[key] + string(o.Spec.Data.Values[key])
	case *v1.Config:
		return o.Spec.Data[key] + string(o.Spec.BinaryData[key])
	}
	return ""
}

// needsHeld reports whether a change cannot do without one that is held back, as a new program without its migration.
func (h history) needsHeld(key meta.Key, held map[meta.Key]bool) bool {
	was, is := v1.TemplateOf(h.running[key]), v1.TemplateOf(h.wanted[key])
	isNewProgram := is != nil && (was == nil || was.Image != is.Image)
	return slices.ContainsFunc(needsOf(h.wanted, key), func(needed meta.Key) bool {
		return held[needed] && (isNewProgram || h.running[needed] == nil)
	})
}

// breaksHeld reports whether a change may not suit the earlier versions of the objects that are held back.
func (h history) breaksHeld(key meta.Key, held map[meta.Key]bool) bool {
	isService := key.Kind == v1.ServiceKind.Name
	for other := range held {
		mayBeRename := isService && other.Kind == key.Kind &&
			(h.running[key] == nil && h.wanted[other] == nil || h.wanted[key] == nil && h.running[other] == nil)
		isForNewVersion := h.wanted[key] == nil || key.Kind == v1.ConfigKind.Name && h.isTakenBack(key)
		if mayBeRename || isForNewVersion && slices.Contains(needsOf(h.running, other), key) {
			return true
		}
	}
	return false
}

// needsOf returns a key, and those of all that its object uses, depends on or routes to, directly or not.
func needsOf(objects map[meta.Key]meta.Object, key meta.Key) []meta.Key {
	all := []meta.Key{key}
	for i := 0; i < len(all); i++ {
		o := objects[all[i]]
		if o == nil {
			continue
		}
		direct := referencesOf(o)
		for _, on := range v1.DependenciesOf(o) {
			direct = append(direct, on.Key())
		}
		if svc, ok := o.(*v1.Service); ok && svc.Spec.NamespaceOwner() != "" {
			direct = append(direct, meta.Key{Kind: v1.ServiceKind.Name, Name: svc.Spec.NamespaceOwner()})
		}
		if ing, ok := o.(*v1.Ingress); ok {
			for _, name := range ing.Spec.Services() {
				direct = append(direct, meta.Key{Kind: v1.ServiceKind.Name, Name: name})
			}
		}
		for _, needed := range direct {
			if !slices.Contains(all, needed) {
				all = append(all, needed)
			}
		}
	}
	return all
}
