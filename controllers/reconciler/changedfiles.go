package reconciler

import (
	"slices"

	v1 "warren.io/warren/apis/v1"
)

// homesOfChangedFiles returns the homes of the slots that have changed the files of a writable mount. Most tasks only
// read them, and their slots have none.
func (d *planner) homesOfChangedFiles() []string {
	spec := &d.svc.Spec
	mayMove := d.svc.Metadata.Annotations[v1.AnnotationCompose] == v1.ComposeSwarm
	if spec.Mode != v1.Replicated || mayMove || !spec.HasWritableSources() {
		return nil
	}
	homes := make([]string, max(*spec.Replicas, len(d.status.Nodes)))
	for i := range homes {
		homes[i] = d.homeOfChangedFiles(slot{number: i + 1})
	}
	for len(homes) > 0 && homes[len(homes)-1] == "" {
		homes = homes[:len(homes)-1]
	}
	if len(homes) == 0 {
		return nil
	}
	return homes
}

func (d *planner) homeOfChangedFiles(s slot) string {
	t := d.tasks[s]
	switch {
	case t != nil && d.nodeOfVolumes(t) != "": // it stays anyway, and has to follow a move or a failover
		return ""
	case t != nil && t.Status.ChangedFiles:
		return t.Spec.Node
	case t != nil && t.Status.Ready: // its node has looked, and has none
		return ""
	case t != nil, d.home(s) != "":
		return d.home(s)
	}
	name := homeName(d.svc.Metadata.Name, s.number)
	for _, n := range d.nodes { // the service may have been deleted and applied again
		if d.unfit[n.Metadata.Name] == "" && slices.Contains(n.Status.Homes, name) {
			return n.Metadata.Name
		}
	}
	return ""
}
