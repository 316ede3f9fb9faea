package reconciler

import (
	"cmp"
	"fmt"
	"slices"
	"strings"

	"warren.io/warren/apis/meta"
	v1 "warren.io/warren/apis/v1"
	"warren.io/warren/controllers/internal/jobplan"
	"warren.io/warren/controllers/internal/trigger"
	"warren.io/warren/runtime/control"
)

// dependencies are the Secrets, Configs and volumes of a service, and its history.
type dependencies struct {
	sources   []v1.Source       // for new tasks
	digests   []string          // of pinned Secrets and Configs: a change replaces tasks
	exact     bool              // some of these are earlier versions
	inputs    *v1.ServiceInputs // for the status
	missing   string            // what does not exist, and how to create it; "" if nothing is missing
	exclusive []string          // volumes of which a new task has to be the only writer
	perSlot   []perSlot         // mounted volumes with perSlot, and remote ones
	history   history           // earlier templates
	lease     meta.Duration     // for the only writer of a remote volume
	trial     trial
	dependsOn *v1.DependencyStatus // for the status
	sharing
	ordering
}

// servicesUsing returns the services that refer to an object.
func servicesUsing(s *control.Snapshot, key meta.Key) []string {
	return trigger.Indexed(s, v1.ServiceKind, v1.BySource, key.String())
}

// restoringServices returns the services that use earlier versions of Secrets or Configs, if such a version is gone.
func restoringServices(s *control.Snapshot, key meta.Key) []string {
	if _, there := s.Get(key); there {
		return nil
	}
	return trigger.Names(s, v1.ServiceKind, func(svc *v1.Service) bool {
		r := svc.Status.Rollout
		return r != nil && r.Phase == v1.RolledBack || svc.Metadata.Annotations[v1.AnnotationRestoredSources] != ""
	})
}

// dependenciesOf returns the dependencies of a service, with the versions of Secrets and Configs of an earlier revision if one is given.
func dependenciesOf(tx *control.Tx, svc *v1.Service, earlier *v1.Revision) (s dependencies) {
	all, pinned := svc.Spec.Sources()
	found, seen := map[meta.Key]meta.Object{}, []v1.Source(nil)
	var used []string
	for _, key := range all {
		o := jobplan.SourceOf(tx, key)
		if o == nil && !svc.Spec.Requires(key) {
			continue
		}
		if o == nil {
			s.setMissing("%s %s does not exist; create it: warrenctl create %s %s --from-file KEY=FILE", strings.ToLower(key.Kind), key.Name, strings.ToLower(key.Kind), key.Name)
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
			used = append(used, digest)
		}
		found[key], s.sources = o, append(s.sources, source)
	}
	if len(seen) > 0 {
		s.inputs = &v1.ServiceInputs{Sources: seen, Restored: svc.Metadata.Annotations[v1.AnnotationRestoredSources], Digest: v1.TemplateHash(svc, used...)}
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

// earlierVersion returns the version of a Secret or Config that a revision had, or else that an undo has asked for. It returns nil if
// that is the present one, or was not kept.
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

// hashOf returns the hash for the tasks of a service. It is the hash that tasks with the same template and the same used keys have had.
// Otherwise it covers all keys, as in release 0.2, so that a leader of either release keeps the tasks of the other.
func (s *dependencies) hashOf(svc *v1.Service, all *history) string {
	if s.inputs != nil {
		if was := svc.Status.Inputs; was != nil && was.Digest == s.inputs.Digest {
			return was.Template
		}
		if i := slices.IndexFunc(all.all, func(r *v1.Revision) bool { return cmp.Or(r.Spec.Inputs, r.Spec.Hash) == s.inputs.Digest }); i >= 0 {
			return all.all[i].Spec.Hash
		}
	}
	return v1.TemplateHash(svc, s.digests...)
}

func (s *dependencies) setMissing(format string, args ...any) {
	if s.missing == "" {
		s.missing = fmt.Sprintf(format, args...)
	}
}

// template returns the hash for new tasks. While something is missing it is the last one, so that existing tasks stay.
func (w *observed) template() string {
	if w.missing != "" {
		return w.svc.Status.Image.Template
	}
	if w.history.hash != "" {
		return w.history.hash
	}
	return v1.TemplateHash(w.svc, w.digests...)
}

// reportMissing reports what prevents new tasks, instead of the progress of the update. The first time it is also an event.
func (d *planner) reportMissing() {
	d.explain(nil, "no task can be created: %s", d.missing)
	was := d.svc.Status.Conditions
	if was.Find(v1.ConditionUpdated).Message != d.missing {
		d.event(true, v1.ReasonSourceMissing, "no task can be created: %s", d.missing)
	}
	st := &d.status
	st.Updated = 0
	st.Conditions = was.With(st.Conditions.Find(v1.ConditionAvailable), d.now).
		With(meta.Condition{Type: v1.ConditionUpdated, Status: meta.False, Reason: v1.ReasonSourceMissing, Message: d.missing}, d.now)
}
