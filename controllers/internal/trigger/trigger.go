// Package trigger has the common ways in which a change of an input selects work items. See control.Input.
package trigger

import (
	"cmp"
	"time"

	"warren.io/warren/apis/meta"
	v1 "warren.io/warren/apis/v1"
	"warren.io/warren/runtime/control"
)

// Items returns the work items for a change. old is nil for a new object, and new for one that is gone.
type Items = func(old, new meta.Object) []string

// All returns all work items.
func All(_, _ meta.Object) []string { return control.All }

// Itself returns the name of the object.
func Itself(old, new meta.Object) []string { return []string{cmp.Or(new, old).Key().Name} }

// ServiceOf returns the service of a task.
func ServiceOf(old, new meta.Object) []string {
	return []string{cmp.Or(new, old).(*v1.Task).Spec.Service}
}

// ServicesOn returns the services of the tasks on a node.
func ServicesOn(s *control.Snapshot, node meta.Key) (names []string) {
	s.Where(v1.TaskKind.Name, v1.ByNode, node.Name, func(o meta.Object) { names = append(names, o.(*v1.Task).Spec.Service) })
	return names
}

// ManagerChanged returns all work items if a manager comes, goes or changes its features, as v1.ManagerLacking sees.
func ManagerChanged(old, new *v1.Node) []string {
	isManager := func(n *v1.Node) bool { return n != nil && n.Status.Role == v1.RoleManager }
	if !isManager(old) && !isManager(new) {
		return nil
	}
	if old != nil && new != nil && v1.SameFeatures(old, new) {
		return nil
	}
	return control.All
}

// SameGeneration reports whether an update has left the generation as it was.
func SameGeneration(a, b meta.Object) bool { return a.Meta().Generation == b.Meta().Generation }

// Names returns the names of the objects of a kind that match.
func Names[P meta.Object](s *control.Snapshot, kind *meta.Kind, matches func(P) bool) (names []string) {
	s.Each(kind.Name, func(o meta.Object) bool {
		if matches(o.(P)) {
			names = append(names, o.Key().Name)
		}
		return true
	})
	return names
}

// Indexed returns the names of the objects of a kind with a value in an index.
func Indexed(s *control.Snapshot, kind *meta.Kind, index, value string) (names []string) {
	s.Where(kind.Name, index, value, func(o meta.Object) { names = append(names, o.Key().Name) })
	return names
}

// Users returns the dependents of an object: those of a kind that refer to it.
func Users(kind *meta.Kind) func(*control.Snapshot, meta.Key) []string {
	return func(s *control.Snapshot, key meta.Key) []string { return Indexed(s, kind, v1.BySource, key.String()) }
}

// Sooner returns the shorter of two waits for the next reconcile, where 0 means none.
func Sooner(a, b time.Duration) time.Duration {
	if a == 0 || b != 0 && b < a {
		return b
	}
	return a
}

// Feature triggers the only work item of a controller when a manager begins or ceases to lack a feature.
func Feature(f v1.Feature) func(old, new *v1.Node) []string {
	lacks := func(n *v1.Node) bool { return n != nil && n.Status.Role == v1.RoleManager && v1.Lacks(n, f) }
	return func(old, new *v1.Node) []string {
		if lacks(old) == lacks(new) {
			return nil
		}
		return control.One(old, new)
	}
}
