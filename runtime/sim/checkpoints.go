package sim

import (
	"context"

	"warren.io/warren/apis/meta"
	"warren.io/warren/runtime/policy/checkpoint"
)

// machineCheckpoints are those of a node's machine, which has news after a restore.
type machineCheckpoints struct {
	checkpoint.Disk
	n *node
}

// RestoreCheckpoint implements checkpoint.Disk.
func (c machineCheckpoints) RestoreCheckpoint(ctx context.Context, members map[string]checkpoint.Checkpoint) error {
	defer c.n.wake()
	err := c.Disk.RestoreCheckpoint(ctx, members)
	for _, id := range meta.SortedKeys(members) {
		if isRestored := c.LastRestore(id).ID == members[id].Name; isRestored && c.n.onRollBack != nil {
			data, _ := c.n.machine.VolumeData(id)
			c.n.onRollBack(id, data)
		}
	}
	return err
}
