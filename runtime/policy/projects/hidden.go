package projects

import (
	"reflect"
	"slices"
	"strings"

	"warren.io/warren/apis/meta"
	v1 "warren.io/warren/apis/v1"
	"warren.io/warren/runtime/policy/provenance"
	"warren.io/warren/runtime/policy/routing"
)

// hideRecords takes what is about others out of the records of one of the scope's objects.
func (s Scope) hideRecords(o meta.Object) {
	m := o.Meta()
	if m.Annotations[routing.Annotation] != "" { // it has the hosts and the logins of any Ingress that leads here
		m.Annotate(routing.Annotation, "recorded")
	}
	all := provenance.ParseWriters(m.Annotations[provenance.WrittenBy])
	own := slices.DeleteFunc(slices.Clone(all), func(w provenance.Writer) bool { return !s.hasName(key(v1.ServiceKind, w.Service)) })
	if len(own) < len(all) {
		m.Annotate(provenance.WrittenBy, own.String())
	}
	if o.Key().Kind == v1.SetKind.Name { // only the leader reads them, and a set can have objects of several projects
		m.Annotate("warren.io/members", "")
	}
}

// Unhide returns a written object with the stored records in place of what the scope has seen of them.
func (s Scope) Unhide(stored, written meta.Object) meta.Object {
	if stored == nil || written == nil {
		return written
	}
	seen := stored.Clone()
	s.hideRecords(seen)
	written = written.Clone()
	for name, value := range seen.Meta().Annotations {
		if written.Meta().Annotations[name] == value {
			written.Meta().Annotate(name, stored.Meta().Annotations[name])
		}
	}
	return written
}

// hasName reports whether an object is the scope's, or would be by its name if it does not exist.
func (s Scope) hasName(k meta.Key) bool {
	if s.objects[k] != nil {
		return s.OwnsKey(k)
	}
	return s.Has(s.NamedAfter(k.Name))
}

// ownExceptions leaves in the closed ranges only the exceptions for the scope's workloads.
func (s Scope) ownExceptions(c *v1.Cluster) {
	for i := range c.Spec.ClosedRanges {
		closed := &c.Spec.ClosedRanges[i]
		closed.Except = slices.DeleteFunc(closed.Except, func(entry string) bool { return !s.hasName(keyOfException(entry)) })
	}
}

func keyOfException(entry string) meta.Key {
	word, name, _ := strings.Cut(entry, "/")
	for _, kind := range v1.WorkloadKinds {
		if strings.EqualFold(kind, word) {
			return meta.Key{Kind: kind, Name: name}
		}
	}
	return meta.Key{}
}

// The fields of a status that have texts for people, and those that have names of workloads, or of KIND/NAME.
const (
	textFields = "Message Error Failure Problem Cause Obstacle Warnings Changes ImageFallback"
	nameFields = "Service Services Jobs AwaitedJobs AwaitedServices StoppedFor Changed Kept Awaited Unleased DisplacedBy"
)

// scrubStatus takes the names of others' objects out of a value, which is in the field of some name.
func (s Scope) scrubStatus(v reflect.Value, field string) {
	switch v.Kind() {
	case reflect.Pointer:
		s.scrubStatus(v.Elem(), field)
	case reflect.Slice:
		for i := range v.Len() {
			s.scrubStatus(v.Index(i), field)
		}
	case reflect.Map:
		for _, k := range v.MapKeys() {
			if hasWord(nameFields, field) && s.scrubNames(k.String()) != k.String() {
				v.SetMapIndex(k, reflect.Value{})
			}
		}
	case reflect.Struct:
		if v.Type() == reflect.TypeFor[meta.Key]() {
			s.scrubStatus(v.FieldByName("Name"), "Service")
			return
		}
		for f, value := range v.Fields() {
			s.scrubStatus(value, f.Name)
		}
	case reflect.String:
		if v.CanSet() && v.Len() > 0 {
			v.SetString(s.scrubField(v.String(), field))
		}
	default:
	}
}

func (s Scope) scrubField(value, field string) string {
	if hasWord(textFields, field) {
		return s.Scrub(value)
	}
	if hasWord(nameFields, field) {
		return s.scrubNames(value)
	}
	return value
}
