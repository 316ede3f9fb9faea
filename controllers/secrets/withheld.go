package secrets

import (
	"slices"

	"warren.io/warren/apis/meta"
	v1 "warren.io/warren/apis/v1"
	"warren.io/warren/controllers/internal/bounds"
	"warren.io/warren/runtime/control"
)

// The tasks of a node share its deliveries, and one that follows a source takes the latest. So it is not enough to deliver
// nothing for a task that has more than its project's grants. Its sources are pinned to what the node has, at the latest
// in the commit that brings a newer version for somebody else.

// pinnedByGrants is the value of v1.AnnotationExactSources on such a task, unless a rollback has set it.
const pinnedByGrants = "withheld"

// pinnedNodes returns the nodes with a pinned task of a workload, whose change may lift that.
func pinnedNodes(s *control.Snapshot, workload meta.Key) (nodes []string) {
	name := workload.Name
	if workload.Kind == v1.JobKind.Name {
		name = v1.JobService(name)
	}
	s.Where(v1.TaskKind.Name, v1.ByService, name, func(o meta.Object) {
		if t := o.(*v1.Task); uses(t) && isExact(t) {
			nodes = append(nodes, t.Spec.Node)
		}
	})
	return nodes
}

func isExact(t *v1.Task) bool { return t.Metadata.Annotations[v1.AnnotationExactSources] != "" }

// withhold pins or frees the sources of the node's tasks, and returns those in use as they are then. It returns false
// if the commit has no room for all.
func (p *delivery) withhold() (free, pinned []*v1.Task, ok bool) {
	for _, t := range control.Where[v1.Task](p.tx, v1.ByNode, p.node.Metadata.Name) {
		if !uses(t) || len(t.Spec.AllSources()) == 0 {
			continue
		}
		var change func(*v1.Task)
		list := &free
		if p.isWithheldFrom(t) {
			change, list = p.pin, &pinned
		} else if isExact(t) {
			change = unpin
		}
		if change != nil {
			if p.tx.Room() == 0 {
				return nil, nil, false
			}
			control.Modify(p.tx, t, change)
			t = meta.CloneOf(t)
			change(t)
		}
		*list = append(*list, t)
	}
	return free, pinned, true
}

func (p *delivery) isWithheldFrom(t *v1.Task) bool {
	if bounds.IsOrphan(p.tx, t) {
		return isExact(t) || slices.ContainsFunc(t.Spec.Sources, p.hasChanged)
	}
	b, earlier := bounds.OfTask(p.tx, t), t.Spec.Earlier
	mayGoBack := earlier != nil && earlier.Template != nil
	return b.LackingFor(&t.Spec.TaskTemplate) != "" || mayGoBack && b.LackingFor(earlier.Template) != ""
}

// hasChanged reports whether a task would get another version of a source than it has.
func (p *delivery) hasChanged(s v1.Source) bool {
	o, ok := presentOf(p.tx, s.Key())
	if !ok {
		return false
	}
	has := v1.DeliveryFor(s, p.readable[s.Key()])
	return has == nil || s.Version == 0 && has.Spec.Source.Version != v1.ContentVersion(o)
}

func (p *delivery) pin(t *v1.Task) {
	for _, sources := range sourceLists(t) {
		for i, s := range sources {
			if s.Version == 0 || !isExact(t) {
				sources[i] = bounds.Pin(s, p.readable[s.Key()])
			}
		}
	}
	if !isExact(t) {
		t.Metadata.Annotate(v1.AnnotationExactSources, pinnedByGrants)
	}
}

// unpin lets a task follow its sources again.
func unpin(t *v1.Task) {
	for template, sources := range sourceLists(t) {
		_, pinned := template.Sources()
		for i, s := range sources {
			if !slices.Contains(pinned, s.Key()) {
				sources[i].Version = 0
			}
		}
	}
	if t.Metadata.Annotations[v1.AnnotationExactSources] == pinnedByGrants {
		t.Metadata.Annotate(v1.AnnotationExactSources, "")
	}
}

// sourceLists returns the sources of a task by their template, of which it has two during a trial.
func sourceLists(t *v1.Task) map[*v1.TaskTemplate][]v1.Source {
	lists := map[*v1.TaskTemplate][]v1.Source{&t.Spec.TaskTemplate: t.Spec.Sources}
	if e := t.Spec.Earlier; e != nil && e.Template != nil {
		lists[e.Template] = e.Sources
	}
	return lists
}

// deliverPinned keeps the deliveries of pinned sources. It replaces a lost one only with the same version.
func (p *delivery) deliverPinned(sources []v1.Source) error {
	isGone := func(s v1.Source) bool {
		d := v1.DeliveryFor(s, p.readable[s.Key()])
		o, exists := presentOf(p.tx, s.Key())
		_, isKept := control.Get[v1.ContentRevision](p.tx, v1.ContentRevisionName(s))
		isDelivered, isPresent := d != nil && d.Spec.Source == s, exists && v1.ContentVersion(o) == s.Version
		return !isKept && !isDelivered && !isPresent
	}
	return p.deliverAll(slices.DeleteFunc(slices.Clone(sources), isGone), true)
}
