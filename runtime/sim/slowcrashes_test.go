package sim

import (
	"testing"
	"time"

	"warren.io/warren/runtime/host"
	"warren.io/warren/runtime/host/fake"
)

// A service that serves between its crashes is reported once, whatever their pace, and so is its recovery.
func TestSlowCrashLoopIsOneMessage(t *testing.T) {
	const crashing, recovered = "Failure web Crashing", "Recovery web Recovered"
	for _, pace := range []time.Duration{2 * time.Minute, 20 * time.Minute} {
		w, bySlot := notifying(t, 1), map[int]fake.Behavior{1: {Lives: pace, ExitCode: 137}}
		w.nodes[0].machine.Behavior = func(x host.Task) fake.Behavior { return bySlot[x.Slot] }
		put(t, w, Service("web", "hello:1", 2, nil))
		mustAll(t, w.Run(3*pace-time.Minute), w.heard()())
		mustAll(t, w.Run(5*pace), w.heard(crashing)())
		clear(bySlot)
		mustAll(t, w.Run(3*pace+20*time.Minute), w.heard(crashing, recovered)(), w.writesNothing(time.Hour))
	}
}

func TestSlowCrashLoopHidesNoOutage(t *testing.T) {
	w, behavior := notifying(t, 1), fake.Behavior{Lives: 20 * time.Minute, ExitCode: 137}
	w.nodes[0].machine.Behavior = func(host.Task) fake.Behavior { return behavior }
	put(t, w, Service("web", "hello:1", 1, nil))
	mustAll(t, w.Run(90*time.Minute), w.heard("Failure web Crashing")())
	behavior = fake.Behavior{StartFails: true}
	mustAll(t, w.Run(15*time.Minute), w.heard("Failure web Crashing", "Failure web Unavailable")())
}
