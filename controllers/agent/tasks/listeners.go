package tasks

import (
	"slices"

	v1 "warren.io/warren/apis/v1"
	"warren.io/warren/runtime/host"
)

// Listens reports whether a running task has a port at which others can reach it.
type Listens func(task host.State) bool

// findListeners returns the tasks that are being replaced and listen on a port. Such a task stays one of them, since
// its successor must not begin to wait when it closes the port to stop.
func (c *Controller) findListeners(all []*v1.Task, seen []host.State) map[string]bool {
	if c.Listens == nil {
		return nil
	}
	found := map[string]bool{}
	look := func(t *v1.Task) {
		s, name := stateOf(t, seen), t.Metadata.Name
		found[name] = c.listeners[name] || s != nil && s.Phase == host.Running && c.Listens(*s)
	}
	for _, t := range all {
		if !t.Metadata.Deleted.IsZero() && t.Metadata.Annotations[v1.AnnotationCompose] == v1.ComposeStandalone {
			look(t) // its successor may not exist yet
		}
		if !followsUnlessListening(t) || attemptOf(stateOf(t, seen)) > 0 {
			continue
		}
		for _, old := range all {
			if precedes(old, t) {
				look(old)
			}
		}
	}
	return found
}

// followsNonListener reports whether a task has to wait for predecessors that have no request to lose. They may hold
// something that only one can have, such as the connection to a PLC.
func (c *Controller) followsNonListener(t *v1.Task, all []*v1.Task) bool {
	if c.Listens == nil || !followsUnlessListening(t) {
		return false
	}
	older := slices.DeleteFunc(slices.Clone(all), func(old *v1.Task) bool { return !precedes(old, t) })
	return len(older) > 0 && !slices.ContainsFunc(older, func(old *v1.Task) bool { return c.listeners[old.Metadata.Name] })
}

func followsUnlessListening(t *v1.Task) bool {
	return t.Metadata.Annotations[v1.AnnotationFollowsUnlessListening] != ""
}

func precedes(old, t *v1.Task) bool { return v1.SameSlot(old, t) && old.Metadata.UID < t.Metadata.UID }
