package node

import (
	"fmt"

	v1 "warren.io/warren/apis/v1"
	"warren.io/warren/runtime/membership"
)

// checkHardware warns if the disk of this manager may be a copy. It does no more, since a disk that was moved to a
// replacement machine looks the same.
func (n *node) checkHardware() {
	machine := membership.ReadHardware()
	if err := n.id.Update(func(id *membership.Identity) { id.RecordHardware(machine) }); err != nil {
		n.Log.Error(err, "cannot record the hardware of this node; a copy of its disk may go unnoticed")
	}
	var warning error
	if id := n.id.Identity(); id.MayBeCopy(machine) {
		warning = fmt.Errorf("%s; try: %s", membership.CopyWarning, membership.CopyRemedy)
		n.Log.Error(warning, "the hardware of this node has changed; it keeps running")
	}
	n.controlPlane.conditions.set(v1.ConditionSameHardware, "HardwareChanged", warning)
}
