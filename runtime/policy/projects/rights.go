package projects

import (
	"slices"

	"warren.io/warren/apis/meta"
	v1 "warren.io/warren/apis/v1"
	"warren.io/warren/runtime/policy/kinds"
)

// IsWritable reports whether a limited operator may change an object of their project. The change itself may still need a grant.
func IsWritable(o meta.Object) bool {
	if source, ok := o.(*v1.GitSource); ok && !source.Spec.IsLimited() {
		return false
	}
	return kinds.Of(o.Key().Kind).Limited == kinds.Writable
}

// IsInAny reports whether a workload is in one of the projects to which a technician is limited.
func IsInAny(o meta.Object, projects []string) bool {
	return slices.ContainsFunc(projects, func(p string) bool { return isIn(o, p) })
}

// isIn goes by the manifest set and the Compose project, too, unless a limited user could have written that.
func isIn(o meta.Object, project string) bool {
	if Recorded(o) == project || o.Meta().Labels[v1.SetLabel] == project {
		return true
	}
	if o.Meta().Annotations[v1.AnnotationLimited] != "" {
		return false
	}
	// A repository or a bundle is one set with several projects. The first search domain tells them apart.
	t := v1.TemplateOf(o)
	fromCompose := t != nil && o.Meta().Annotations[v1.AnnotationCompose] != ""
	return fromCompose && len(t.DNS.Searches) > 0 && t.DNS.Searches[0] == project+".warren"
}
