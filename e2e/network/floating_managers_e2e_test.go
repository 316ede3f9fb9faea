//go:build e2e

package network

import (
	"context"
	"slices"
	"testing"
	"time"

	v1 "warren.io/warren/apis/v1"
	"warren.io/warren/e2e/harness"
)

// TestFloatingAddressOnManagers has a shop of two managers, so that one alone has no majority.
func TestFloatingAddressOnManagers(t *testing.T) {
	c := harness.New(t)
	s := &shop{Cluster: c, m: c.Add("m"), a: c.Add("a")}
	s.till = c.AddOutsider("till")
	s.m.Start("run", "--node-name", "m", "--listen", ":7070")
	s.m.AwaitNodes(v1.NodeReady, "m")
	s.a.JoinAs("manager", s.m, "--listen", ":7070")
	s.m.AwaitNodes(v1.NodeReady, "m", "a")
	s.m.Apply(floatingManifest("shop", floating, ""))
	holder := s.awaitAPI()
	s.awaitStatus("Held", holder.Name, 1)

	runIP(holder, "address", "del", floating+"/32", "dev", "eth0") // as systemd-networkd does when it restarts
	s.awaitStatus("Held", s.awaitAPI().Name, 1)

	s.m.CutPower()
	s.a.CutPower()
	s.a.Start("run", "--listen", ":7070")
	s.awaitAPI()

	// The address outlives warren, but not its tasks.
	for _, args := range [][]string{{"stop"}, {"stop", "--tasks"}} {
		r := s.a.Warren(args...)
		if held := len(s.holders(floating)) > 0; !r.OK() || held == slices.Contains(args, "--tasks") {
			t.Fatalf("after warren %s the address is held: %t; %v", args, held, r)
		}
	}
}

// awaitAPI waits until one machine alone has the address and the till reaches its API there.
func (s *shop) awaitAPI() *harness.Node {
	s.T.Helper()
	var all []*harness.Node
	s.Await("one manager holds "+floating+" and answers", func() bool {
		if all = s.holders(floating); len(all) != 1 {
			return false
		}
		ctx, cancel := context.WithTimeout(s.T.Context(), 2*time.Second)
		defer cancel()
		conn, err := dial(s.till.NetNS)(ctx, "tcp", floating+":7070")
		return err == nil && conn.Close() == nil
	})
	return all[0]
}
