package sim

import (
	"net/netip"
	"testing"
	"time"

	v1 "warren.io/warren/apis/v1"
	"warren.io/warren/runtime/host"
)

// An endless stream holds back its own task for the grace period, also through a change of the leader, and no other.
func TestStreamHoldsBackOnlyItsTask(t *testing.T) {
	for seed := range uint64(5) {
		f := newFront(t, seed)
		first := f.check.vips["web"].Spec.Backends[0]
		streaming := first.Task
		ingress := netip.MustParsePrefix(f.check.nodes[first.Node].Status.Subnet).Addr().Next()
		asked, waited := map[string]time.Time{}, map[string]time.Duration{}
		clients := func(task host.State, _ []int) []netip.Addr {
			if asked[task.Name].IsZero() {
				asked[task.Name] = f.now
			}
			if task.Name == streaming {
				return []netip.Addr{ingress}
			}
			return nil
		}
		for i, n := range f.nodes {
			n.equip = func(a *equipment) { a.Clients = clients }
			n.machine.OnStop = func(task string) { waited[task] = f.now.Sub(asked[task]) }
			f.RestartAgent(i, time.Second)
		}
		f.apply("Ingress", "shop", shop)
		f.becomes("shop", v1.IngressServing, "")
		f.web("hello:2", 3)
		replaced := false
		f.watch(2*time.Minute, func() {
			if !replaced && !asked[streaming].IsZero() {
				replaced = true
				f.managers.ReplaceLeader()
			}
		})
		settle(t, f.Cluster, time.Minute)
		if len(waited) != 3 {
			t.Fatalf("seed %d: stopped %v, want three tasks", seed, waited)
		}
		for task, got := range waited {
			least, most := time.Duration(0), 2*time.Second
			if task == streaming {
				least, most = 6*time.Second, 12*time.Second
			}
			if got < least || got > most {
				t.Errorf("seed %d: %s ran for %s after its release, want %s to %s", seed, task, got, least, most)
			}
		}
	}
}
