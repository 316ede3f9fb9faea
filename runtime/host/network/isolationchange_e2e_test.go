//go:build e2e

package network

import (
	"fmt"
	"net"
	"net/netip"
	"sync/atomic"
	"testing"

	v1 "warren.io/warren/apis/v1"
	"warren.io/warren/runtime/host"
	"warren.io/warren/runtime/host/network/isolation"
)

// TestNetworksChangeUnderLoad: while other tasks and networks come and go, no connection within a network is refused, and none across
// networks gets through. The tasks are known from their node alone.
func TestNetworksChangeUnderLoad(t *testing.T) {
	isolated(t, func(t *testing.T) {
		n := newNetwork(t, runDir(t))
		guard := &isolation.Guard{Bridge: Bridge, Network: n.Current}
		client, red, blue := mustAttach(t, n, "client"), mustAttach(t, n, "red"), mustAttach(t, n, "blue")
		serve(t, red.NetNS, ":80")
		serve(t, blue.NetNS, ":80")
		if err := guard.SetServices(t.Context(), nil); err != nil {
			t.Fatal(err)
		}
		local := map[netip.Addr][]string{client.Address.Addr(): {"red"}, red.Address.Addr(): {"red"}, blue.Address.Addr(): {"blue"}}
		if err := guard.SetLocalTasks(t.Context(), local); err != nil {
			t.Fatal(err)
		}
		var stop atomic.Bool
		ended := make(chan error, 1)
		go func() {
			ended <- in(client.NetNS, func() error {
				for !stop.Load() {
					for _, to := range []host.Attachment{red, blue} {
						c, err := net.Dial("tcp4", to.Address.Addr().String()+":80")
						if err == nil {
							_, err = c.Read(make([]byte, 64))
							c.Close()
						}
						if (err == nil) != (to == red) {
							return fmt.Errorf("connection to %s: %v", to.ID, err)
						}
					}
				}
				return nil
			})
		}()
		for i := range 200 {
			other := host.Service{Name: "other", VIPSpec: v1.VIPSpec{Networks: []string{fmt.Sprint("net", i%3)},
				Others: []string{fmt.Sprint("10.0.2.", 2+i%2)}}}
			if err := guard.SetServices(t.Context(), []host.Service{other}[:min(i%4, 1)]); err != nil {
				t.Error(err)
			}
		}
		stop.Store(true)
		if err := <-ended; err != nil {
			t.Error(err)
		}
	})
}
