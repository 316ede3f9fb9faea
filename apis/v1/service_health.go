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

// Awaited returns a node that is down or has a disk fault, and without which a task cannot run, or "".
func (x Nodes) Awaited(s *Service, t *Task) string {
	if node := x.awaitedDown(s, t); node != "" {
		return node
	}
	return x.awaitedFaulty(s, t)
}

// awaitedFaulty returns the node whose disk keeps a task from running with the current template, or "".
func (x Nodes) awaitedFaulty(s *Service, t *Task) string {
	isFaulty := func(name string) bool { return DiskFaultOf(x.ByName[name]).PreventsTasks() }
	if isFaulty(t.Spec.Node) {
		works := t.Status.Ready || t.Status.Phase == TaskComplete
		hasData := len(t.Spec.Volumes()) > 0 || len(s.Status.Nodes) > 0
		staysThere := hasData || t.Spec.OnlyNode != "" || s.Spec.EffectiveUpdate().Order == StopFirst
		if !works || staysThere && t.Spec.TemplateHash != s.Status.Image.Template {
			return t.Spec.Node
		}
	}
	if !slices.ContainsFunc(t.Status.Pending, func(r PendingReason) bool { return r.Cause == CauseDiskFault }) {
		return ""
	}
	candidates := []string{RequiredNode(t)}
	for _, name := range meta.SortedKeys(t.Spec.Volumes()) {
		if v, ok := x.Volume(name); ok {
			candidates = append(candidates, v.Status.Node)
		}
	}
	candidates = append(candidates, meta.SortedKeys(x.ByName)...)
	if i := slices.IndexFunc(candidates, isFaulty); i >= 0 {
		return candidates[i]
	}
	return ""
}

func (x Nodes) awaitedDown(s *Service, t *Task) string {
	if StaysEnded(t) && !IsToResume(s, t) && t.Spec.TemplateHash == s.Status.Image.Template {
		return "" // it has nothing left to do there
	}
	if t.Spec.Node != "" {
		return cmp.Or(x.downOf(t.Spec.Node), x.downOf(t.Spec.OnlyNode))
	}
	node := x.downOf(RequiredNode(t))
	for _, name := range meta.SortedKeys(t.Spec.Volumes()) {
		if v, ok := x.Volume(name); ok {
			node = cmp.Or(node, x.downOf(cmp.Or(v.Status.Node, v.Spec.Node)))
		}
	}
	rules := s.Spec.Placement.ParseConstraints()
	isRefused := slices.ContainsFunc(t.Status.Pending, func(r PendingReason) bool { return r.Cause == CauseHostPath })
	if node != "" || len(rules) == 0 && !isRefused {
		return node
	}
	fit := slices.DeleteFunc(meta.SortedKeys(x.ByName), func(name string) bool {
		n := x.ByName[name]
		return rules.FirstUnmet(n) != "" || isRefused && t.Spec.RefusedHostPath(n) != ""
	})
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
