package containerd

import (
	"context"
	"testing"
	"testing/synctest"

	"warren.io/warren/runtime/host"
)

// TestAddsDigest: what a pull has found out comes back in the desired state, and does not interrupt it.
func TestAddsDigest(t *testing.T) {
	old := host.Task{Name: "a", UID: 1}
	pinned, other, next := old, old, old
	pinned.ImageDigest, other.ImageDigest = "sha256:found", "sha256:other"
	next.ImageDigest, next.UID = "sha256:found", 2
	for what, x := range map[string]struct {
		want *host.Task
		adds bool
	}{"the digest": {&pinned, true}, "another digest": {&other, false}, "another task": {&next, false}, "nothing": {nil, false}} {
		if got := addsDigest(&old, x.want, "sha256:found"); got != x.adds {
			t.Errorf("%s: %t", what, got)
		}
	}
}

// lateNetwork is configured when its channel is closed.
type lateNetwork struct {
	host.Network
	configured chan struct{}
}

func (n lateNetwork) Configured() <-chan struct{} { return n.configured }

// An attempt that is wanted before the node has its network neither fails nor starts, and its worker still obeys.
func TestAttemptAwaitsTheNetwork(t *testing.T) {
	for _, end := range []string{"configured", "unwanted", "closed"} {
		synctest.Test(t, func(t *testing.T) {
			ctx, cancel := context.WithCancel(t.Context())
			defer cancel()
			network := lateNetwork{configured: make(chan struct{})}
			h := &Host{env: &env{ctx: ctx, cfg: Config{Network: network, OnChange: func() {}}}, table: newTable()}
			w := h.newWorker("a")
			w.want, w.rec = &host.Task{Name: "a", UID: 1, Attempt: 2}, &record{uid: 1, attempt: 2}
			starts := make(chan bool, 1)
			go func() { starts <- w.awaitNetwork(*w.want) }()
			synctest.Wait()
			if len(starts) > 0 || w.state.Phase != host.Creating || w.state.Attempt != 2 || w.state.Message == "" {
				t.Fatalf("without a network: %+v", w.state)
			}
			switch end {
			case "configured":
				close(network.configured)
			case "unwanted":
				h.mu.Lock()
				w.setDesired(nil)
				h.mu.Unlock()
			case "closed":
				cancel()
			}
			if got := <-starts; got != (end == "configured") {
				t.Errorf("%s: it starts: %t", end, got)
			}
		})
	}
}
