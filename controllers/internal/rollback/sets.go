package rollback

import (
	"cmp"
	"slices"
	"strings"

	"warren.io/warren/apis/meta"
	v1 "warren.io/warren/apis/v1"
	"warren.io/warren/runtime/control"
)

// ConditionHeld is the condition of a Set whose failed revision cannot be rolled back.
const ConditionHeld = "Held"

// InPart ends the title of a partial revision.
const InPart = " (in part)"

// SettingsOf returns onFailure of a set, and whether its source is suspended.
func SettingsOf(tx *control.Tx, set *v1.Set) (onFailure v1.SourceFailure, suspended bool) {
	onFailure = set.Spec.OnFailure
	switch owner := set.Metadata.Owner; owner.Kind {
	case v1.GitSourceKind.Name:
		if s, ok := control.Get[v1.GitSource](tx, owner.Name); ok {
			onFailure = s.Spec.OnFailure
			suspended = v1.IsSuspended(s)
		}
	case v1.BundleKind.Name:
		if b, ok := control.Get[v1.Bundle](tx, owner.Name); ok {
			onFailure = b.Spec.OnFailure
		}
	}
	return cmp.Or(onFailure, v1.SourceRollback), suspended
}

// TemplateOf identifies the template of a service, whether or not it is restarted.
func TemplateOf(s *v1.Service) string { return v1.TemplateHash(&v1.Service{Spec: s.Spec}) }

// RolledBackFrom returns the failure for which a set runs an earlier revision now, or nil.
func RolledBackFrom(st *v1.SetStatus) *v1.SetFailure {
	if len(st.Failed) == 0 {
		return nil
	}
	f := &st.Failed[0]
	if f.Reason != v1.SourceUnhealthy || f.Version.Number <= st.Applied.Number || f.Version.Same(st.Applied) {
		return nil
	}
	return f
}

// IsRestored reports whether a service has its template from the rollback that its set is judging.
func IsRestored(st *v1.SetStatus, svc *v1.Service) bool {
	name := svc.Metadata.Name
	isKept := slices.ContainsFunc(st.Probations, func(p v1.SetProbation) bool { return slices.Contains(p.Services, name) })
	return RolledBackFrom(st) != nil && !isKept && st.Changed[name] == TemplateOf(svc)
}

// KeptIn names the objects that a revision has from later ones, as KIND/NAME.
func KeptIn(v v1.SetVersion) (refs []string) {
	for _, step := range v.Steps {
		if step.Stays && step.From+InPart != v.Title {
			refs = append(refs, strings.ToLower(step.Object.String()))
		}
	}
	return refs
}

// wasKept reports whether a revision to which a set may return has a service from one that has failed.
func wasKept(set *v1.Set, service string) bool {
	return slices.ContainsFunc(v1.SetVersions(set), func(v v1.SetVersion) bool { return slices.Contains(KeptIn(v), "service/"+service) })
}

// GoesBackAlone reports whether the reconciler rolls back a service whose update has failed. It does not while a
// set is in charge: two rollbacks of one change would go back too far, and could not be given up.
// isStranded makes a rollback the default also without a check.
func (j *Judge) GoesBackAlone(svc *v1.Service, isStranded bool) bool {
	explicit := svc.Spec.Update != nil && svc.Spec.Update.FailureAction != ""
	wants := svc.Spec.EffectiveUpdate().FailureAction == v1.Rollback || isStranded && !explicit
	set, ok := control.Get[v1.Set](j.Tx, svc.Metadata.Labels[v1.SetLabel])
	if !ok {
		return wants
	}
	st := &set.Status
	judged := st.Changed[svc.Metadata.Name] == TemplateOf(svc)
	switch onFailure, suspended := SettingsOf(j.Tx, set); {
	case onFailure == v1.SourceHold:
		return wants && explicit
	case suspended, st.Trial != "", st.Good.Content == "":
		return wants
	case IsReleased(set, svc):
		return wants || !explicit
	case st.Conditions.Find(ConditionHeld).Status == meta.True:
		exhausted := FailedRollbacks(st.Retry) >= MaxRetries
		return (wants || !explicit) && !(judged && exhausted)
	case RolledBackFrom(st) != nil:
		return (wants || !explicit) && (!judged || IsRestored(st, svc) && j.isUnproven(svc))
	case !judged && wasKept(set, svc.Metadata.Name): // also after a retry, or the next revision
		return wants || !explicit
	}
	return wants && (!judged || st.Good.Same(st.Applied))
}

// isUnproven reports whether the wanted revision of a service has failed before, or has never run well. A set restores
// such a one if the service had gone back alone, or if its node was down. Another outage is then no likely cause.
func (j *Judge) isUnproven(svc *v1.Service) bool {
	r, ok := control.Get[v1.Revision](j.Tx, v1.RevisionName(svc.Metadata.Name, v1.WantedTemplate(svc)))
	return ok && (!r.Status.Good || r.Status.Failure != "")
}
