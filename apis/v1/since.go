package v1

import (
	_ "embed"
	"reflect"
	"slices"
	"sync"

	"warren.io/warren/apis/meta"
)

// newerFields are the fields of all specs that came after the last release, by kind.
var newerFields = sync.OnceValue(func() map[string]meta.NewerFields {
	out := map[string]meta.NewerFields{}
	for _, k := range Kinds {
		out[k.Name] = docs().NewerFields(reflect.TypeOf(k.New().SpecOf()))
	}
	return out
})

// UnsupportedFields returns the paths of the fields in an object's spec that a release does not know. Nodes of that release drop them
// when they write the object, and ignore them.
func UnsupportedFields(o meta.Object, release string) []string {
	if release == meta.Release {
		return nil
	}
	if !meta.Supports(release, docs()["v1."+o.Key().Kind]) {
		return []string{"the kind " + o.Key().Kind}
	}
	unknown := newerFields()[o.Key().Kind].UnknownTo(reflect.ValueOf(o.SpecOf()), "spec", release)
	if meta.IsOlder(release, meta.Release) {
		unknown = append(unknown, newerValues(o)...)
	}
	return unknown
}

// newerValues names the values in an object that the last release considers invalid, although it knows their fields.
func newerValues(o meta.Object) []string {
	var role Role
	t := TemplateOf(o)
	switch o := o.(type) {
	case *User:
		role = o.Spec.Role
	case *Token:
		role = o.Spec.Role
	case *Task:
		t = &o.Spec.TaskTemplate
	case *Revision:
		t = &o.Spec.Template
	}
	switch {
	case role == RoleMetrics:
		return []string{"the role metrics"}
	case t != nil && t.HasPrivateChecks():
		return []string{"a private value in a check"}
	}
	return nil
}

// newerStatusFields are like newerFields, for the status. That of a Node is left out: it describes the program that runs there now, so
// that a node which has gone back to the last release has to drop what this one reported.
var newerStatusFields = sync.OnceValue(func() map[string]meta.NewerFields {
	out := map[string]meta.NewerFields{}
	for _, k := range Kinds {
		if k != NodeKind {
			out[k.Name] = docs().NewerFields(reflect.TypeOf(k.New().StatusOf()))
		}
	}
	return out
})

// KnowsAllFields reports whether a release knows all the fields of a kind that KeepUnsupported would keep.
func KnowsAllFields(release, kind string) bool {
	return release == meta.Release || newerFields()[kind].KnownTo(release) && newerStatusFields()[kind].KnownTo(release)
}

// KeepUnsupported adds the fields that a release does not know to an object that it has written in place of old.
func KeepUnsupported(old, written meta.Object, release string) {
	old = old.Clone()
	newerFields()[old.Key().Kind].Keep(reflect.ValueOf(old.SpecOf()), reflect.ValueOf(written.SpecOf()), release)
	newerStatusFields()[old.Key().Kind].Keep(reflect.ValueOf(old.StatusOf()), reflect.ValueOf(written.StatusOf()), release)
}

// newerObjectFields are like newerFields, for whole objects.
var newerObjectFields = sync.OnceValue(func() map[string]meta.NewerFields {
	out := map[string]meta.NewerFields{}
	for _, k := range Kinds {
		out[k.Name] = docs().NewerFields(reflect.TypeOf(k.New()))
	}
	return out
})

// UnreadableFields is like UnsupportedFields, but also looks at the metadata and the status.
func UnreadableFields(o meta.Object, release string) []string {
	unknown := UnsupportedFields(o, release)
	for _, path := range newerObjectFields()[o.Key().Kind].UnknownTo(reflect.ValueOf(o), "", release) {
		if !slices.Contains(unknown, path) {
			unknown = append(unknown, path)
		}
	}
	return unknown
}
