package containers

import (
	"warren.io/warren/runtime/host/volumes"
	"warren.io/warren/runtime/policy/checkpoint"
)

// Checkpoints returns the snapshots that the node takes before updates. It is called once.
func (v *volumeSupervisor) Checkpoints() checkpoint.Disk { return volumes.NewCheckpoints(v.snapshots) }
