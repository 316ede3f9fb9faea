package sim

import (
	"slices"

	v1 "warren.io/warren/apis/v1"
)

// rolledBack checks that a rollback keeps the writes that it takes out of a volume. The next process finds those before.
func (s *story) rolledBack(n *node, id string, data int64) {
	name, _ := v1.ParseDataID(id)
	if last := s.lastWrite[name]; !slices.Contains(n.machine.SnapshotValues(id), last) && !s.emptied[name] {
		if v, ok := storedObject[v1.Volume](s, name); ok && v.Status.Standby.Failover.Turn == 0 {
			s.violated(dataStays, "a rollback on %s has kept no snapshot of write %d in volume %s", n.name, last, name)
		}
	}
	s.lastWrite[name] = data
}
