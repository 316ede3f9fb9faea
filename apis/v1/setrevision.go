package v1

import (
	"fmt"
	"time"

	"warren.io/warren/apis/meta"
)

// SetRevision holds the manifests of a revision of a Set, or a part of them, so that any leader can apply them or return to them without
// the source.
type SetRevision = meta.Resource[SetRevisionSpec, SetRevisionStatus]

// SetRevisionSpec is immutable. The parts of a revision, joined, are its objects as lines of JSON, compressed with gzip.
type SetRevisionSpec struct {
	// Set is the name of the set, and Number that of the first revision with these manifests.
	Set    string `json:"set"`
	Number int64  `json:"number"`
	// Content is as in the revision.
	Content string `json:"content"`
	// Plain is the part if the revision has no Secret, and Sealed otherwise. Neither is shown.
	Plain  Blob         `json:"plain,omitempty"`
	Sealed *meta.Secret `json:"sealed,omitempty"`
}

// SetRevisionStatus is empty in this release.
type SetRevisionStatus struct{}

// Kind implements meta.Spec.
func (*SetRevisionSpec) Kind() string { return "SetRevision" }

// Default implements meta.Spec.
func (*SetRevisionSpec) Default() {}

// Validate implements meta.Spec.
func (*SetRevisionSpec) Validate(*meta.Problems, string) {}

// Secrets implements meta.SecretHolder.
func (s *SetRevisionSpec) Secrets() map[string]*meta.Secret {
	if s.Sealed == nil {
		return nil
	}
	return map[string]*meta.Secret{"spec.sealed": s.Sealed}
}

// Redact implements meta.Redacter.
func (s *SetRevisionSpec) Redact() { s.Plain = nil }

// SetRevisionName returns the name of a part of some content, from 0.
func SetRevisionName(content string, part int) string { return fmt.Sprintf("%s-%d", content, part) }

// BySet is the index of SetRevisions by the name of their set.
const BySet = "set"

func setRevisionIndex(o meta.Object) []meta.IndexEntry {
	return []meta.IndexEntry{{Index: BySet, Value: o.(*SetRevision).Spec.Set}}
}

var setRevisionColumns = []meta.Column{
	column("SET", func(r *SetRevision, _ time.Time) string { return r.Spec.Set }),
	column("REVISION", func(r *SetRevision, _ time.Time) string { return fmt.Sprint(r.Spec.Number) }),
	column("AGE", func(r *SetRevision, now time.Time) string { return Age(r.Metadata.Created, now) }),
}
