package projects

import (
	"slices"
	"strings"

	"warren.io/warren/apis/meta"
	v1 "warren.io/warren/apis/v1"
	"warren.io/warren/runtime/policy/composename"
)

// StackOf returns the stack of an object, or "". That is what it was deployed as: a Compose project, a namespace or a set.
// The record of Of is the team, which can have several stacks. What is in none counts to the stack with its team's name.
func (x *Index) StackOf(o meta.Object) string {
	if stack := x.deployedAs(o); stack != "" {
		return stack
	}
	return x.Of(o)
}

// deployedAs is StackOf without the team. The set of a git source is no stack: that can be a team's, and have several.
func (x *Index) deployedAs(o meta.Object) string {
	if stack := x.derived.stacks().Of(o); !strings.HasPrefix(stack, v1.GitSetPrefix) {
		return stack
	}
	return ""
}

// findStacks returns an index of the same objects that goes by their Compose projects, and ignores their teams.
func (x *Index) findStacks() *Index {
	stacks := &Index{objects: x.objects, recorded: func(o meta.Object) string { return composename.Label(composename.OriginOf(o).Project) }}
	stacks.invalidate()
	return stacks
}

// IsNameOfStack reports whether something that is gone was in a stack, as far as its name tells.
func (x *Index) IsNameOfStack(name, stack string) bool {
	return IsNamedAfter(name, stack) && max(len(x.NamedAfter(name)), len(x.derived.stacks().NamedAfter(name))) <= len(stack)
}

// Deployed returns the workloads of a stack and what was applied with them, in order. Volumes and sources are not among
// them, nor are Secrets and Configs that somebody has created by hand, since no file would bring them back.
// All that compose run has made for one job is.
func (x *Index) Deployed(stack string) (deployed []meta.Object) {
	var logins []meta.Key // which cannot be deleted while their volumes stay
	for _, v := range all[*v1.Volume](x) {
		logins = append(logins, v.Spec.References()...)
	}
	stays := func(o meta.Object) bool {
		if composename.IsOneOff(o) {
			return !o.Meta().Deleted.IsZero()
		}
		switch o.(type) {
		case *v1.Volume, *v1.GitSource:
			return true
		case *v1.Secret, *v1.Config:
			if setOf(o) == "" || slices.Contains(logins, o.Key()) {
				return true
			}
		}
		return !o.Meta().Deleted.IsZero() || o.Meta().Owner.Kind != ""
	}
	for k, o := range x.objects {
		if slices.Contains(Kinds, k.Kind) && !stays(o) && x.StackOf(o) == stack {
			deployed = append(deployed, o)
		}
	}
	slices.SortFunc(deployed, Compare)
	return deployed
}

func setOf(o meta.Object) string { return o.Meta().Labels[v1.SetLabel] }
