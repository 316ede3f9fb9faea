//go:build e2e

package network

import (
	"context"
	"errors"
	"fmt"
	"net"
	"slices"
	"testing"
	"time"

	nft "github.com/google/nftables"
	"golang.org/x/sys/unix"

	v1 "warren.io/warren/apis/v1"
	"warren.io/warren/runtime/host"
	"warren.io/warren/runtime/host/network/isolation"
)

// TestNetworksAreApart: tasks on one bridge reach each other if they share a network, and are refused at once if they do not.
func TestNetworksAreApart(t *testing.T) {
	isolated(t, func(t *testing.T) {
		n := newNetwork(t, runDir(t))
		guard := &isolation.Guard{Bridge: Bridge, Network: n.Current}
		tasks := map[string]host.Attachment{}
		var all []host.Service
		for _, s := range []struct {
			name     string
			networks []string
		}{{"plain", nil}, {"plain2", nil}, {"red", []string{"red"}}, {"red2", []string{"red"}}, {"blue", []string{"blue"}}, {"both", []string{"red", "blue"}}, {"open", []string{"blue", "default"}}} {
			a := mustAttach(t, n, s.name)
			serve(t, a.NetNS, ":80")
			tasks[s.name] = a
			all = append(all, host.Service{Name: s.name, VIPSpec: v1.VIPSpec{Networks: s.networks, Backends: []v1.Backend{{Address: a.Address.Addr().String()}}}})
		}
		for i := range all { // by its virtual IP, too
			all[i].Address, all[i].Ports = fmt.Sprintf("10.1.0.%d", i+1), []v1.ServicePort{{Port: 80, TargetPort: 80, Protocol: v1.TCP}}
		}
		reach := func(from, to, address string, want bool) {
			t.Helper()
			err := in(tasks[from].NetNS, func() error {
				ctx, cancel := context.WithTimeout(t.Context(), 10*time.Second)
				defer cancel()
				c, err := (&net.Dialer{}).DialContext(ctx, "tcp4", address)
				if err == nil {
					_, err = c.Read(make([]byte, 64))
					c.Close()
				}
				return err
			})
			if want && err != nil || !want && !errors.Is(err, unix.ECONNREFUSED) {
				t.Errorf("%s to %s at %s: %v; want to get through: %t", from, to, address, err, want)
			}
		}
		check := func(from, to string, want bool) {
			t.Helper()
			reach(from, to, tasks[to].Address.Addr().String()+":80", want)
			is := func(s host.Service) bool { return s.Name == to }
			reach(from, to, all[slices.IndexFunc(all, is)].Address+":80", want)
		}
		if err := newBalancer(n).SetServices(t.Context(), all); err != nil {
			t.Fatal(err)
		}
		for range 2 { // asking again changes nothing
			if err := guard.SetServices(t.Context(), all); err != nil {
				t.Fatal(err)
			}
		}
		for pair, want := range map[[2]string]bool{
			{"plain", "plain2"}: true, {"red", "red2"}: true, {"both", "red"}: true, {"blue", "both"}: true, {"open", "plain"}: true, {"plain", "open"}: true, {"open", "blue"}: true,
			{"plain", "red"}: false, {"red", "plain"}: false, {"red", "blue"}: false, {"open", "red"}: false, {"red", "open"}: false,
		} {
			check(pair[0], pair[1], want)
		}
		if got := ask(t, "", tasks["red"].Address.Addr().String()+":80"); got != "10.0.1.1" {
			t.Errorf("the node reaches every task: seen as %s", got)
		}
		if err := guard.SetServices(t.Context(), all[:2]); err != nil {
			t.Fatal(err)
		}
		check("red", "blue", true)
		for _, name := range tables(t) {
			if name == isolation.TableName {
				t.Error("the tables are there though nobody needs them")
			}
		}
	})
}

func tables(t *testing.T) []string {
	t.Helper()
	c, err := nft.New()
	if err != nil {
		t.Fatal(err)
	}
	all, err := c.ListTables()
	if err != nil {
		t.Fatal(err)
	}
	names := make([]string, len(all))
	for i, table := range all {
		names[i] = table.Name
	}
	return names
}
