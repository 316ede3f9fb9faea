package why

import v1 "warren.io/warren/apis/v1"

// addOverlaps adds the overlaps of a node. They do not affect its health: often nothing needs the shared addresses.
func (s *explainer) addOverlaps(n *v1.Node) {
	if len(n.Status.Overlaps) == 0 || n.Status.State == v1.NodeDown {
		return
	}
	for _, o := range n.Status.Overlaps {
		s.addDetail("%s", o.Message)
	}
	s.addCommand("warrenctl edit cluster   # choose other networks if tasks need those machines; all tasks restart")
}
