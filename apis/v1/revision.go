package v1

import (
	"cmp"
	"crypto/sha256"
	"encoding/hex"
	"encoding/json"
	"fmt"
	"maps"
	"slices"
	"strings"
	"time"

	"warren.io/warren/apis/meta"
)

// Revision is an earlier or the current template of a Service, to which it can be rolled back.
type Revision = meta.Resource[RevisionSpec, RevisionStatus]

// RevisionSpec is written by the reconciler when the template of a Service changes.
type RevisionSpec struct {
	// Service is the name of the service.
	Service string `json:"service"`
	// Number grows with each change. A revision that is restored gets a new number.
	Number int64 `json:"number"`
	// Hash identifies the template. Tasks have the same hash.
	Hash string `json:"hash"`
	// Cause says who made the change, and what it was, if known.
	Cause string `json:"cause,omitempty"`
	// RestartedAt is when a user last requested a restart.
	RestartedAt string `json:"restartedAt,omitempty"`
	// Sources are the Secrets and Configs that the tasks used, with versions for those whose change replaces tasks.
	Sources []Source `json:"sources,omitempty"`
	// Inputs is the digest in status.inputs of the service, where that differs from the hash.
	Inputs string `json:"inputs,omitempty"`
	// Template is the template of the tasks.
	Template TaskTemplate `json:"template"`
}

// RevisionStatus is written by the reconciler.
type RevisionStatus struct {
	// Good is set when tasks of this revision have been ready. A failed update is rolled back to the last good revision.
	Good bool `json:"good,omitempty"`
	// Image is what the image resolved to.
	Image ServiceImage `json:"image,omitzero"`
	// Failure is why the revision was rolled back.
	Failure string `json:"failure,omitempty"`
}

// MaxRevisions is the number of revisions that are kept for a service.
const MaxRevisions = 10

// Kind implements meta.Spec.
func (*RevisionSpec) Kind() string { return "Revision" }

// Default implements meta.Spec.
func (s *RevisionSpec) Default() { s.Template.Default() }

// Validate implements meta.Spec.
func (s *RevisionSpec) Validate(p *meta.Problems, at string) {
	s.Template.Validate(p, at+".template")
	if s.Service == "" {
		p.Add(at+".service", "is required")
	}
}

// RevisionName returns the name of the revision of a service with a template hash.
func RevisionName(service, hash string) string { return service + "-" + hash }

// Restore sets the template of a service, and with it the template hash, to those of the revision. The service keeps
// its internal, since no rollback may lift a fence.
func (r *RevisionSpec) Restore(s *Service) {
	internal := s.Spec.Internal
	s.Spec.TaskTemplate = *meta.CloneOf(&r.Template)
	s.Spec.Internal = internal
	for m := range s.Spec.AllMounts() {
		m.Share = nil // a first revision is copied from a task, and only tasks have shares
	}
	s.Metadata.Annotations = maps.Clone(s.Metadata.Annotations)
	s.Metadata.Annotate(AnnotationRestartedAt, r.RestartedAt)
}

// AnnotationSettings on a Revision is the RevisionSettings of its service as JSON, from when the revision was last
// numbered. An undo does not restore them, but warns if they have changed.
const AnnotationSettings = "warren.io/settings"

// RecordSettings writes AnnotationSettings.
func RecordSettings(r *Revision, s *Service) {
	data, _ := json.Marshal(RevisionSettings(s)) // strings can always be encoded
	r.Metadata.Annotate(AnnotationSettings, string(data))
}

// RecordedSettings returns what RecordSettings has written, or nil.
func RecordedSettings(r *Revision) (settings map[string]string) {
	if json.Unmarshal([]byte(r.Metadata.Annotations[AnnotationSettings]), &settings) != nil {
		return nil
	}
	return settings
}

// RevisionSettings returns the labels of a service and its fields outside the template. The keys are paths, and the
// values JSON.
func RevisionSettings(s *Service) map[string]string {
	fieldsOf := func(spec ServiceSpec) (fields map[string]json.RawMessage) {
		data, _ := json.Marshal(spec) // plain data can always be encoded
		_ = json.Unmarshal(data, &fields)
		return fields
	}
	settings, template := map[string]string{}, fieldsOf(ServiceSpec{TaskTemplate: s.Spec.TaskTemplate})
	for name, value := range fieldsOf(s.Spec) {
		if template[name] == nil {
			settings["spec."+name] = string(value)
		}
	}
	if len(s.Metadata.Labels) > 0 {
		labels, _ := json.Marshal(s.Metadata.Labels)
		settings["metadata.labels"] = string(labels)
	}
	return settings
}

// ChangedSince returns the Secrets and Configs of a revision that have changed since, like secret/db. get returns an object, or nil if it does not exist.
func (r *RevisionSpec) ChangedSince(get func(meta.Key) meta.Object) (names []string) {
	for _, s := range r.Sources {
		name := strings.ToLower(s.Kind) + "/" + s.Name
		if o := get(s.Key()); o == nil {
			names = append(names, name+" (removed)")
		} else if s.Version > 0 && s.Version != ContentVersion(o) {
			names = append(names, name)
		}
	}
	return names
}

// RevisionState returns the state of a revision in one word.
func RevisionState(r *Revision) string {
	switch {
	case r.Status.Failure != "":
		return "TakenBack"
	case r.Status.Good:
		return "Good"
	}
	return "New"
}

var revisionColumns = []meta.Column{
	column("SERVICE", func(r *Revision, _ time.Time) string { return r.Spec.Service }),
	column("REVISION", func(r *Revision, _ time.Time) string { return fmt.Sprint(r.Spec.Number) }),
	column("STATE", func(r *Revision, _ time.Time) string { return RevisionState(r) }),
	column("IMAGE", func(r *Revision, _ time.Time) string { return r.Spec.Template.Image }),
	column("AGE", func(r *Revision, now time.Time) string { return Age(r.Metadata.Created, now) }),
	wideColumn("DIGEST", func(r *Revision, _ time.Time) string { return shortDigest(r.Status.Image.Digest) }),
	wideColumn("SOURCES", func(r *Revision, _ time.Time) string {
		var all []string
		for _, s := range r.Spec.Sources {
			all = append(all, strings.TrimSuffix(fmt.Sprintf("%s/%s:%d", strings.ToLower(s.Kind), s.Name, s.Version), ":0"))
		}
		return cmp.Or(strings.Join(all, ","), "-")
	}),
	wideColumn("CAUSE", func(r *Revision, _ time.Time) string { return cmp.Or(r.Spec.Cause, "-") }),
}

// AnnotationRestartedAt on a Service is when somebody last requested a restart. It is part of the template hash: existing tasks are
// replaced one at a time, and the image is resolved again. Applying a file does not change it.
const AnnotationRestartedAt = "warren.io/restarted-at"

// TemplateHash identifies a template. Tasks with another hash than their service are outdated. It includes the digests of the Secrets
// and Configs whose change replaces tasks.
func TemplateHash(s *Service, digests ...string) string {
	data, err := json.Marshal(s.Spec.TaskTemplate)
	if err != nil {
		panic(err) // plain data can always be encoded
	}
	data = append(data, s.Metadata.Annotations[AnnotationRestartedAt]...)
	for _, d := range digests {
		data = append(append(data, '\n'), d...)
	}
	sum := sha256.Sum256(data)
	return hex.EncodeToString(sum[:6])
}

// hasTemplate reports whether a hash is the TemplateHash of a service with either value of internal.
func hasTemplate(s *Service, hash string) bool {
	twin := *s
	twin.Spec.Internal = !s.Spec.Internal
	return hash == TemplateHash(s) || hash == TemplateHash(&twin)
}

// DigestOf returns a digest of the content of a Secret or Config. Equal content has equal digests.
func DigestOf(o meta.Object) string {
	var what any
	switch o := o.(type) {
	case *Secret:
		what = o.Spec.Keys
	case *Config:
		what = o.Spec
	}
	h := sha256.New()
	_ = json.NewEncoder(h).Encode(what) // plain data can always be encoded
	return o.Key().String() + " " + hex.EncodeToString(h.Sum(nil))
}

// HasKey reports whether a Secret or Config has a key.
func HasKey(o meta.Object, key string) bool {
	switch o := o.(type) {
	case *Secret:
		return slices.ContainsFunc(o.Spec.Keys, func(k DataKey) bool { return k.Name == key })
	case *Config:
		_, text := o.Spec.Data[key]
		_, binary := o.Spec.BinaryData[key]
		return text || binary
	}
	return false
}

func revisionIndex(o meta.Object) []meta.IndexEntry {
	r := o.(*Revision)
	out := []meta.IndexEntry{{Index: ByService, Value: r.Spec.Service}}
	for _, s := range r.Spec.Sources {
		out = append(out, meta.IndexEntry{Index: BySource, Value: s.Key().String()})
	}
	return out
}
