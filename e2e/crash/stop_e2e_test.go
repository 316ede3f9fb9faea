//go:build e2e

package crash

import (
	"testing"
	"time"

	"warren.io/warren/e2e/harness"
)

// TestStopOfTheYoung deletes tasks right after their start. They must not take their whole grace period, which is longer than anything may take to
// settle: the kernel discards a signal for the first process of a container that has no handler yet.
func TestStopOfTheYoung(t *testing.T) {
	n := newNode(t)
	w := &nodeLife{node: n, model: model{now: services{}}}
	for i := range 7 {
		w.model.begin()
		r := &round{changes: []change{{"web": {replicas: 3, version: i, grace: 2 * harness.Timeout}}, {"web": nil}}, pause: time.Duration(60+30*i) * time.Millisecond}
		if err := w.write(r, make(chan int, 2)); err != nil {
			t.Fatal(err)
		}
		w.settle(t, nil)
		if t.Failed() {
			t.Fatalf("tasks were deleted after %s", r.pause)
		}
	}
}
