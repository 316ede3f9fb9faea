//go:build e2e

package network

import (
	"errors"
	"fmt"
	"net"
	"net/netip"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	v1 "warren.io/warren/apis/v1"
	"warren.io/warren/runtime/host"
	"warren.io/warren/runtime/host/network/isolation"
)

const (
	discoveryGroup = "239.255.0.1"
	discoveryPort  = 7400
)

// joinGroup returns a socket that gets the group, broadcasts and unicast. link may be "".
func (w *town) joinGroup(namespace, link string, port int) (c *net.UDPConn) {
	w.t.Helper()
	w.must(in(namespace, func() (err error) {
		on, _ := net.InterfaceByName(link)
		c, err = net.ListenMulticastUDP("udp4", on, &net.UDPAddr{IP: net.ParseIP(discoveryGroup), Port: port})
		return err
	}))
	w.t.Cleanup(func() { c.Close() })
	return c
}

func (w *town) sendTo(c *net.UDPConn, address string, port int, text string) {
	w.t.Helper()
	_, err := c.WriteToUDP([]byte(text), &net.UDPAddr{IP: net.ParseIP(address), Port: port})
	w.must(err)
}

func (w *town) receive(c *net.UDPConn) (text string, from netip.AddrPort) {
	w.t.Helper()
	w.must(c.SetReadDeadline(time.Now().Add(20 * time.Second)))
	buffer := make([]byte, 8192)
	n, from, err := c.ReadFromUDPAddrPort(buffer)
	w.must(err)
	return string(buffer[:n]), from
}

func TestMulticastStaysWithinNetworks(t *testing.T) {
	isolated(t, func(t *testing.T) {
		w := newTown(t, 0)
		guard := &isolation.Guard{Bridge: Bridge, Network: w.n.Current, Links: w.n.Links}
		w.must(guard.SetServices(t.Context(), nil))
		type member struct {
			address  netip.Addr
			networks []string
			socket   *net.UDPConn
		}
		members := map[string]member{}
		add := func(name string, address netip.Addr, networks ...string) {
			a, err := w.n.attachAs(name, attachOptions{address: address, internal: strings.HasPrefix(name, "internal")})
			w.must(err)
			members[name] = member{a.Address.Addr(), networks, w.joinGroup(a.NetNS, "", discoveryPort)}
			local := map[netip.Addr][]string{}
			for _, m := range members {
				if !slices.Equal(m.networks, []string{"default"}) {
					local[m.address] = m.networks
				}
			}
			w.must(guard.SetLocalTasks(t.Context(), local))
		}
		replace := func(old, name string, networks ...string) {
			address := members[old].address
			delete(members, old)
			w.must(w.n.Detach(t.Context(), old))
			add(name, address, networks...)
		}
		// A datagram that should not have arrived is read in place of a later one.
		check := func(when string) {
			t.Helper()
			for sender, from := range members {
				for _, to := range []string{discoveryGroup, "224.0.0.1", "255.255.255.255", "10.0.1.255"} {
					want := fmt.Sprintf("%s: %s to %s", when, sender, to)
					w.sendTo(from.socket, to, discoveryPort, want+strings.Repeat(" ", 3000)) // in fragments
					for receiver, m := range members {
						isShared := func(n string) bool { return slices.Contains(from.networks, n) }
						isLoopedBack := strings.HasSuffix(to, ".255")
						if !slices.ContainsFunc(m.networks, isShared) || receiver == sender && !isLoopedBack {
							continue
						}
						got, source := w.receive(m.socket)
						if got = strings.TrimSpace(got); got != want || source.Addr() != from.address {
							t.Fatalf("%s got %q from %s, want %q", receiver, got, source, want)
						}
					}
				}
			}
		}
		for name, networks := range map[string]string{
			"plain": "default", "plain2": "default", "red": "red", "internal": "red", "internal2": "red",
			"blue": "blue", "both": "red blue", "open": "blue default", "green": "green",
		} {
			add(name, netip.Addr{}, strings.Fields(networks)...)
		}
		for _, bridgeFilter := range []string{"1", "0"} { // Docker turns it on
			err := os.WriteFile("/proc/sys/net/bridge/bridge-nf-call-iptables", []byte(bridgeFilter), 0)
			if !errors.Is(err, os.ErrNotExist) {
				w.must(err)
			}
			check("bridge-nf-call-iptables=" + bridgeFilter)
		}
		replace("red", "successor", "red")
		check("after an update")
		replace("green", "blue2", "blue")
		check("after a network has gone")

		saved := filepath.Join(t.TempDir(), "nftables.conf")
		w.must(os.WriteFile(saved, []byte("flush ruleset\n"+runNft(t, "list", "ruleset")), 0o600))
		runNft(t, "-f", saved)
		check("with saved rules")

		reflector := w.joinGroup("", Bridge, discoveryPort)
		w.sendTo(members["internal"].socket, discoveryGroup, discoveryPort, "internal")
		w.sendTo(members["blue"].socket, discoveryGroup, discoveryPort, "blue")
		if got, _ := w.receive(reflector); got != "blue" {
			t.Errorf("the machine got the multicast of %s", got)
		}
	})
}

func TestBroadcastReachesPublishedPort(t *testing.T) {
	isolated(t, func(t *testing.T) {
		w := newTown(t, 2)
		w.b.RelayBroadcasts(t.Context())
		w.shell(w.outside, "ip route add default dev far")
		publish := func(name, vip string, port, task int) host.Service {
			s := w.service(nil, task)
			s.Name, s.Address = name, vip
			s.Ports[1].Publish, s.Ports[1].HostPort = v1.PublishCluster, port
			return s
		}
		far := publish("far", "10.1.0.1", 8001, 1)
		far.Backends = []v1.Backend{{Node: "n2", Address: w.addRemoteTask(5)}}
		w.set(far)
		w.must(w.b.UpdateServices(t.Context(), []host.Service{publish("near", "10.1.0.2", 8000, 1)}, nil))
		program := w.joinGroup("", "uplink", 8000)

		for _, to := range []string{"192.0.2.255", "255.255.255.255", "224.0.0.1", discoveryGroup} {
			client := w.joinGroup(w.outside, "far", 0)
			w.sendTo(client, to, 8001, "for the node of that task")
			for _, address := range []string{to, "192.0.2.1"} {
				w.sendTo(client, address, 8000, strings.Repeat("?", 3000))
				if got, from := w.receive(client); got != "1 192.0.2.2" || from.String() != "192.0.2.1:8000" {
					t.Errorf("to %s: got %q from %s", address, got, from)
				}
			}
			w.receive(program) // it loses nothing
		}

		task := w.joinGroup(w.tasks[1].NetNS, "", 0)
		w.sendTo(task, "255.255.255.255", 8000, "stays on the bridge")
		client := w.joinGroup(w.outside, "far", 0)
		w.sendTo(client, "192.0.2.255", 8000, "?")
		w.receive(client)
		w.sendTo(task, w.tasks[0].Address.Addr().String(), 80, "?")
		if _, from := w.receive(task); from.Port() != 80 {
			t.Errorf("the broadcast of a task got an answer from %s", from)
		}

		w.must(w.b.UpdateServices(t.Context(), nil, []string{"near"}))
		w.await("the relay is closed", func() bool { return w.shell("", "wc -l </proc/net/raw") == "1" })
	})
}
