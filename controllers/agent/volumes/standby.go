package volumes

import (
	"slices"
	"strings"

	v1 "warren.io/warren/apis/v1"
	"warren.io/warren/runtime/control"
	"warren.io/warren/runtime/host"
	"warren.io/warren/runtime/policy/ties"
)

// sameStandbyReports tells when reports have to be repeated: a recovery drops them, and another set changes them.
func sameStandbyReports(a, b *v1.Volume) bool {
	x, y := &a.Status.Standby, &b.Status.Standby
	sameWriter := x.Writer.Turn == y.Writer.Turn && x.Writer.Behind == y.Writer.Behind && x.Writer.Lost == y.Writer.Lost
	sameSet := a.Metadata.Annotations[ties.AnnotationWrittenWith] == b.Metadata.Annotations[ties.AnnotationWrittenWith]
	sameCopy := sameSet && x.Copy == y.Copy
	return sameWriter && x.Writer.Delegation == y.Writer.Delegation && sameCopy
}

// setOf returns host.Standby.Set: the names of the volumes that are copied at one instant with v, if there are any.
func setOf(tx *control.Tx, v *v1.Volume) string {
	var names []string
	for _, x := range ties.Together(v, func(name string) (*v1.Volume, bool) { return control.Get[v1.Volume](tx, name) }) {
		if x.Status.Standby.Node == v.Status.Standby.Node {
			names = append(names, x.Metadata.Name)
		}
	}
	if len(names) < 2 {
		return ""
	}
	return strings.Join(names, ",")
}

// reportStandby reports this node's part, as the standby or as the node with the data.
func (c Controller) reportStandby(tx *control.Tx, v *v1.Volume, s *host.StandbyState) {
	if s == nil {
		return
	}
	if s.Kept != "" {
		tx.Warn(v, "DataKept", "node %s keeps the data that it had before a failover or restore as %s: warrenctl volume kept", c.Node, s.Kept)
	}
	control.Modify(tx, v, func(v *v1.Volume) {
		st := &v.Status.Standby
		switch c.Node {
		case st.Node:
			if st.Copy = s.Copy; v1.ManagerLacking(control.List[v1.Node](tx), v1.FeatureStandbySets) != nil {
				st.Copy.Set = 0
			}
		case v.Status.Node:
			st.Writer = s.Writer
			st.Writer.Unleased = slices.Clone(s.Writer.Unleased)
			if st.Node == "" {
				st.Copy = v1.StandbyCopy{}
			}
		}
	})
}
