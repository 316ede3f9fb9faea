package tasks

import (
	"warren.io/warren/apis/meta"
	v1 "warren.io/warren/apis/v1"
	"warren.io/warren/runtime/host"
)

// roomNeeded returns status.roomNeeded of a task, from the states of all its containers. s may be nil.
func roomNeeded(t *v1.Task, s *host.State, seen []host.State) meta.Bytes {
	var most int64
	if s != nil {
		most = s.RoomNeeded
	}
	for _, other := range containerStates(t, seen) {
		most = max(most, other.RoomNeeded)
	}
	return meta.Bytes(most)
}
