package reconciler

import (
	"slices"

	v1 "warren.io/warren/apis/v1"
	"warren.io/warren/runtime/control"
	"warren.io/warren/runtime/policy"
	"warren.io/warren/runtime/policy/ties"
)

// recordChangedFiles answers a deleted task of a service that has left changed files on its node; see package changedfiles.
// The service may be gone. It reports whether there was such a task, which then gets the commit to itself.
func recordChangedFiles(tx *control.Tx, service string) bool {
	tasks := control.Where[v1.Task](tx, v1.ByService, service)
	i := slices.IndexFunc(tasks, func(t *v1.Task) bool {
		return t.Status.ChangedFiles && !t.Metadata.Deleted.IsZero() && !ties.AreChangedFilesRecorded(t)
	})
	if i < 0 {
		return false
	}
	ended := tasks[i]
	control.Modify(tx, ended, ties.MarkChangedFilesRecorded)

	svc, _ := control.Get[v1.Service](tx, service)
	node, hasNode := control.Get[v1.Node](tx, ended.Spec.Node)
	if !hasNode || ended.Spec.Slot == 0 || ties.Of(svc, ended).Uploads != ties.Holds {
		return true
	}
	var successors []*v1.Task
	for _, t := range tasks {
		// A successor that is being stopped has newer files than a task whose node was away.
		hasRunSince := t.Metadata.UID > ended.Metadata.UID && !t.Status.StartedAt.IsZero()
		switch {
		case slotOf(t) != slotOf(ended), !t.Metadata.Deleted.IsZero() && !hasRunSince, t.Spec.Node == node.Metadata.Name:
		case t.Spec.Node == "":
			successors = append(successors, t)
		default: // the node was lost, or the order is StartFirst
			tx.Warn(ended, "FilesLeftBehind", "what it has changed in its uploaded files stays on node %s, since %s already has node %s",
				ended.Spec.Node, t.Metadata.Name, t.Spec.Node)
			return true
		}
	}
	makeHome(tx, node, homeName(service, ended.Spec.Slot))
	for _, t := range successors {
		sendBack(tx, t, ended)
	}
	return true
}

func makeHome(tx *control.Tx, n *v1.Node, name string) {
	if !slices.Contains(n.Status.Homes, name) && len(n.Status.Homes) < maxHomes {
		control.Modify(tx, n, func(n *v1.Node) { n.Status.Homes = append(n.Status.Homes, name) })
	}
}

// sendBack ties a pending task to the node of its predecessor, unless it is tied to a node or a volume already.
func sendBack(tx *control.Tx, t, predecessor *v1.Task) {
	if v1.RequiredNode(t) != "" || len(t.Spec.Volumes()) > 0 || !t.Spec.HasWritableSources() {
		return
	}
	node := predecessor.Spec.Node
	tx.Event(t, "Staying", "it stays on node %s, where %s has changed its uploaded files", node, predecessor.Metadata.Name)
	control.Modify(tx, t, func(t *v1.Task) {
		t.Metadata.Annotate(v1.AnnotationFollowsOn, node)
		t.Metadata.Annotate(policy.AnnotationReturnsTo, node)
	})
}
