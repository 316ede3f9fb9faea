package why

import (
	v1 "warren.io/warren/apis/v1"
	"warren.io/warren/runtime/policy/health"
)

// addDataChoices names the choice between the data that a volume has here, and that on a node which was or is away.
func (s *explainer) addDataChoices(x *v1.Volume, node *v1.Node) {
	name := x.Metadata.Name
	if c, exists := s.LeftBehind(x); exists {
		s.addCommand("warrenctl volume adopt %s %s --node %s   # to go on with that data; the present data becomes a snapshot",
			name, c.ID, c.Node.Metadata.Name)
		s.addCommand("warrenctl volume rm --kept %s   # to give it up", c.ID)
	}
	if node != nil && node.Status.State == v1.NodeDown && len(health.BackupSeriesOf(s.Input, x)) > 0 {
		s.addCommand("warrenctl node rm %s --yes-lose-volumes   # only if it is gone for good; why then names the backup to restore",
			node.Metadata.Name)
	}
}
