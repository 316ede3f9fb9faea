package taskdata

import (
	"time"

	v1 "warren.io/warren/apis/v1"
	"warren.io/warren/runtime/host"
)

// This file describes a Volume to the host, in the same way for all controllers of an agent.

// HostVolume returns what identifies the data of a volume, and the terms on which it may be written.
func HostVolume(v *v1.Volume) host.Volume {
	st := &v.Status.Standby
	isUndecided := st.Turn == 0 && st.Obstacle == ""
	return host.Volume{
		Name: v.Metadata.Name, UID: v.Metadata.UID, Made: v.Status.Made, Adopt: v.Spec.Adopt, Turn: v.Status.Move.Turn,
		Standby: host.Standby{
			Node: st.Node, Turn: st.Turn, MaxLoss: time.Duration(st.MaxLoss), Failover: st.Failover.Turn,
			AwaitsLeases: isUndecided && v.Spec.Standby.Failover == v1.FailoverAutomatic,
		},
	}
}

// IsPooled reports whether data of a volume that is new on a node belongs in the automatic pool.
func IsPooled(v *v1.Volume) bool {
	return v.Spec.Standby.Every != 0 || v.Status.Storage() == v1.StoragePool
}
