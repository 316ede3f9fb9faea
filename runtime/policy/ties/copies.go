package ties

import (
	"fmt"
	"slices"
	"time"

	v1 "warren.io/warren/apis/v1"
)

// TornCopies returns why the tasks of a volume would find data from different instants if its standby took over without
// its node, as a clause, or "". A database does not start on that, or starts with damage.
func TornCopies(v *v1.Volume, get Lookup, nodes []*v1.Node) string {
	own := &v.Status.Standby
	isReported := v1.ManagerLacking(nodes, v1.FeatureStandbySets) == nil // or else nobody can tell the instants
	for _, other := range Belonging(v, get) {
		st, clause := &other.Status.Standby, ""
		switch _, hasCopy := st.CopyTime(time.Time{}); {
		case other.Metadata.Name == v.Metadata.Name, other.Status.Node == "":
		case other.Status.Node != v.Status.Node:
			clause = "which is on node " + other.Status.Node
		case st.Node != own.Node || !hasCopy:
			clause = "which has no copy on node " + own.Node
		case isReported && (st.Copy.Set == 0 || st.Copy.Set != own.Copy.Set):
			clause = "whose copy is from another instant" + blameRelease(nodes, v.Status.Node, own.Node)
		}
		if clause != "" {
			return fmt.Sprintf("its tasks also write volume %s, %s", other.Metadata.Name, clause)
		}
	}
	return ""
}

// blameRelease names the first of some nodes that copies each volume at its own instant.
func blameRelease(all []*v1.Node, names ...string) string {
	for _, n := range all {
		if slices.Contains(names, n.Metadata.Name) && v1.Lacks(n, v1.FeatureStandbySets) {
			return ", since node " + n.Metadata.Name + " runs the last release"
		}
	}
	return ""
}
