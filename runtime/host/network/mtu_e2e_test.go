//go:build e2e

package network

import (
	"encoding/binary"
	"fmt"
	"io"
	"net"
	"net/netip"
	"strings"
	"testing"
	"time"

	v1 "warren.io/warren/apis/v1"
	"warren.io/warren/runtime/host"
	nft "warren.io/warren/runtime/host/network/nftables"
)

// The ports at which the node serves what serveSizes does.
const (
	programPort = 9000 // a program of the machine
	localPort   = 9001 // a published task of this node
	remotePort  = 9002 // one of another node
)

// serveSizes echoes TCP, and answers a datagram with as many bytes as its first two ask for.
func (w *town) serveSizes(namespace string) {
	var l net.Listener
	var u net.PacketConn
	w.must(in(namespace, func() (err error) {
		if l, err = net.Listen("tcp", fmt.Sprint(":", programPort)); err == nil {
			u, err = net.ListenPacket("udp", fmt.Sprint(":", programPort))
		}
		return err
	}))
	w.t.Cleanup(func() { l.Close(); u.Close() })
	go func() {
		for c, err := l.Accept(); err == nil; c, err = l.Accept() {
			go func() { io.Copy(struct{ io.Writer }{c}, struct{ io.Reader }{c}); c.Close() }() // without splice
		}
	}()
	go func() {
		b := make([]byte, 1<<16)
		for _, from, err := u.ReadFrom(b); err == nil; _, from, err = u.ReadFrom(b) {
			u.WriteTo(b[:binary.BigEndian.Uint16(b)], from)
		}
	}()
}

// wantEcho uploads and downloads many packets of full size.
func (w *town) wantEcho(who string, c net.Conn) {
	w.t.Helper()
	const size = 64 << 10
	c.SetDeadline(time.Now().Add(20 * time.Second))
	go c.Write(make([]byte, size))
	if n, err := io.ReadFull(c, make([]byte, size)); err != nil {
		w.t.Fatalf("%s: TCP has moved %d of %d bytes: %v", who, n, size, err)
	}
}

// wantAnswer sends one datagram. The sizes include the headers.
func (w *town) wantAnswer(who, from, address string, request, answer int) {
	w.t.Helper()
	headers := 28
	if strings.HasPrefix(address, "[") {
		headers = 48
	}
	c := w.mustDial(from, "udp", address)
	c.SetDeadline(time.Now().Add(20 * time.Second))
	b := make([]byte, 1<<16)
	binary.BigEndian.PutUint16(b, uint16(answer-headers))
	_, err := c.Write(b[:request-headers])
	w.must(err)
	if n, err := c.Read(b); n != answer-headers {
		w.t.Fatalf("%s: a request of %d bytes got no answer of %d: %v", who, request, answer, err)
	}
}

// narrow makes the path to the outside machine lose ICMP errors, and packets from there that exceed a size.
func (w *town) narrow(size int) {
	tooLarge := fmt.Sprintf("meta length > %d meta length <= 1500 drop", size) // larger ones are yet to be fragmented
	w.shell(w.outside, "nft -f - <<END", "flush ruleset", "table inet path {",
		"chain in { type filter hook prerouting priority 0;",
		"icmp type destination-unreachable drop; icmpv6 type packet-too-big drop; }",
		"chain out { type filter hook postrouting priority 0; "+tooLarge+"; }",
		"}", "END")
}

// withoutOffload makes a link send single packets, since a veth passes a batch of any size.
func withoutOffload(link string) string { return "ip link set " + link + " gso_max_segs 1" }

// newNarrowTown has a running task, and a link in place of a tunnel to the task of another node, which it returns.
func newNarrowTown(t *testing.T) (w *town, remote string) {
	const tunnel = "wgd-0a1b2c3d"
	w = newTown(t, 1)
	remote = w.addNeighbour(tunnel, "9")
	forwardAsTheMeshDoes(t, tunnel)
	w.shell("", "ip link set "+tunnel+" mtu 1420", "ip address add 10.0.0.1/32 dev "+tunnel,
		"ip route add 10.0.2.0/24 proto 87 dev "+tunnel, "ip route add default via 192.0.2.2", withoutOffload("uplink"))
	w.shell(remote, "ip link set far mtu 1420", "ip address add 10.0.2.2/24 dev far",
		"ip route add default via 10.0.0.1 dev far onlink", withoutOffload("far"))
	w.shell(w.outside, withoutOffload("far"))
	w.shell(w.tasks[0].NetNS, withoutOffload("eth0"))
	w.must(nft.Tunnels{tunnel}.Apply())
	for _, namespace := range []string{"", w.outside, w.tasks[0].NetNS, remote} {
		w.serveSizes(namespace)
	}
	publish := func(address string, port int, task v1.Backend) host.Service {
		s := host.Service{Name: task.Task, VIPSpec: v1.VIPSpec{Address: address, Backends: []v1.Backend{task}}}
		for _, protocol := range []v1.Protocol{v1.TCP, v1.UDP} {
			s.Ports = append(s.Ports, v1.ServicePort{
				Port: 80, TargetPort: programPort, Protocol: protocol, Publish: v1.PublishCluster, HostPort: port,
			})
		}
		return s
	}
	w.set(publish("10.1.0.1", localPort, v1.Backend{Task: "near", Node: "n1", Address: w.tasks[0].Address.Addr().String()}),
		publish("10.1.0.2", remotePort, v1.Backend{Task: "far", Node: "n2", Address: "10.0.2.2"}))
	return w, remote
}

// TestTasksPassWhereTheMachineDoes changes the way out while tasks run. A program of the machine goes first each time.
func TestTasksPassWhereTheMachineDoes(t *testing.T) {
	isolated(t, func(t *testing.T) {
		w, remote := newNarrowTown(t)
		ended := make(chan error)
		go func() { ended <- w.n.WatchMachine(t.Context(), func() {}) }()
		t.Cleanup(func() { <-ended })
		task := w.tasks[0].NetNS
		w.shell("", "ip link add lte up type veth peer name modem netns "+w.outside,
			"ip address add 198.51.100.1/24 dev lte", withoutOffload("lte"))
		w.shell(w.outside, "ip link set modem up", "ip address add 198.51.100.2/24 dev modem",
			"ip address add 203.0.113.1/32 dev far", withoutOffload("modem"))
		const far, modem, byUplink = "203.0.113.1", "198.51.100.2", "ip route replace default via 192.0.2.2"
		for _, c := range []struct {
			name, change string
			size         int // of the largest packet that passes
			send         int // the MTU that tasks get
			lte          bool
		}{
			{"Ethernet", "true", 1500, 1420, false},
			{"the uplink shrinks", "ip link set uplink mtu 1300", 1300, 1300, false},
			{"it shrinks below 1280", "ip link set uplink mtu 1000", 1000, 1000, false},
			{"it grows", "ip link set uplink mtu 1500", 1500, 1420, false},
			{"a route with mtu", byUplink + " mtu 1200", 1200, 1200, false},
			{"a route with advmss", byUplink + " advmss 1060", 1100, 1420, false},
			{"a second link", "ip link set lte mtu 1340; ip route add " + far + " via " + modem, 1340, 1340, true},
			{"a very narrow one", "ip link set lte mtu 1100", 1100, 1280, true},
			{"the default route moves", "ip route del " + far + "; ip route replace default via " + modem, 1100, 1100, true},
			{"the table of a VPN", byUplink + "; ip link set lte mtu 1500; ip route add default via " + modem +
				" mtu 1150 table 9; ip rule add to " + far + " table 9", 1150, 1150, true},
		} {
			w.shell("", c.change)
			w.narrow(c.size)
			node, back := "192.0.2.1", "192.0.2.1 dev far"
			if c.lte {
				node, back = "198.51.100.1", "198.51.100.1 dev modem"
			}
			w.shell(w.outside, "ip route replace "+back+" src "+far)
			w.await(c.name, func() bool { return w.sendsAtMost(task, c.send) })
			// Without the cache, no task knows what an earlier case has taught it.
			w.shell(task, "ip route flush cache")
			w.shell(remote, "ip route flush cache")
			datagrams := []int{4000}
			if c.send <= c.size {
				datagrams = append(datagrams, c.send, c.send+8, 1500)
			}
			for i, from := range []string{"", task} {
				who, address := c.name+", from "+[]string{"the machine", "a task"}[i], fmt.Sprint(far, ":", programPort)
				for _, size := range datagrams {
					w.wantAnswer(who, from, address, size, c.size)
				}
				w.wantEcho(who, w.mustDial(from, "tcp4", address))
			}
			for _, port := range []int{programPort, localPort, remotePort} {
				who, address := fmt.Sprint(c.name, ", to port ", port), fmt.Sprint(node, ":", port)
				w.wantEcho(who, w.mustDial(w.outside, "tcp4", address))
				if port == remotePort {
					w.wantAnswer(who, w.outside, address, min(c.size, 1420), 4000)
					continue
				}
				for _, size := range datagrams {
					w.wantAnswer(who, w.outside, address, c.size, size)
				}
			}
		}
		for _, from := range []string{"", task} {
			w.wantAnswer("through a tunnel", from, "10.1.0.2:80", 1500, 1500)
			w.wantEcho("through a tunnel", w.mustDial(from, "tcp4", "10.1.0.2:80"))
		}
	})
}

func (w *town) sendsAtMost(task string, mtu int) bool {
	return strings.Count(w.shell(task, "ip route"), fmt.Sprint(" mtu ", mtu)) == 2
}

// TestAdoptsNarrowLinks starts on links that have the MTU of the mesh, as release 0.2.2 left them.
func TestAdoptsNarrowLinks(t *testing.T) {
	isolated(t, func(t *testing.T) {
		w, _ := newNarrowTown(t)
		w.narrow(1500)
		asBefore := func(id string) host.Attachment {
			a := mustAttach(t, w.n, id)
			w.shell(a.NetNS, "ip link set eth0 mtu 1420", "ip route change default via 10.0.1.1",
				"ip route change 10.0.1.0/24 dev eth0 proto kernel src "+a.Address.Addr().String())
			w.shell("", "ip link set "+w.n.linkName(id)+" mtu 1420", "ip link set "+Bridge+" mtu 1420")
			return a
		}
		outside, task := fmt.Sprint("192.0.2.2:", programPort), w.tasks[0].NetNS
		open := w.mustDial(task, "tcp4", outside)

		old, ownLink, ownRoute := asBefore("old"), asBefore("link").NetNS, asBefore("route").NetNS
		w.shell(ownLink, "ip link set eth0 mtu 1300")
		w.shell(ownRoute, "ip route change default via 10.0.1.1 mtu 1300")
		w.serveSizes(old.NetNS)
		neighbour := netip.AddrPortFrom(old.Address.Addr(), programPort).String()
		check := func(when string) {
			w.wantEcho(when, open)
			w.wantAnswer(when, task, neighbour, 4000, 4000)
			w.wantAnswer(when, "", neighbour, 4000, 4000)
			for _, from := range []string{task, old.NetNS, ownLink, ownRoute} {
				w.wantEcho(when+", "+from, w.mustDial(from, "tcp4", outside))
			}
		}
		check("before the upgrade")
		w.restart(false)
		check("after the upgrade")
		w.wantAnswer("a task of the earlier release", old.NetNS, outside, 1500, 1500)
		if !w.sendsAtMost(ownLink, 1300) || !strings.Contains(w.shell(ownRoute, "ip route show default"), "mtu 1300") {
			t.Error("a task has lost the MTU that it has set")
		}
	})
}

// TestRunningTasksFollowTheMTU also has connections that were opened before.
func TestRunningTasksFollowTheMTU(t *testing.T) {
	isolated(t, func(t *testing.T) {
		w, _ := newNarrowTown(t)
		w.addIPv6()
		w.advertise(w.outside, "uplink")
		w.restart(true)
		w.narrow(1500)
		old := w.tasks[0]
		outside, outside6 := fmt.Sprint("192.0.2.2:", programPort), fmt.Sprint("[2001:db8::2]:", programPort)
		open := map[string]net.Conn{
			"IPv4":             w.mustDial(old.NetNS, "tcp4", outside),
			"IPv6":             w.mustDial(old.NetNS, "tcp6", outside6),
			"a published port": w.mustDial(w.outside, "tcp4", fmt.Sprint("192.0.2.1:", localPort)),
		}
		config, _ := w.n.Current()
		for _, config.MTU = range []int{1280, 1420} { // a VPN comes and goes
			w.must(w.n.Configure(t.Context(), config))
			for name, c := range open {
				w.wantEcho(fmt.Sprint(name, " at ", config.MTU), c)
			}
			young := mustAttach(t, w.n, fmt.Sprint("at-", config.MTU))
			address := netip.AddrPortFrom(old.Address.Addr(), programPort).String()
			w.wantAnswer("a new task", young.NetNS, address, 1400, 1400)
			w.wantAnswer("the machine", "", address, 1400, 4000)
			w.wantAnswer("the old task", old.NetNS, outside, 1400, 1500)
			w.wantAnswer("IPv6", old.NetNS, outside6, 4000, 4000)
			w.serveSizes(young.NetNS)
			old = young
		}
	})
}

func TestIPv6PassesWhereTheMachineDoes(t *testing.T) {
	isolated(t, func(t *testing.T) {
		w, _ := newNarrowTown(t)
		w.addIPv6()
		w.restart(true)
		w.b.PublishOnIPv6(t.Context(), w.ipv6Process())
		w.set(w.service(func(s *v1.VIPSpec) {
			publishAt8000(s)
			s.Ports[0].TargetPort = programPort
		}, 1))
		w.shell("", "ip link set uplink mtu 1280")
		_, err := w.n.followMachine()
		w.must(err)
		for _, from := range []string{"", w.tasks[0].NetNS, mustAttach(t, w.n, "new").NetNS} {
			w.wantAnswer("from "+from, from, fmt.Sprint("[2001:db8::2]:", programPort), 1400, 1280)
		}
		for _, change := range []string{
			"ip link set uplink mtu 1280",
			"ip link set uplink mtu 1500; ip route add 2001:db8::2 dev uplink mtu 1280",
			"ip route replace 2001:db8::2 dev uplink advmss 1220",
		} {
			w.shell("", change)
			_, err := w.n.followMachine()
			w.must(err)
			w.shell(w.tasks[0].NetNS, "ip -6 route flush cache")
			w.narrow(1280)
			for _, from := range []string{"", w.tasks[0].NetNS} {
				w.wantEcho(change+", from "+from, w.mustDial(from, "tcp6", fmt.Sprint("[2001:db8::2]:", programPort)))
			}
			for _, port := range []int{programPort, 8000} {
				w.wantEcho(fmt.Sprint(change, ", to port ", port), w.mustDial(w.outside, "tcp6", fmt.Sprint("[2001:db8::1]:", port)))
			}
		}
	})
}

func TestTasksProbeTheMTUIfTheMachineDoes(t *testing.T) {
	isolated(t, func(t *testing.T) {
		w := newTown(t, 0)
		w.shell("", "echo 1 >"+mtuProbing)
		if got := w.shell(mustAttach(t, w.n, "web").NetNS, "cat "+mtuProbing); got != "1" {
			t.Errorf("tcp_mtu_probing = %s, want 1", got)
		}
	})
}
