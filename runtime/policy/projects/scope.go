package projects

import (
	"fmt"
	"slices"
	"strings"

	"warren.io/warren/apis/meta"
	v1 "warren.io/warren/apis/v1"
)

// Scope is a cluster as it concerns somebody who is limited to some of its projects.
type Scope struct {
	*Index
	Projects []string
	// Set is a set of a git source, into which the writer may put objects.
	Set string
}

// Has reports whether a project is among those of the scope.
func (s Scope) Has(project string) bool { return slices.Contains(s.Projects, project) }

// Owns reports whether an object, which may be nil, belongs to the scope. What has outlived its service or volume, like
// an event, goes by the name of that.
func (s Scope) Owns(o meta.Object) bool {
	if o == nil {
		return false
	}
	if i, ok := o.(*v1.ImageCopy); ok {
		return i.Spec.Imported && s.Has(s.OfImage(i.Spec.Name))
	}
	project := s.Of(o)
	if whole, isPart := wholeOf(o); isPart && project == "" && s.isGone(whole) {
		project = s.NamedAfter(whole.Name)
	}
	return s.Has(project)
}

func (s Scope) isGone(k meta.Key) bool {
	switch k.Kind {
	case v1.TaskKind.Name:
		return s.WorkloadOfTask(k.Name) == meta.Key{}
	case v1.VIPKind.Name:
		k.Kind = v1.ServiceKind.Name
	}
	return slices.Contains(Kinds, k.Kind) && s.objects[k] == nil
}

// OwnsKey is Owns for an object of IndexedKinds.
func (s Scope) OwnsKey(k meta.Key) bool { return s.Owns(s.objects[k]) }

// Settings returns the ceiling and the grants of a project.
func (x *Index) Settings(project string) *v1.ProjectSpec {
	if p, ok := x.objects[key(v1.ProjectKind, project)].(*v1.Project); ok {
		return &p.Spec
	}
	return &v1.ProjectSpec{}
}

// Describe names the projects for a message.
func (s Scope) Describe() string {
	if len(s.Projects) == 1 {
		return "the project " + s.Projects[0]
	}
	return "the projects " + strings.Join(s.Projects, ", ")
}

// Refusal is why a limited user may not do something. It tells nothing about other projects.
type Refusal struct {
	Key     meta.Key
	At      string // the field, if any
	Problem string
	// Project, Grant and Value say what an admin would have to add to spec.grants, if that would help.
	Project, Grant, Value string
}

func (r *Refusal) Error() string {
	text := r.Problem
	if r.At != "" {
		text = r.At + ": " + text
	}
	if r.Key != (meta.Key{}) {
		text = r.Key.String() + ": " + text
	}
	if r.Grant == "" {
		return text
	}
	return fmt.Sprintf("%s\ntry: ask an administrator to add %q to spec.grants.%s of project/%s; see warrenctl help teams",
		text, r.Value, r.Grant, r.Project)
}

// matches reports whether a name is among some patterns, in which * stands for any text.
func matches(patterns []string, name string) bool {
	return slices.ContainsFunc(patterns, func(pattern string) bool {
		parts := strings.Split(pattern, "*")
		rest, ok := strings.CutPrefix(name, parts[0])
		if len(parts) == 1 {
			return name == pattern
		}
		for _, part := range parts[1 : len(parts)-1] {
			_, after, found := strings.Cut(rest, part)
			rest, ok = after, ok && found
		}
		return ok && strings.HasSuffix(rest, parts[len(parts)-1])
	})
}
