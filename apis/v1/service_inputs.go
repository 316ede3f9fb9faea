package v1

import (
	"fmt"
	"maps"
	"slices"
	"strings"

	"warren.io/warren/apis/meta"
)

// ServiceInputs are what the reconciler has seen of the Secrets and Configs of a service.
type ServiceInputs struct {
	// Sources are those whose change replaces tasks, with their present versions.
	Sources []Source `json:"sources"`
	// Restored is the annotation rollout.warren.io/restored.
	Restored string `json:"restored,omitempty"`
	// Digest identifies the template together with the keys that it uses.
	Digest string `json:"digest"`
	// Template is the hash that tasks get for this digest. It stays when a key changes that the service does not use.
	Template string `json:"template"`
}

// AnnotationRestoredSources on a Service has it use earlier versions of Secrets and Configs, as in Config/web=5/7: version 5 for as long as the
// Config has version 7. Like the template that an undo has restored, it is gone when a manifest of the service is applied.
const AnnotationRestoredSources = "rollout.warren.io/restored"

// AnnotationUndone on a Service is the name of the rollout that a user has undone. The restored revision then gets the
// images that it ran, even if their tags have moved since.
const AnnotationUndone = "warren.io/undone"

// AnnotationUndoneTo goes with AnnotationUndone, and is the hash of the restored revision. The service gets another one
// if its Secrets or Configs have changed since.
const AnnotationUndoneTo = "warren.io/undone-to"

// FormatRestored returns the part of AnnotationRestoredSources for an earlier version of a Secret or Config.
func FormatRestored(earlier Source, now meta.Object) string {
	return fmt.Sprintf("%s=%d/%d", earlier.Key(), earlier.Version, ContentVersion(now))
}

// RestoredVersion returns the earlier version of a Secret or Config that a service is to use, or 0.
func RestoredVersion(s *Service, of meta.Object) int64 {
	for part := range strings.FieldsSeq(s.Metadata.Annotations[AnnotationRestoredSources]) {
		var earlier, now int64
		key, versions, _ := strings.Cut(part, "=")
		if _, err := fmt.Sscanf(versions, "%d/%d", &earlier, &now); err == nil && key == of.Key().String() && now == ContentVersion(of) {
			return earlier
		}
	}
	return 0
}

// UsedPart returns a Secret or Config without the keys that a template does not use.
func (t *TaskTemplate) UsedPart(o meta.Object) meta.Object {
	used := map[string]bool{}
	for _, use := range t.SourceUses() {
		if use.From == o.Key() {
			used[use.Key] = true
		}
	}
	if used[""] { // all of it
		return o
	}
	switch part := o.Clone().(type) {
	case *Secret:
		part.Spec.Keys = slices.DeleteFunc(part.Spec.Keys, func(k DataKey) bool { return !used[k.Name] })
		return part
	case *Config:
		maps.DeleteFunc(part.Spec.Data, func(key, _ string) bool { return !used[key] })
		maps.DeleteFunc(part.Spec.BinaryData, func(key string, _ Blob) bool { return !used[key] })
		return part
	}
	return o
}

// WantedTemplate returns the hash of the template that the reconciler has last seen wanted for a service, also after a rollback
// and while it waits for a job.
func WantedTemplate(s *Service) string {
	if r := s.Status.Rollout; r != nil && (r.Phase == RolledBack || AwaitedUpdates(s) != "") {
		return r.Template
	}
	return s.Status.Image.Template
}

// ObservesSources reports whether the status of a service is about the given versions of its Secrets and Configs, or later ones. get
// returns nil for one that is unknown.
func ObservesSources(s *Service, get func(meta.Key) meta.Object) bool {
	_, pinned := s.Spec.Sources()
	in := s.Status.Inputs
	if len(pinned) == 0 || s.Status.Conditions.Find(ConditionUpdated).Reason == ReasonSourceMissing {
		return true
	}
	if in != nil {
		for _, key := range pinned { // an optional one may be new
			if get(key) != nil && !s.Spec.Requires(key) && !slices.ContainsFunc(in.Sources, func(seen Source) bool { return seen.Key() == key }) {
				return false
			}
		}
		return in.Restored == s.Metadata.Annotations[AnnotationRestoredSources] && !slices.ContainsFunc(in.Sources, func(seen Source) bool {
			o := get(seen.Key())
			return o != nil && seen.Version < ContentVersion(o)
		})
	}
	var digests []string // the leader has not recorded any inputs yet
	for _, key := range pinned {
		o := get(key)
		if o == nil {
			return true
		}
		digests = append(digests, DigestOf(o))
	}
	return WantedTemplate(s) == TemplateHash(s, digests...)
}
