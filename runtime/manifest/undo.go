package manifest

import (
	"cmp"
	"errors"
	"fmt"
	"slices"
	"strings"

	"warren.io/warren/apis/meta"
	v1 "warren.io/warren/apis/v1"
	"warren.io/warren/runtime/policy/fence"
	"warren.io/warren/runtime/policy/projects"
	"warren.io/warren/runtime/policy/provenance"
	"warren.io/warren/runtime/policy/routing"
	"warren.io/warren/runtime/store"
)

// Errors of UndoTarget and RestoreRevision. Use errors.Is.
var (
	ErrNothingToUndo  = errors.New("has only one revision, so there is nothing to undo")
	ErrNoGoodRevision = errors.New("has no earlier good revision")
	ErrNoRevision     = errors.New("has no revision")
	ErrSourceNotKept  = errors.New("was not kept")
)

// RollbackOf returns the rollout of a service whose present spec was rolled back, or nil.
func RollbackOf(s *v1.Service) *v1.Rollout {
	if r := s.Status.Rollout; r != nil && r.Phase == v1.RolledBack {
		return r
	}
	return nil
}

// RevisionsOf returns the revisions of a service among some objects, the newest first.
func RevisionsOf(service string, objects []meta.Object) (all []*v1.Revision) {
	for _, o := range objects {
		if r, ok := o.(*v1.Revision); ok && r.Spec.Service == service {
			all = append(all, r)
		}
	}
	slices.SortFunc(all, func(a, b *v1.Revision) int { return cmp.Compare(b.Spec.Number, a.Spec.Number) })
	return all
}

func numbered(all []*v1.Revision, number int64) *v1.Revision {
	if i := slices.IndexFunc(all, func(r *v1.Revision) bool { return r.Spec.Number == number }); i >= 0 {
		return all[i]
	}
	return nil
}

// UndoTarget returns the revision with a number or, for 0, the last good one. all is the result of RevisionsOf.
func UndoTarget(s *v1.Service, all []*v1.Revision, to int64) (*v1.Revision, error) {
	if len(all) == 0 {
		return nil, fmt.Errorf("%s %w", refName(s.Key()), ErrNothingToUndo)
	}
	if r := RollbackOf(s); r != nil && to == 0 {
		to = r.To
	}
	if to != 0 {
		if r := numbered(all, to); r != nil {
			return r, nil
		}
		return nil, fmt.Errorf("%s %w %d", refName(s.Key()), ErrNoRevision, to)
	}
	for _, r := range all[1:] {
		if r.Status.Good && r.Status.Failure == "" {
			return r, nil
		}
	}
	return nil, fmt.Errorf("%s %w", refName(s.Key()), ErrNoGoodRevision)
}

// RestoreRevision changes a service back to a revision, and returns what the user has to know about its data, Secrets
// and Configs. get returns a Secret, a Config, a ContentRevision, a Service, a Volume or the Cluster, or nil.
func RestoreRevision(svc *v1.Service, r *v1.Revision, withSources bool,
	get func(meta.Key) meta.Object) (note string, err error) {
	if field := fence.Around(svc, get).Loophole(&svc.Spec.TaskTemplate, &r.Spec.Template); field != "" {
		p := meta.Problems{}
		p.Add("spec", "its fence would not hold with the %s of revision %d; if you mean that, apply the earlier manifest", field, r.Spec.Number)
		return "", &store.InvalidError{Key: svc.Key(), Problems: p}
	}
	if err := cmp.Or(checkRoutePasswords(svc, r, get), checkPrivateValues(svc, r)); err != nil {
		return "", err
	}
	warning := laterData(svc, r, get)
	note, err = restoreRevision(svc, r, withSources, get)
	if err != nil || warning == "" {
		return note, err
	}
	return strings.TrimPrefix(note+"; "+warning, "; "), nil
}

// checkRoutePasswords refuses an undo after which a route would answer 503, since its earlier login is gone.
func checkRoutePasswords(svc *v1.Service, r *v1.Revision, get func(meta.Key) meta.Object) error {
	for _, name := range routing.PasswordsFor(svc, r.Spec.Hash) {
		if get(meta.Key{Kind: v1.SecretKind.Name, Name: name}) == nil {
			p := meta.Problems{}
			p.Add("spec", "revision %d was deployed behind the passwords of secret/%s, which is gone; create it again, "+
				"or do without the checks of earlier versions: warrenctl annotate %s %s-", r.Spec.Number, name, refName(svc.Key()), routing.Annotation)
			return &store.InvalidError{Key: svc.Key(), Problems: p}
		}
	}
	return nil
}

// checkPrivateValues refuses an undo that would show viewers a variable which has moved to a Secret since.
func checkPrivateValues(svc *v1.Service, r *v1.Revision) error {
	isPrivate := map[string]bool{}
	for v := range svc.Spec.AllEnv() {
		isPrivate[v.Name] = isPrivate[v.Name] || v1.HoldsPrivateValues(meta.Key{Kind: v1.SecretKind.Name, Name: v.Secret})
	}
	for v := range svc.Spec.AllEnv() { // another container may have a plain one of that name
		isPrivate[v.Name] = isPrivate[v.Name] && v.Value == ""
	}
	for v := range r.Spec.Template.AllEnv() {
		if v.Value != "" && isPrivate[v.Name] {
			p := meta.Problems{}
			p.Add("spec", "revision %d has %s as plain text, which every viewer could read; apply the earlier files instead",
				r.Spec.Number, v.Name)
			return &store.InvalidError{Key: svc.Key(), Problems: p}
		}
	}
	return nil
}

// CheckUndoOnData refuses an undo to a revision that nobody has chosen, if its image would start on the data of a later
// one with no way back, which a service that asks for rollbacks has accepted, or if it would return to a volume that the
// service has left. get is that of RestoreRevision.
func CheckUndoOnData(svc *v1.Service, to *v1.Revision, get func(meta.Key) meta.Object) error {
	if left, present := formerVolume(svc, to); left != "" {
		return fmt.Errorf("%s: revision %d has volume %s, which lacks what was written to volume %s; copy the data first",
			refName(svc.Key()), to.Spec.Number, left, present)
	}
	asksForRollbacks := svc.Spec.Update != nil && svc.Spec.Update.FailureAction == v1.Rollback
	if text := laterData(svc, to, get); text != "" && !asksForRollbacks {
		return fmt.Errorf("%s: %s; copy the data first", refName(svc.Key()), text)
	}
	return nil
}

// formerVolume returns a volume that a revision writes where the service has another one now, and that one.
func formerVolume(svc *v1.Service, r *v1.Revision) (former, present string) {
	if svc.Status.Image.Template == r.Spec.Hash { // it runs already
		return "", ""
	}
	mounted := svc.Spec.Volumes()
	for then := range r.Spec.Template.AllMounts() {
		if _, stays := mounted[then.Volume]; stays || then.Volume == "" || then.ReadOnly {
			continue
		}
		for _, now := range mountsAt(svc, then.Target()) {
			if mounted[now.Volume] {
				return then.Volume, now.Volume
			}
		}
	}
	return "", ""
}

// laterData says that a revision brings another image to data of which no node takes a snapshot first. It may be "".
func laterData(svc *v1.Service, r *v1.Revision, get func(meta.Key) meta.Object) string {
	runsAlready := svc.Status.Image.Template == r.Spec.Hash
	if runsAlready || !hasRunOtherImage(svc, r) {
		return ""
	}
	if place := outsideOfSnapshots(svc, &r.Spec.Template, get); place != "" {
		return fmt.Sprintf("revision %d starts an earlier image on what a later one may have changed in %s, "+
			"of which there is no snapshot", r.Spec.Number, place)
	}
	return ""
}

func hasRunOtherImage(svc *v1.Service, r *v1.Revision) bool {
	last := provenance.ParseWriters(svc.Metadata.Annotations[provenance.WrittenBy]).LastOf(svc)
	image, runs, ran := r.Spec.Template.Image, svc.Status.Image.Digest, r.Status.Image.Digest
	areKnown := runs != "" && ran != ""
	tagHasMoved := svc.Spec.Image == image && areKnown && runs != ran
	return tagHasMoved || cmp.Or(last.Image, svc.Spec.Image) != image
}

// outsideOfSnapshots names a host path, a share or an upload that a service and an earlier template both write, or
// returns "".
func outsideOfSnapshots(svc *v1.Service, earlier *v1.TaskTemplate, get func(meta.Key) meta.Object) string {
	hasChangedFiles := cmp.Or(svc.Status.Nodes...) != "" && earlier.HasWritableSources()
	for _, m := range mountsOf(svc) {
		isCommon := earlier.CommonStorage(&v1.TaskTemplate{Mounts: []v1.Mount{m}}, true) != nil
		switch {
		case m.Writable && hasChangedFiles:
			return m.Target()
		case isCommon && m.HostPath != "":
			return m.HostPath
		case isCommon:
			if v, ok := get(meta.Key{Kind: v1.VolumeKind.Name, Name: m.Volume}).(*v1.Volume); ok && v.Spec.Remote() {
				return v.Spec.Source
			}
		}
	}
	return ""
}

func restoreRevision(svc *v1.Service, r *v1.Revision, withSources bool, get func(meta.Key) meta.Object) (note string, err error) {
	before := v1.TemplateHash(svc)
	// The image of a large directory can be read only with the keys of its time.
	withSources = withSources || !slices.Equal(svc.Spec.ArchiveImages(), r.Spec.Template.ArchiveImages())
	r.Spec.Restore(svc)
	asWritten := v1.TemplateHash(svc)
	projects.Complete(svc, svc)
	isFutile := asWritten != before && v1.TemplateHash(svc) == before
	if last := svc.Status.Rollout; last != nil && last.Template != r.Spec.Hash {
		svc.Metadata.Annotate(v1.AnnotationUndone, last.Name())
		svc.Metadata.Annotate(v1.AnnotationUndoneTo, r.Spec.Hash)
	}
	svc.Metadata.Annotate(v1.AnnotationPaused, "") // or the revision that is undone would serve on
	svc.Metadata.Annotate(v1.AnnotationRestoredSources, "")
	changed := strings.Join(r.Spec.ChangedSince(get), ", ")
	rolledBack := RollbackOf(svc) != nil && svc.Status.Rollout.To == r.Spec.Number
	switch {
	case changed == "" && isFutile:
		p := meta.Problems{}
		p.Add("spec", "revision %d lacks only what Warren adds for a limited user, which no undo takes back", r.Spec.Number)
		return "", &store.InvalidError{Key: svc.Key(), Problems: p}
	case changed == "":
		return "", nil
	case !withSources && before != v1.TemplateHash(svc) && !rolledBack:
		return fmt.Sprintf("revision %d used other versions of %s; their current content is kept, unless you add --with-sources", r.Spec.Number, changed), nil
	}
	var parts []string
	for _, source := range r.Spec.Sources {
		now := get(source.Key())
		if now != nil && (source.Version == 0 || source.Version == v1.ContentVersion(now)) {
			continue
		}
		if now == nil || get(meta.Key{Kind: v1.ContentRevisionKind.Name, Name: v1.ContentRevisionName(source)}) == nil {
			lost := fmt.Errorf("the version of %s that revision %d used %w",
				refName(source.Key()), r.Spec.Number, ErrSourceNotKept)
			if withSources || before == v1.TemplateHash(svc) {
				return "", lost
			}
			return lost.Error() + "; the current content is kept", nil
		}
		parts = append(parts, v1.FormatRestored(source, now))
	}
	svc.Metadata.Annotate(v1.AnnotationRestoredSources, strings.Join(parts, " "))
	return fmt.Sprintf("its tasks get %s as in revision %d, until the service is applied again or that changes", changed, r.Spec.Number), nil
}

// ReplacesTasks reports whether a change of a service replaces all its tasks, by a new template or by a restart.
func ReplacesTasks(from, to *v1.Service) bool {
	return !fence.SameTemplate(from, to) || v1.RestartedUpTo(to) > v1.RestartedUpTo(from)
}
