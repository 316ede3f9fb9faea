package sim

import (
	"testing"
	"time"

	"warren.io/warren/apis/meta"
	v1 "warren.io/warren/apis/v1"
)

// TestFailoverUndoesNoRestore takes the power of the volume's node at many instants during and after a restore.
func TestFailoverUndoesNoRestore(t *testing.T) {
	const restored = -1 // no row has that number
	failovers := 0
	for seed := range uint64(60) {
		s := newShopWithStandby(t, seed, v1.FailoverAutomatic, "data")
		primary, _ := s.pair()
		home, replaced := s.w.nodes[primary], false
		home.machine.Keep("restore.data-1", restored)
		home.machine.OnReplace = func(v1.VolumeStep) {
			replaced = true
			s.w.timers.set(s.w.now.Add(s.w.upTo(2*time.Second)), func() { s.w.Reboot(primary, 90*time.Second) })
		}
		for _, n := range s.w.nodes {
			n.machine.OnWrite = func(_ string, found int64) int64 {
				if replaced && found != restored {
					s.w.fail("a task on %s finds row %d, want the restored data", n.name, found)
				}
				s.rows["data"] = append(s.rows["data"], ledgerRow{found, s.w.now, n})
				return found
			}
		}
		s.run(s.w.upTo(10 * time.Second)) // so that some restores meet a running copy
		op := meta.New[v1.VolumeOperation]("restore")
		op.Spec = v1.VolumeOperationSpec{Volume: "data", Type: v1.OperationRestore, Node: home.name, Data: "restore.data-1"}
		s.put(op)
		s.run(2 * time.Minute)
		s.awaitProtection()
		if now, _ := s.pair(); now != primary {
			failovers++
		}
	}
	if failovers == 0 {
		t.Error("nothing has failed over after a restore")
	}
}
