package v1

import (
	"encoding/json"
	"fmt"
	"time"

	"warren.io/warren/apis/meta"
)

// CustomResource is the stored form of an object of a declared kind.
type CustomResource = meta.Resource[CustomResourceSpec, CustomResourceStatus]

// CustomResourceKind describes the kind CustomResource.
var CustomResourceKind = meta.Define[CustomResourceSpec, CustomResourceStatus](meta.Kind{UserWrites: true, Columns: []meta.Column{
	column("AGE", func(r *CustomResource, now time.Time) string { return Age(r.Metadata.Created, now) }),
}})

// CustomResourceSpec follows the declared schema.
type CustomResourceSpec struct{ JSONObject }

// CustomResourceStatus is written by the kind's controller.
type CustomResourceStatus struct {
	// ObservedGeneration is the generation that the status describes.
	ObservedGeneration int64 `json:"observedGeneration,omitempty"`
	// Conditions report the object's health.
	Conditions meta.Conditions `json:"conditions,omitempty"`
	// JSONObject has all other fields. In JSON they are next to the conditions.
	JSONObject
}

// Kind implements meta.Spec.
func (*CustomResourceSpec) Kind() string { return "CustomResource" }

// Default implements meta.Spec.
func (*CustomResourceSpec) Default() {}

// Validate implements meta.Spec. The schema is checked by the API, which knows the definition.
func (*CustomResourceSpec) Validate(*meta.Problems, string) {}

// CheckMetadata implements meta.MetadataChecker.
func (s *CustomResourceSpec) CheckMetadata(p *meta.Problems, m *meta.Metadata) {
	kind := meta.Key{Kind: s.Kind(), Name: m.Name}.Unwrap().Kind
	switch {
	case kind == s.Kind():
		p.Add("kind", "write the declared kind, such as Camera, with the apiVersion %s", meta.CustomAPIVersion)
	case isBuiltIn(kind):
		p.Add("apiVersion", "%s is a built-in kind; write %s", kind, meta.APIVersion)
	default:
		checkKindName(p, "kind", kind)
	}
}

// MarshalJSON implements json.Marshaler.
func (s CustomResourceStatus) MarshalJSON() ([]byte, error) { return json.Marshal(s.fields()) }

func (s CustomResourceStatus) fields() map[string]any {
	fields := s.Map()
	if s.ObservedGeneration != 0 {
		fields["observedGeneration"] = s.ObservedGeneration
	}
	if len(s.Conditions) > 0 {
		fields["conditions"] = s.Conditions
	}
	return fields
}

// UnmarshalJSON implements json.Unmarshaler.
func (s *CustomResourceStatus) UnmarshalJSON(data []byte) error {
	var fields map[string]json.RawMessage
	if err := json.Unmarshal(data, &fields); err != nil {
		return err
	}
	*s = CustomResourceStatus{}
	if generation, ok := fields["observedGeneration"]; ok {
		if err := json.Unmarshal(generation, &s.ObservedGeneration); err != nil {
			return fmt.Errorf("status.observedGeneration: %w", err)
		}
		delete(fields, "observedGeneration")
	}
	if conditions, ok := fields["conditions"]; ok {
		if err := json.Unmarshal(conditions, &s.Conditions); err != nil {
			return fmt.Errorf("status.conditions: %w", err)
		}
		delete(fields, "conditions")
	}
	rest, err := json.Marshal(fields)
	if err != nil {
		return err
	}
	return s.JSONObject.UnmarshalJSON(rest)
}

func isBuiltIn(kind string) bool {
	_, ok := Kinds.ByName(kind)
	return ok
}

// WrapKey returns the stored key for a kind and name as people use them. It undoes meta.Key.Unwrap.
// A kind that is not built in counts as declared.
func WrapKey(k meta.Key) meta.Key {
	if k.Kind == "" || isBuiltIn(k.Kind) {
		return k
	}
	return meta.CustomKey(k.Kind, k.Name)
}

// Unwrap returns a stored object as people read and write it: declared kinds appear under their own names, also as an
// owner and as the subject of an event. If there are none, it returns the object itself.
func Unwrap(o meta.Object) meta.Object {
	o = mapReferences(o, meta.Key.Unwrap)
	stored, ok := o.(*CustomResource)
	if !ok {
		return o
	}
	r, key := meta.CloneOf(stored), stored.Key().Unwrap()
	r.APIVersion, r.Kind, r.Metadata.Name = meta.CustomAPIVersion, key.Kind, key.Name
	return r
}

// Wrap undoes Unwrap. An object of a declared kind may be of any Go type, and becomes a *CustomResource.
func Wrap(o meta.Object) (meta.Object, error) {
	o = mapReferences(o, WrapKey)
	key := WrapKey(o.Key())
	if key == o.Key() {
		return o, nil
	}
	data, err := meta.Encode(o)
	if err != nil {
		return nil, err
	}
	r := &CustomResource{}
	if err := json.Unmarshal(data, r); err != nil {
		return nil, fmt.Errorf("encode %s: %w", key, err)
	}
	r.APIVersion, r.Kind, r.Metadata.Name = meta.APIVersion, key.Kind, key.Name
	return r, nil
}

// mapReferences converts the keys by which an object refers to others. It copies the object only if one changes.
func mapReferences(o meta.Object, convert func(meta.Key) meta.Key) meta.Object {
	owner := meta.Key{Kind: o.Meta().Owner.Kind, Name: o.Meta().Owner.Name}
	if key := convert(owner); key != owner {
		o = o.Clone()
		o.Meta().Owner.Kind, o.Meta().Owner.Name = key.Kind, key.Name
	}
	if e, ok := o.(*Event); ok && convert(e.Spec.About) != e.Spec.About {
		e = meta.CloneOf(e)
		e.Spec.About = convert(e.Spec.About)
		return e
	}
	return o
}
