package placement

import v1 "warren.io/warren/apis/v1"

// VolumeNode returns the node that is to have a volume, given the one that an operation asks for. Either may be "".
// spec.node wins, except that it neither keeps a volume from its standby nor calls it back from there.
func VolumeNode(v *v1.Volume, requested string) string {
	st := &v.Status.Standby
	switchover := requested != "" && requested == st.Node && v.Spec.Node == v.Status.Node
	if v.Spec.Node == "" || v.Spec.Node == st.Left || switchover {
		return requested
	}
	return v.Spec.Node
}
