//go:build e2e

package network

import (
	"context"
	"errors"
	"io"
	"net"
	"net/netip"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"syscall"
	"testing"
	"time"

	v1 "warren.io/warren/apis/v1"
	"warren.io/warren/runtime/host"
	"warren.io/warren/runtime/host/network/isolation"
)

// outsiders have the addresses of nothing, a virtual IP, two tasks of this node, and a task of another one.
var outsiders = []string{"10.1.5.7", "10.0.50.7", "10.1.0.5", "10.0.1.2", "10.0.1.3", "10.0.2.7"}

// company is a machine with a strict rp_filter and a server, whose default route leads to the outsiders.
type company struct {
	*town
	run      string
	listener net.Listener
}

func newCompany(t *testing.T) *company {
	c := &company{town: &town{t: t}, run: runDir(t)}
	c.outside = outside(t, c.run)
	c.ip("", "link set lo up")
	c.ip("", "route add default via 192.0.2.2")
	for _, address := range outsiders {
		c.ip(c.outside, "address add "+address+" dev far")
	}
	c.must(in(c.outside, func() error { return os.WriteFile("/proc/sys/net/ipv4/conf/all/arp_announce", []byte("2"), 0) }))
	c.must(os.WriteFile("/proc/sys/net/ipv4/conf/all/rp_filter", []byte("1"), 0))
	var err error
	c.listener, err = net.Listen("tcp4", ":22")
	c.must(err)
	return c
}

func (c *company) must(err error) {
	c.t.Helper()
	if err != nil {
		c.t.Fatal(err)
	}
}

func (c *company) ip(namespace, args string) string {
	c.t.Helper()
	var out []byte
	err := in(namespace, func() (err error) {
		out, err = exec.Command("ip", strings.Fields(args)...).CombinedOutput()
		return err
	})
	if err != nil {
		c.t.Fatalf("ip %s: %v: %s", args, err, out)
	}
	return string(out)
}

// start makes the machine a node with a peer and two tasks. The first is on a named network, and published.
func (c *company) start() {
	c.ip("", "link add wgd-0a1b2c3d up type bridge")
	c.ip("", "route add 10.0.2.0/24 dev wgd-0a1b2c3d proto 87")
	c.n = newNetwork(c.t, c.run)
	c.b = newBalancer(c.n)
	for i, id := range []string{"web-1", "web-2"} {
		c.tasks = append(c.tasks, mustAttach(c.t, c.n, id))
		c.answer(c.tasks[i], i+1)
	}
	web := c.service(func(s *v1.VIPSpec) {
		s.AllPortsAddress, s.Networks = s.Address, []string{"red"}
		s.Ports[0].Publish, s.Ports[0].HostPort = v1.PublishCluster, 8000
	}, 1)
	for _, h := range []host.Services{&isolation.Guard{Bridge: Bridge, Network: c.n.Current}, c.b, c.n} {
		c.must(h.SetServices(c.t.Context(), []host.Service{web}))
	}
}

func (c *company) dialAs(outsider, address string, timeout time.Duration) (conn net.Conn, err error) {
	d := net.Dialer{LocalAddr: &net.TCPAddr{IP: net.ParseIP(outsider)}, Timeout: timeout}
	err = in(c.outside, func() error { conn, err = d.Dial("tcp4", address); return err })
	return conn, err
}

func (c *company) login(outsider string) (client, server net.Conn) {
	c.t.Helper()
	client, err := c.dialAs(outsider, "192.0.2.1:22", 20*time.Second)
	c.must(err)
	server, err = c.listener.Accept()
	c.must(err)
	return client, server
}

// talk sends a byte each way.
func (c *company) talk(a, b net.Conn) {
	c.t.Helper()
	for range 2 {
		c.must(b.SetDeadline(time.Now().Add(20 * time.Second)))
		_, err := a.Write([]byte{1})
		c.must(err)
		_, err = io.ReadFull(b, make([]byte, 1))
		c.must(err)
		a, b = b, a
	}
}

// Connections survive the start of a node, whoever speaks first, and whether or not a firewall has tracked them.
func TestOpenConnectionsStay(t *testing.T) {
	isolated(t, func(t *testing.T) {
		c := newCompany(t)
		var open [][2]net.Conn
		connect := func() {
			for _, outsider := range outsiders {
				client, server := c.login(outsider)
				open = append(open, [2]net.Conn{client, server})
				client, server = c.login(outsider)
				open = append(open, [2]net.Conn{server, client})
			}
		}
		connect()
		runNft(t, "add table ip wall; add chain ip wall in { type filter hook input priority 0; ct state new accept; }")
		connect()
		c.start()
		for _, ends := range open {
			c.talk(ends[0], ends[1])
		}
	})
}

func TestOutsidersReachTheMachine(t *testing.T) {
	isolated(t, func(t *testing.T) {
		c := newCompany(t)
		before := c.ip("", "rule")
		c.start()
		config, _ := c.n.Current()
		check := func() {
			t.Helper()
			for _, outsider := range outsiders {
				c.talk(c.login(outsider))
				conn, err := c.dialAs(outsider, "192.0.2.1:8000", 20*time.Second)
				c.must(err)
				want := outsider
				if config.Tasks.Contains(netip.MustParseAddr(outsider)) {
					want = "10.0.1.1"
				}
				if _, seen := c.hear(conn, false); seen != want {
					t.Errorf("the task sees %s as %s, want %s", outsider, seen, want)
				}
			}
		}
		check()
		c.ip(c.outside, "route add 10.0.1.0/24 via 192.0.2.1")
		c.answer(mustAttach(t, c.n, "web-3"), 3)
		for _, address := range []string{"10.0.1.1:22", "10.0.1.4:80"} {
			if _, err := c.dialAs("10.0.2.7", address, 300*time.Millisecond); err == nil {
				t.Errorf("an outsider reaches %s like a task", address)
			}
		}

		rules := func() string { return runNft(t, "-a", "list", "chain", "ip", "warren", "outsiders-out") }
		first := rules()
		c.must(c.n.Configure(t.Context(), config))
		if again := rules(); again != first {
			t.Errorf("the same configuration has replaced\n%s\nby\n%s", first, again)
		}
		saved := filepath.Join(c.run, "nftables.conf")
		c.must(os.WriteFile(saved, []byte("flush ruleset\n"+runNft(t, "list", "ruleset")), 0o600))
		runNft(t, "-f", saved)
		check()
		c.must(c.n.Configure(t.Context(), config))
		check()

		c.must(c.n.Teardown(t.Context()))
		if left := c.ip("", "rule") + c.ip("", "-4 route show table all proto 88"); left != before {
			t.Errorf("after a teardown:\n%s", left)
		}
	})
}

// The machine reaches servers at addresses that the cluster does not use. Tasks do not: they may mean a task.
func TestUnusedAddressesAreTheMachines(t *testing.T) {
	isolated(t, func(t *testing.T) {
		c := newCompany(t)
		c.start()
		serve(t, c.outside, ":443")
		refusals := map[string]error{"10.1.5.7:443": syscall.ECONNREFUSED, "10.0.50.7:443": syscall.ENETUNREACH}
		for server, want := range refusals {
			if seen := ask(t, "", server); seen != "192.0.2.1" {
				t.Errorf("%s sees the machine as %s", server, seen)
			}
			if _, err := c.dial(c.tasks[1].NetNS, "tcp4", server); !errors.Is(err, want) {
				t.Errorf("from a task to %s: %v, want %v", server, err, want)
			}
		}
		if task, seen := c.who("", "tcp4", "10.1.0.5:8080"); task != 1 || seen != "10.0.1.1" {
			t.Errorf("at the virtual IP task %d sees %s, want task 1 and the bridge", task, seen)
		}
		serve(t, "", ":443")
		if seen := ask(t, c.tasks[0].NetNS, "192.0.2.1:443"); seen != "10.0.1.2" {
			t.Errorf("the machine sees its task as %s", seen)
		}
		c.set()
		c.must(c.n.UpdateServices(t.Context(), nil, []string{"web"}))
		ask(t, "", "10.1.0.5:443")
	})
}

func TestOverlapsComeAndGo(t *testing.T) {
	isolated(t, func(t *testing.T) {
		c := newCompany(t)
		c.start()
		ctx, cancel := context.WithTimeout(t.Context(), time.Minute)
		changed, ended := make(chan struct{}, 100), make(chan error)
		go func() { ended <- c.n.WatchMachine(ctx, func() { changed <- struct{}{} }) }()
		defer func() { cancel(); c.must(<-ended) }()
		await := func(want ...string) {
			t.Helper()
			for {
				got, known := c.n.Overlaps()
				if known && slices.EqualFunc(got, want, func(o v1.Overlap, network string) bool { return o.Network == network }) {
					return
				}
				select {
				case <-changed:
				case <-ctx.Done():
					t.Fatalf("overlaps = %v, want %v", got, want)
				}
			}
		}
		await()
		c.talk(c.login("10.1.5.7"))
		c.ip(c.outside, "address add 192.0.2.3/24 dev far")
		c.ip("", "route replace default via 192.0.2.3")
		c.ip("", "route add 10.0.80.0/20 via 192.0.2.2")
		await("10.0.80.0/20", "10.1.5.0/24")
		// Or a delayed acknowledgement would bring the outsider back.
		c.ip(c.outside, "route add blackhole 192.0.2.1")
		runNft(t, "flush set ip warren outsiders") // as an hour does
		c.ip("", "route del 10.0.80.0/20")
		await()
		if got := c.ip("", "route show table 7072"); strings.TrimSpace(got) != "default via 192.0.2.3 dev uplink proto 88" {
			t.Errorf("routes to outsiders:\n%s", got)
		}
	})
}
