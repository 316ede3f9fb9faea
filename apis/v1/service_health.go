package v1

import (
	"cmp"
	"slices"

	"warren.io/warren/apis/meta"
)

// Nodes are the nodes of a cluster, and the volumes on them. A change of a service is judged on the nodes that are up.
type Nodes struct {
	ByName map[string]*Node
	// Volume returns a volume, if it exists.
	Volume func(name string) (*Volume, bool)
}

func (x Nodes) isDown(name string) bool {
	n := x.ByName[name]
	return n != nil && n.Status.State == NodeDown
}

// Awaited returns a node that is down and without which a task cannot run, or "".
func (x Nodes) Awaited(s *Service, t *Task) string {
	if t.Spec.Node != "" {
		return cmp.Or(x.downOf(t.Spec.Node), x.downOf(t.Spec.OnlyNode))
	}
	node := cmp.Or(x.downOf(t.Spec.OnlyNode), x.downOf(t.Metadata.Annotations[AnnotationFollowsOn]))
	for _, name := range meta.SortedKeys(t.Spec.Volumes()) {
		if v, ok := x.Volume(name); ok {
			node = cmp.Or(node, x.downOf(cmp.Or(v.Status.Node, v.Spec.Node)))
		}
	}
	rules := s.Spec.Placement.ParseConstraints()
	if node != "" || len(rules) == 0 {
		return node
	}
	fit := slices.DeleteFunc(meta.SortedKeys(x.ByName), func(name string) bool { return rules.FirstUnmet(x.ByName[name]) != "" })
	if len(fit) == 0 || slices.ContainsFunc(fit, func(name string) bool { return !x.isDown(name) }) {
		return ""
	}
	return fit[0]
}

func (x Nodes) downOf(name string) string {
	if x.isDown(name) {
		return name
	}
	return ""
}

// Census counts the slots of a service that are as they should be, and those that wait for a node.
type Census struct {
	// Running have a task with the present template that is ready or complete, and no older one beside it. For a service that
	// has to complete, ready is not enough.
	Running int
	// Away are the others that wait for a node that is down, and Node is one of these nodes.
	Away int
	Node string
}

// Count returns the census of a service from its tasks.
func (x Nodes) Count(s *Service, tasks []*Task) (c Census) {
	type slot struct {
		number int
		node   string
	}
	running, away := map[slot]bool{}, map[slot]bool{}
	for _, t := range tasks {
		if t.Metadata.Owner.UID != s.Metadata.UID || !t.Metadata.Deleted.IsZero() {
			continue
		}
		at, node := slot{t.Spec.Slot, t.Spec.OnlyNode}, x.Awaited(s, t)
		if node != "" {
			away[at], c.Node = true, max(c.Node, node)
		}
		others, seen := running[at]
		well := t.Status.Ready && !HasToComplete(s) || t.Status.Phase == TaskComplete
		runs := node == "" && t.Spec.TemplateHash == s.Status.Image.Template && well
		running[at] = runs && (others || !seen)
	}
	for at, runs := range running {
		if runs {
			c.Running++
		} else if away[at] {
			c.Away++
		}
	}
	return c
}

// RunsWhereItCan reports whether a service runs in all slots but those that wait for a node, and in one at least.
func (c Census) RunsWhereItCan(s *Service) bool {
	return c.Running+c.Away >= s.Status.Desired && (c.Running > 0 || c.Away == 0)
}
