package sets

import (
	"cmp"
	"fmt"
	"time"

	"warren.io/warren/apis/meta"
	v1 "warren.io/warren/apis/v1"
	"warren.io/warren/controllers/internal/rollback"
	"warren.io/warren/runtime/control"
)

// sourcePolicy says when the revisions of a set are applied, and what happens if they fail.
type sourcePolicy struct {
	source meta.Object // whose events these are
	noun   string      // for it in messages
	// inputs changes with everything of the source that matters here.
	inputs        string
	generation    int64
	onFailure     v1.SourceFailure
	healthTimeout time.Duration
	confirm       time.Duration
	// interval is how often manual changes are reverted, and refused revisions tried again. 0 means never.
	interval  time.Duration
	windows   []v1.Window
	timeZone  string
	suspended bool
}

// policyOf returns the policy of a set. It is read from the source, not copied, so that a suspension counts at once. ok is false if the
// source is gone.
func policyOf(tx *control.Tx, set *v1.Set) (p sourcePolicy, ok bool) {
	p = sourcePolicy{source: set, noun: "directory", healthTimeout: time.Duration(set.Spec.HealthTimeout)}
	switch owner := set.Metadata.Owner; owner.Kind {
	case v1.GitSourceKind.Name:
		s, ok := control.Get[v1.GitSource](tx, owner.Name)
		if !ok || s.Metadata.UID != owner.UID {
			return p, false
		}
		p = sourcePolicy{source: s, noun: "repository", inputs: Inputs(s), generation: s.Metadata.Generation,
			healthTimeout: time.Duration(s.Spec.HealthTimeout),
			confirm:       time.Duration(s.Spec.Confirm), interval: time.Duration(s.Spec.Interval), windows: s.Spec.Windows, timeZone: s.Spec.TimeZone}
	case v1.BundleKind.Name:
		b, ok := control.Get[v1.Bundle](tx, owner.Name)
		if !ok || b.Metadata.UID != owner.UID {
			return p, false
		}
		p = sourcePolicy{source: b, noun: "bundle", healthTimeout: time.Duration(b.Spec.HealthTimeout)}
	}
	p.onFailure, p.suspended = rollback.SettingsOf(tx, set)
	p.healthTimeout = cmp.Or(p.healthTimeout, time.Duration(v1.DefaultHealthTimeout))
	return p, true
}

// Inputs returns what a job depends on of its GitSource.
func Inputs(s *v1.GitSource) string {
	request := s.Metadata.Annotations[v1.AnnotationSyncAt]
	return fmt.Sprint(s.Metadata.UID, s.Metadata.Generation, v1.IsSuspended(s), request)
}
