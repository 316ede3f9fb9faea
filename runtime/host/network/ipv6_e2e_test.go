//go:build e2e

package network

import (
	"errors"
	"fmt"
	"net"
	"net/netip"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"golang.org/x/sys/unix"

	"warren.io/warren/runtime/host"
	"warren.io/warren/runtime/host/network/isolation"
	"warren.io/warren/runtime/host/network/netif"
)

const farIPv6 = "[2001:db8:f::1]:80"

func (w *town) must(err error) {
	w.t.Helper()
	if err != nil {
		w.t.Fatal(err)
	}
}

func (w *town) await(what string, ok func() bool) {
	w.t.Helper()
	tick, timeout := time.Tick(10*time.Millisecond), time.After(20*time.Second)
	for !ok() {
		select {
		case <-tick:
		case <-timeout:
			w.t.Fatalf("timed out: %s", what)
		}
	}
}

// restart replaces the network as a new process would.
func (w *town) restart(outbound bool) {
	w.t.Helper()
	c, _ := w.n.Current()
	w.n = openNetwork(w.t, w.n.config.RunDir)
	w.n.config.IPv6Outbound = outbound
	w.must(w.n.Configure(w.t.Context(), c))
	if w.n.ipv6Failure != "" {
		w.t.Fatal(w.n.ipv6Failure)
	}
}

func (w *town) answerIPv6(namespace string) {
	var l net.Listener
	w.must(in(namespace, func() (err error) { l, err = net.Listen("tcp6", ":80"); return err }))
	w.t.Cleanup(func() { l.Close() })
	go func() {
		for c, err := l.Accept(); err == nil; c, err = l.Accept() {
			fmt.Fprint(c, "0 ", c.RemoteAddr().(*net.TCPAddr).IP)
			c.Close()
		}
	}()
}

func (w *town) wantNoConnection(from, address string) {
	w.t.Helper()
	w.must(in(from, func() error {
		if c, err := net.DialTimeout("tcp6", address, 300*time.Millisecond); err == nil {
			return errors.Join(fmt.Errorf("%s reaches %s", filepath.Base(from), address), c.Close())
		}
		return nil
	}))
}

// advertise announces a router on its link "far", until the node has a default route by a link.
func (w *town) advertise(router, link string) {
	w.t.Helper()
	w.shell(router, "echo 1 >/proc/sys/net/ipv6/conf/far/forwarding")
	w.await("an advertised route by "+link, func() bool {
		w.must(in(router, func() error {
			fd, err := unix.Socket(unix.AF_INET6, unix.SOCK_RAW, unix.IPPROTO_ICMPV6)
			if err != nil {
				return err
			}
			defer unix.Close(fd)
			message := [16]byte{0: 134, 6: 7} // a lifetime of half an hour
			err = errors.Join(unix.BindToDevice(fd, "far"),
				unix.SetsockoptInt(fd, unix.IPPROTO_IPV6, unix.IPV6_MULTICAST_HOPS, 255))
			to := &unix.SockaddrInet6{Addr: netip.IPv6LinkLocalAllNodes().As16()}
			_ = unix.Sendto(fd, message[:], 0, to) // fails until the link has a carrier
			return err
		}))
		return w.shell("", "ip -6 route show default proto ra dev "+link) != ""
	})
}

// addNeighbour connects a machine with the address 2001:db8:1::NUMBER by a new link.
func (w *town) addNeighbour(link, number string) string {
	path := filepath.Join(w.n.config.RunDir, link)
	h, _, err := netif.OpenNamespace(path)
	w.must(err)
	h.Close()
	w.shell("", "ip link add "+link+" up type veth peer name far netns "+path)
	w.shell(path, "ip link set far up", "ip address add 2001:db8:1::"+number+"/64 dev far nodad",
		"ip address add fe80::"+number+"/64 dev far nodad")
	return path
}

func (w *town) ipv6State() string {
	return w.shell("", "cd "+ipv6Settings, "for l in all default uplink; do grep . $l/forwarding $l/accept_ra; done",
		"nft list tables | grep ipv6 || true", "ip6tables-nft -S FORWARD", "ip -6 route show "+ipv6Tasks.String())
}

func newIPv6Town(t *testing.T) *town {
	w := newTown(t, 2)
	w.addIPv6()
	w.shell(w.outside, "ip address add 2001:db8:f::1/128 dev far nodad")
	w.answerIPv6(w.outside)
	w.advertise(w.outside, "uplink")
	return w
}

func TestTasksReachIPv6Hosts(t *testing.T) {
	isolated(t, func(t *testing.T) {
		w := newIPv6Town(t)
		w.shell("", "ip -4 address flush dev uplink", "ip6tables-nft -P FORWARD DROP")
		running, before := w.tasks[0].NetNS, w.ipv6State()
		w.wantDialError(running, farIPv6, unix.ENETUNREACH)
		w.restart(true)
		for _, task := range []string{running, mustAttach(t, w.n, "new").NetNS} {
			if _, source := w.who(task, "tcp6", farIPv6); source != "2001:db8::1" {
				t.Errorf("source = %s, want the node's address", source)
			}
		}
		w.shell("", "ip -6 route flush default")
		w.advertise(w.outside, "uplink")
		w.shell("", `saved=$(nft list table ip6 warren-ipv6; nft list table bridge warren-ipv6)`,
			"nft delete table ip6 warren-ipv6", "nft delete table bridge warren-ipv6", `echo "$saved" | nft -f -`)
		w.who(running, "tcp6", farIPv6)

		w.restart(false)
		w.wantDialError(running, farIPv6, unix.ENETUNREACH)
		if got := w.ipv6State(); got != before {
			t.Errorf("turned off:\n%s\nwant\n%s", got, before)
		}

		// A program handles the advertisements, and warren was killed amid its steps.
		w.shell("", "echo 0 >"+ipv6Settings+"/uplink/accept_ra", "ip -6 route flush default",
			"ip route add default via fe80::2 dev uplink proto ra expires 600")
		before = w.ipv6State()
		w.must(os.Mkdir(w.n.ipv6Dir(), 0o700))
		w.must(ipv6Forwarding(w.n.ipv6Dir()).plan())
		w.must(errors.Join(ipv6Setting{"default/accept_ra", "2"}.apply(), ipv6Setting{allForwarding, "1"}.apply()))
		w.restart(true)
		w.who(running, "tcp6", farIPv6)
		w.advertise(w.addNeighbour("later", "3"), "later")
		w.must(openNetwork(t, w.n.config.RunDir).Teardown(t.Context()))
		if got := w.ipv6State(); got != before {
			t.Errorf("after Teardown:\n%s\nwant\n%s", got, before)
		}
	})
}

func TestIPv6KeepsTasksApart(t *testing.T) {
	isolated(t, func(t *testing.T) {
		w := newIPv6Town(t)
		internal, err := w.n.AttachInternal(t.Context(), "internal", netip.Addr{})
		w.must(err)
		w.restart(true)
		client, server := w.tasks[0].NetNS, w.tasks[1].NetNS
		address := netip.AddrPortFrom(taskIPv6(w.tasks[1].Address.Addr()).Addr(), 80).String()
		w.answerIPv6(server)
		w.who(server, "tcp6", farIPv6)
		w.who("", "tcp6", address)
		w.wantDialError(client, address, unix.ECONNREFUSED)
		w.shell(w.outside, "ip route add "+ipv6Tasks.String()+" via 2001:db8::1")
		w.wantNoConnection(w.outside, address)
		for _, task := range []string{client, server} {
			w.shell(task, "ip route add "+ipv6Tasks.String()+" dev eth0")
		}
		w.wantNoConnection(client, address)

		w.wantDialError(internal.NetNS, farIPv6, unix.ENETUNREACH)
		w.shell(internal.NetNS, "ip address add "+taskIPv6(internal.Address.Addr()).String()+" dev eth0 nodad",
			"ip route add default via fe80::1 dev eth0")
		w.wantNoConnection(internal.NetNS, farIPv6)
	})
}

func TestNetworksStopLinkLocalIPv6(t *testing.T) {
	isolated(t, func(t *testing.T) {
		w := newTown(t, 2)
		if !(ipv6Setting{Bridge + "/accept_ra", "0"}).holds() {
			t.Error("the machine accepts tasks as its routers")
		}
		client, server := w.tasks[0].NetNS, w.tasks[1].NetNS
		w.shell(client, "ip address add fe80::a/64 dev eth0 nodad")
		w.shell(server, "ip address add fe80::b/64 dev eth0 nodad")
		w.answerIPv6(server)
		index, _, _ := strings.Cut(w.shell(client, "ip link show eth0 2>/dev/null"), ":") // Go caches names across namespaces
		address := "[fe80::b%" + index + "]:80"
		w.who(client, "tcp6", address)

		red := w.service(nil, 2)
		red.Networks = []string{"red"}
		guard := &isolation.Guard{Bridge: Bridge, Network: w.n.Current}
		w.must(guard.SetServices(t.Context(), []host.Service{red}))
		w.wantNoConnection(client, address)
		w.must(guard.SetServices(t.Context(), nil))
		w.who(client, "tcp6", address)
	})
}

func TestIPv6IsNotRoutedForOthers(t *testing.T) {
	isolated(t, func(t *testing.T) {
		w := newIPv6Town(t)
		w.restart(true)
		w.restart(true)
		a, b := w.addNeighbour("lan1", "3"), w.addNeighbour("lan2", "4")
		w.shell("", "ip link add lan up type bridge nf_call_ip6tables 1", "ip link set lan1 master lan",
			"ip link set lan2 master lan", "ip address add 2001:db8:1::1/64 dev lan nodad")
		w.shell(a, "ip route add default via 2001:db8:1::1")
		w.shell(w.outside, "ip route add 2001:db8:1::/64 via 2001:db8::1")
		w.answerIPv6(b)
		w.answerIPv6("")
		w.who(a, "tcp6", "[2001:db8:1::4]:80") // the bridge still switches
		w.who(a, "tcp6", "[2001:db8:1::1]:80")
		w.wantNoConnection(a, "[2001:db8::2]:80")

		// The owner makes the machine a router.
		go func() { _ = w.n.WatchIPv6(t.Context()) }()
		w.shell("", "echo 1 >"+ipv6Settings+"/"+allForwarding)
		w.who(a, "tcp6", "[2001:db8::2]:80")
		w.must(w.n.Teardown(t.Context()))
		w.who(a, "tcp6", "[2001:db8::2]:80")
	})
}

func TestRefusedIPv6IsReported(t *testing.T) {
	isolated(t, func(t *testing.T) {
		w := newTown(t, 1)
		var failure error
		w.n.config.ReportIPv6 = func(err error) { failure = err }
		try := func(when string, fails bool) {
			t.Helper()
			if w.n.SetIPv6Outbound(true); (failure != nil) != fails {
				t.Errorf("%s: failure = %v, want one = %v", when, failure, fails)
			}
			if w.n.SetIPv6Outbound(false); failure != nil {
				t.Errorf("%s, turned off: %v", when, failure)
			}
		}
		try("without an address", false)
		w.addIPv6()
		w.must(ipv6Setting{Bridge + "/disable_ipv6", "1"}.apply())
		try("disabled on the bridge", true)
		w.must(ipv6Setting{Bridge + "/disable_ipv6", "0"}.apply())
		try("enabled again", false)
	})
}

func TestIPv6WaitsForAnAddress(t *testing.T) {
	isolated(t, func(t *testing.T) {
		w := newTown(t, 1)
		before := w.ipv6State()
		w.restart(true)
		if got := w.ipv6State(); got != before {
			t.Errorf("without an address:\n%s\nwant\n%s", got, before)
		}
		go func() { _ = w.n.WatchIPv6(t.Context()) }()
		w.addIPv6()
		w.await("the task's route", func() bool { return strings.Contains(w.shell(w.tasks[0].NetNS, "ip -6 route"), "via") })
		want := w.ipv6State()
		for _, damage := range []string{"echo 0 >" + ipv6Settings + "/" + allForwarding, "ip -6 route flush dev " + Bridge} {
			w.shell("", damage)
			w.await("repair after "+damage, func() bool { return w.ipv6State() == want })
		}
		w.must(w.n.Teardown(t.Context()))
	})
}
