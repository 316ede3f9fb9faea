package sim

import (
	"fmt"
	"testing"
	"time"

	"warren.io/warren/apis/meta"
	v1 "warren.io/warren/apis/v1"
)

// TestSwitchoverPostsNothing switches over several times, since a short failure is only posted when it comes back.
func TestSwitchoverPostsNothing(t *testing.T) {
	for seed := range uint64(6) { // the next has clocks that are hours apart, so a dated copy looks old
		s := newShopWithStandby(t, seed, v1.FailoverAutomatic, volumesOfShop(seed)...)
		if err := s.w.notify(); err != nil {
			t.Fatal(err)
		}
		for round := range 4 {
			_, standby := s.pair()
			for _, name := range volumesOfShop(seed) {
				op := meta.New[v1.VolumeOperation](fmt.Sprint(name, "-", round))
				op.Spec = v1.VolumeOperationSpec{Volume: name, Type: v1.OperationMove, Node: s.w.nodes[standby].name}
				s.put(op)
			}
			s.run(time.Minute)
			if now, _ := s.pair(); now != standby {
				s.fatalf("round %d: the volume is on node %d, want %d", round, now, standby)
			}
		}
		if got := s.w.Webhook.Received; len(got) > 0 {
			s.fatalf("messages = %+v, want none", got)
		}
	}
}
