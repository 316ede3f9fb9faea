package v1

import (
	"crypto/sha256"
	"encoding/hex"
	"fmt"
	"time"

	"warren.io/warren/apis/meta"
)

// ContentRevision is a version of a Secret or Config, kept so that a service can be rolled back to it. It is deleted when no task and no
// Revision uses it, and with its Secret or Config.
type ContentRevision = meta.Resource[ContentRevisionSpec, ContentRevisionStatus]

// ContentRevisionSpec is immutable.
type ContentRevisionSpec struct {
	// Source is the Secret or Config, and its version.
	Source Source `json:"source"`
	// Config is the content of a Config.
	Config *ConfigSpec `json:"config,omitempty"`
	// Secret is the content of a Secret. It is stored encrypted, and not shown.
	Secret *SecretSpec `json:"secret,omitempty"`
}

// ContentRevisionStatus is empty in this release.
type ContentRevisionStatus struct{}

// Kind implements meta.Spec.
func (*ContentRevisionSpec) Kind() string { return "ContentRevision" }

// Default implements meta.Spec.
func (*ContentRevisionSpec) Default() {}

// Validate implements meta.Spec.
func (*ContentRevisionSpec) Validate(*meta.Problems, string) {}

// Secrets implements meta.SecretHolder.
func (s *ContentRevisionSpec) Secrets() map[string]*meta.Secret {
	if s.Secret == nil {
		return nil
	}
	return map[string]*meta.Secret{"spec.secret.content": &s.Secret.Content}
}

// Redact implements meta.Redacter, so that the kind counts as one with secrets, although not all of its objects have any.
func (*ContentRevisionSpec) Redact() {}

// ContentRevisionName returns the name under which a version is kept.
func ContentRevisionName(s Source) string {
	sum := sha256.Sum256(fmt.Append(nil, s.Key(), " ", s.Version))
	return hex.EncodeToString(sum[:10])
}

// NewContentRevision returns the present version of a Secret or Config.
func NewContentRevision(of meta.Object) *ContentRevision {
	s := Source{Kind: of.Key().Kind, Name: of.Key().Name, Version: ContentVersion(of)}
	r := meta.New[ContentRevision](ContentRevisionName(s))
	r.Metadata.Owner, r.Spec.Source = meta.OwnerOf(of), s
	switch o := of.Clone().(type) {
	case *Config:
		r.Spec.Config = &o.Spec
	case *Secret:
		o.Spec.Content.Sealed = "" // which is bound to the Secret
		r.Spec.Secret = &o.Spec
	}
	return r
}

// Object returns the Secret or Config as it was. It shares memory with the revision.
func (s *ContentRevisionSpec) Object() meta.Object {
	if s.Secret != nil {
		o := meta.New[Secret](s.Source.Name)
		o.Metadata.Generation, o.Spec = s.Source.Version, *s.Secret
		return o
	}
	o := meta.New[Config](s.Source.Name)
	if o.Metadata.Generation = s.Source.Version; s.Config != nil {
		o.Spec = *s.Config
	}
	return o
}

var contentRevisionColumns = []meta.Column{
	column("SOURCE", func(r *ContentRevision, _ time.Time) string { return r.Spec.Source.Key().String() }),
	column("VERSION", func(r *ContentRevision, _ time.Time) string { return fmt.Sprint(r.Spec.Source.Version) }),
	column("AGE", func(r *ContentRevision, now time.Time) string { return Age(r.Metadata.Created, now) }),
}

func contentRevisionIndex(o meta.Object) []meta.IndexEntry {
	return []meta.IndexEntry{{Index: BySource, Value: o.(*ContentRevision).Spec.Source.Key().String()}}
}
