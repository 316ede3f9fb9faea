package v1

import (
	"slices"
	"strings"

	"warren.io/warren/apis/meta"
)

// AnnotationOverrides on the Cluster lists the overrides, one to a line, as "SET KIND/NAME". They are kept there
// because only admins write the Cluster, no manifest can set the annotation, and an override outlasts its object.
const AnnotationOverrides = "warren.io/overrides"

// ConditionOverridden is true for a Set, a GitSource or a Bundle while one of its objects is overridden. It is also
// the reason of that condition.
const ConditionOverridden = "Overridden"

// Override takes an object out of the hands of its source: the source does not create, change or delete it.
type Override struct {
	// Set is the set of the source.
	Set    string
	Object meta.Key
}

// Overrides returns the overrides of a cluster, which may be nil, in the order in which they were made.
func Overrides(c *Cluster) (all []Override) {
	if c == nil {
		return nil
	}
	for line := range strings.Lines(c.Metadata.Annotations[AnnotationOverrides]) {
		set, object, _ := strings.Cut(strings.TrimSpace(line), " ")
		if kind, name, ok := strings.Cut(object, "/"); ok {
			all = append(all, Override{Set: set, Object: meta.Key{Kind: kind, Name: name}})
		}
	}
	return all
}

// OverriddenIn returns the objects that the source of a set has to leave alone. The cluster may be nil.
func OverriddenIn(c *Cluster, set string) (keys []meta.Key) {
	for _, o := range Overrides(c) {
		if o.Set == set {
			keys = append(keys, o.Object)
		}
	}
	return keys
}

// SetOverride records in a cluster that the source of a set has to leave an object alone. It takes the place of an
// earlier override of that object. With an empty set, it releases the object.
func SetOverride(c *Cluster, set string, object meta.Key) {
	all, override := Overrides(c), Override{Set: set, Object: object}
	if slices.Contains(all, override) {
		return
	}
	all = slices.DeleteFunc(all, func(o Override) bool { return o.Object == object })
	if set != "" {
		all = append(all, override)
	}
	var lines []string
	for _, o := range all {
		lines = append(lines, o.Set+" "+o.Object.Kind+"/"+o.Object.Name)
	}
	c.Metadata.Annotate(AnnotationOverrides, strings.Join(lines, "\n"))
}
