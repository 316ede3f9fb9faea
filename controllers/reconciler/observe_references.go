package reconciler

import (
	"cmp"
	"fmt"
	"slices"
	"strings"

	"warren.io/warren/apis/meta"
	v1 "warren.io/warren/apis/v1"
	"warren.io/warren/controllers/internal/bounds"
	"warren.io/warren/controllers/internal/jobplan"
	"warren.io/warren/runtime/control"
	"warren.io/warren/runtime/policy/ties"
)

// references are the Secrets, Configs and volumes that a template names.
type references struct {
	missing string // what does not exist or is not granted, and how to get it; "" if nothing is missing

	sources []v1.Source       // for new tasks
	digests []string          // of pinned Secrets and Configs: a change replaces tasks
	used    []string          // like digests, but only of the keys that the template uses
	exact   bool              // some of these are earlier versions
	inputs  *v1.ServiceInputs // for the status

	exclusive []string      // volumes of which a new task has to be the only writer
	perSlot   []perSlot     // mounted volumes with perSlot, and remote ones
	lease     meta.Duration // for the only writer of a remote volume
}

// referencesOf returns the references of a service, with the versions of Secrets and Configs of an earlier revision
// if one is given.
func referencesOf(tx *control.Tx, svc *v1.Service, earlier *v1.Revision) (s references) {
	s.missing = bounds.Of(tx, svc).Lacking()
	all, pinned := svc.Spec.Sources()
	found, seen := map[meta.Key]meta.Object{}, []v1.Source(nil)
	for _, key := range all {
		o := jobplan.SourceOf(tx, key)
		if o == nil && !svc.Spec.Requires(key) {
			continue
		}
		if o == nil {
			s.setMissing("%s %s does not exist; create it: warrenctl create %s %s --from-file KEY=FILE",
				strings.ToLower(key.Kind), key.Name, strings.ToLower(key.Kind), key.Name)
			continue
		}
		source := v1.Source{Kind: key.Kind, Name: key.Name}
		if slices.Contains(pinned, key) {
			source.Version = v1.ContentVersion(o)
			seen = append(seen, source)
			if ranWithout(earlier, key) {
				s.exact = true
				continue
			}
			if then := earlierVersion(tx, svc, o, earlier); then != nil {
				o, source.Version, s.exact = then, v1.ContentVersion(then), true
			}
			digest := v1.DigestOf(o)
			s.digests = append(s.digests, digest)
			if part := svc.Spec.UsedPart(o); part != o {
				digest = v1.DigestOf(part)
			}
			s.used = append(s.used, digest)
		}
		found[key], s.sources = o, append(s.sources, source)
	}
	if len(seen) > 0 {
		s.inputs = &v1.ServiceInputs{Sources: seen, Restored: svc.Metadata.Annotations[v1.AnnotationRestoredSources],
			Digest: v1.TemplateHash(svc, s.used...)}
	}
	s.checkVolumes(tx, svc)
	for _, use := range svc.Spec.SourceUses() {
		if o := found[use.From]; o != nil && use.Key != "" && !use.Optional && !v1.HasKey(o, use.Key) {
			s.setMissing("%s %s has no key %s, which %s names; add it there, or name another one",
				strings.ToLower(use.From.Kind), use.From.Name, use.Key, use.Place)
		}
	}
	return s
}

// ranWithout reports whether an optional Secret or Config did not exist yet for a revision, which may be nil.
func ranWithout(r *v1.Revision, key meta.Key) bool {
	return r != nil && !r.Spec.Template.Requires(key) && !slices.ContainsFunc(r.Spec.Sources, func(s v1.Source) bool { return s.Key() == key })
}

// earlierVersion returns the version of a Secret or Config that a revision had, or else that an undo has asked for.
// It returns nil if that is the present one, or was not kept.
func earlierVersion(tx *control.Tx, svc *v1.Service, now meta.Object, of *v1.Revision) meta.Object {
	want := v1.Source{Kind: now.Key().Kind, Name: now.Key().Name, Version: v1.RestoredVersion(svc, now)}
	if of != nil {
		if i := slices.IndexFunc(of.Spec.Sources, func(s v1.Source) bool { return s.Key() == now.Key() && s.Version > 0 }); i >= 0 {
			want.Version = of.Spec.Sources[i].Version
		}
	}
	if want.Version == 0 || want.Version == v1.ContentVersion(now) {
		return nil
	}
	if r, ok := control.Get[v1.ContentRevision](tx, v1.ContentRevisionName(want)); ok {
		return r.Spec.Object()
	}
	return nil
}

// restorable reports whether all versions of Secrets and Configs that a revision had are there.
func restorable(tx *control.Tx, r *v1.Revision) bool {
	return !slices.ContainsFunc(r.Spec.Sources, func(s v1.Source) bool {
		now := jobplan.SourceOf(tx, s.Key())
		_, kept := control.Get[v1.ContentRevision](tx, v1.ContentRevisionName(s))
		return now == nil || s.Version > 0 && s.Version != v1.ContentVersion(now) && !kept
	})
}

// exactHash returns the hash for the template of a service. It is the hash that tasks with the same template and the same
// used keys have had. Otherwise it covers all keys.
func (s *references) exactHash(svc *v1.Service, all *history) string {
	if s.inputs != nil {
		digest := v1.TemplateHash(svc, s.used...)
		if was := svc.Status.Inputs; was != nil && was.Digest == digest {
			return was.Template
		}
		if i := slices.IndexFunc(all.all, func(r *v1.Revision) bool { return cmp.Or(r.Spec.Inputs, r.Spec.Hash) == digest }); i >= 0 {
			return all.all[i].Spec.Hash
		}
	}
	return v1.TemplateHash(svc, s.digests...)
}

func (s *references) setMissing(format string, args ...any) {
	if s.missing == "" {
		s.missing = fmt.Sprintf(format, args...)
	}
}

// checkVolumes finds the first missing volume of a template, and those of which a task has to be the only writer.
func (s *references) checkVolumes(tx *control.Tx, svc *v1.Service) {
	writes := svc.Spec.Volumes()
	for _, name := range meta.SortedKeys(writes) {
		switch v, ok := control.Get[v1.Volume](tx, name); {
		case isAnonymous(tx, svc, name, v):
			s.checkAnonymousVolumes(tx, svc, name)
		case !ok:
			s.setMissing("volume %s does not exist; create it: warrenctl create volume %s", name, name)
		case !v.Metadata.Deleted.IsZero():
			s.setMissing("volume %s is being deleted", name)
		case writes[name] && v.Spec.Access == v1.ManyReaders:
			s.setMissing("volume %s has access ManyReaders, so it is read-only; write readOnly: true at its mount", name)
		case v.Spec.Remote() && seeds(&svc.Spec.TaskTemplate, name):
			s.setMissing("volume %s is on a server, and only local volumes are filled; leave out seed at its mount", name)
		case v.Spec.PerSlot || v.Spec.Remote():
			s.checkSlotVolumes(tx, svc, v)
		case writes[name]:
			if v.Spec.Access == v1.SingleWriter {
				s.exclusive = append(s.exclusive, name)
			}
			s.checkSuperseded(tx, svc, v)
		}
	}
}

// checkSuperseded keeps a service from a volume that it has left, beside one that it has written since.
func (s *references) checkSuperseded(tx *control.Tx, svc *v1.Service, v *v1.Volume) {
	get := func(name string) (*v1.Volume, bool) { return control.Get[v1.Volume](tx, name) }
	companion, successor := ties.Superseded(v, svc.Metadata.Name, get)
	if companion != "" && svc.Spec.Volumes()[companion] {
		s.setMissing("volume %[1]s is older than volume %[2]s, which was since written with volume %[3]s; mount that one, or stop "+
			"the service and copy it: warrenctl volume export %[3]s | warrenctl volume import %[1]s -", v.Metadata.Name, companion, successor)
	}
}

func seeds(t *v1.TaskTemplate, volume string) bool {
	for m := range t.AllMounts() {
		if m.Volume == volume && m.Seed.Secret != "" {
			return true
		}
	}
	return false
}

// perSlot is a volume with perSlot or an anonymous one, and which volumes of slots exist; or a remote volume.
type perSlot struct {
	*v1.Volume
	there     map[string]bool
	anonymous bool
}

// checkSlotVolumes checks the volumes of the slots of a service. Another volume of the same name is in the way.
func (s *references) checkSlotVolumes(tx *control.Tx, svc *v1.Service, pattern *v1.Volume) {
	own := perSlot{Volume: pattern, there: map[string]bool{}}
	alone := pattern.Spec.Access == v1.SingleWriter && svc.Spec.Volumes()[pattern.Metadata.Name]
	if pattern.Spec.Remote() && alone {
		s.lease = jobplan.Lease(tx)
	}
	if !pattern.Spec.PerSlot {
		s.perSlot = append(s.perSlot, own)
		if alone {
			s.exclusive = append(s.exclusive, pattern.Metadata.Name)
		}
		return
	}
	for _, name := range slotVolumes(tx, svc, pattern.Metadata.Name) {
		v, ok := control.Get[v1.Volume](tx, name)
		switch why := meta.CheckName(name); {
		case why != "":
			s.setMissing("volume %s has perSlot, and the name of the one called %s %s; use a shorter name",
				pattern.Metadata.Name, name, why)
		case !ok:
		case v.Spec.SlotOf != pattern.Metadata.Name:
			s.setMissing("volume %s has perSlot, and volume %s, which already exists, is not one of its per-slot volumes; delete or rename either",
				pattern.Metadata.Name, name)
		case !v.Metadata.Deleted.IsZero():
			s.setMissing("volume %s is being deleted", name)
		default:
			own.there[name] = true
		}
		if alone {
			s.exclusive = append(s.exclusive, name)
		}
	}
	s.perSlot = append(s.perSlot, own)
}

func slotVolumes(tx *control.Tx, svc *v1.Service, pattern string) (names []string) {
	if svc.Spec.Mode == v1.Global {
		for _, n := range control.List[v1.Node](tx) {
			names = append(names, v1.SlotVolumeName(pattern, 0, n.Metadata.Name))
		}
		return names
	}
	for i := range *svc.Spec.Replicas {
		names = append(names, v1.SlotVolumeName(pattern, i+1, ""))
	}
	return names
}

// isAnonymous reports whether each replica has its own volume in the place of one that the template names. v is nil
// if that does not exist. The annotation is no part of the template, so after a rollback only the volume of the
// second replica may tell.
func isAnonymous(tx *control.Tx, svc *v1.Service, name string, v *v1.Volume) bool {
	if svc.Spec.Mode == v1.Global || v != nil && (v.Spec.Access != v1.SingleWriter || v.Spec.PerSlot || v.Spec.Remote()) {
		return false
	}
	if slices.Contains(strings.Fields(svc.Metadata.Annotations[v1.AnnotationAnonymousVolumes]), name) {
		return true
	}
	if *svc.Spec.Replicas < 2 {
		return false
	}
	_, ok := control.Get[v1.Volume](tx, anonymousVolumeName(name, slot{number: 2}))
	return ok
}

// checkAnonymousVolumes finds out which replicas have their volume already.
func (s *references) checkAnonymousVolumes(tx *control.Tx, svc *v1.Service, first string) {
	own := perSlot{Volume: meta.New[v1.Volume](first), there: map[string]bool{}, anonymous: true}
	for i := range *svc.Spec.Replicas {
		name := anonymousVolumeName(first, slot{number: i + 1})
		v, ok := control.Get[v1.Volume](tx, name)
		own.there[name] = ok
		if ok && !v.Metadata.Deleted.IsZero() {
			s.setMissing("volume %s is being deleted", name)
		}
		s.exclusive = append(s.exclusive, name)
	}
	s.perSlot = append(s.perSlot, own)
}
