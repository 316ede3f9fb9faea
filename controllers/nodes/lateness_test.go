package nodes

import (
	"testing"
	"time"

	"warren.io/warren/apis/meta"
	v1 "warren.io/warren/apis/v1"
	"warren.io/warren/runtime/control"
)

func TestLateLeaderLooksTwice(t *testing.T) {
	const s = time.Second
	for name, looks := range map[string][]time.Duration{ // since the last heartbeat; only the last look finds the node Suspect
		"in time": {6 * s},
		"late":    {7 * s, 8 * s, 9 * s},
	} {
		start := time.Unix(1e9, 0)
		n := meta.New[v1.Node]("n1")
		n.Status.State, n.Status.Subnet = v1.NodeReady, "10.0.1.0/24"
		beats := NewHeartbeats(start, nil)
		beats.Beat("n1", start)
		controller := Controller{Liveness: beats}
		contract := controller.Contract()
		for i, after := range append([]time.Duration{0, 3 * s}, looks...) {
			tx := control.NewTx(control.NewSnapshot(v1.Kinds, []meta.Object{n}, 1), &contract, start.Add(after))
			result, err := controller.Reconcile(t.Context(), tx, "n1")
			ops, _ := tx.Ops()
			if want := i == len(looks)+1; err != nil || (len(ops) > 0) != want || result.After <= 0 {
				t.Errorf("%s, after %s: %d writes, next look in %s, error %v; want Suspect = %t", name, after, len(ops), result.After, err, want)
			}
		}
	}
}
