//go:build e2e

package network

import (
	"fmt"
	"io"
	"net"
	"net/netip"
	"os"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/vishvananda/netlink"
	"golang.org/x/sys/unix"

	v1 "warren.io/warren/apis/v1"
	"warren.io/warren/runtime/host/network/netif"
)

func listen(ns, at string) (l net.Listener, err error) {
	err = in(ns, func() (err error) { l, err = net.Listen("tcp4", at); return err })
	return l, err
}

// TestHalfClosedConnectionsAreRemembered: a client that has closed its side may wait long for the answer.
func TestHalfClosedConnectionsAreRemembered(t *testing.T) { isolated(t, halfClosed) }

func halfClosed(t *testing.T) {
	w := newTown(t, 1)
	l, err := listen(w.tasks[0].NetNS, ":81")
	if err != nil {
		t.Fatal(err)
	}
	defer l.Close()
	w.set(w.service(func(s *v1.VIPSpec) { s.Ports[0].TargetPort = 81 }, 1))
	c, err := w.dial("", "tcp4", "10.1.0.5:8080")
	if err != nil {
		t.Fatal(err)
	}
	defer c.Close()
	server, err := l.Accept()
	if err != nil {
		t.Fatal(err)
	}
	defer server.Close()
	if err := c.(*net.TCPConn).CloseWrite(); err != nil {
		t.Fatal(err)
	}
	_, _ = io.ReadAll(server)
	until(t, func() bool { return state(8080) == closeWait })
	if left := flow(8080).TimeOut; left < 600 {
		t.Errorf("a connection that one side has closed is forgotten in %d s", left)
	}
}

// States of connections, TCP_CONNTRACK_*.
const closeWait, timeWait = 5, 7

// flow returns a connection to a port from conntrack.
func flow(port uint16) *netlink.ConntrackFlow {
	all, _ := netlink.ConntrackTableList(netlink.ConntrackTable, unix.AF_INET)
	for _, f := range all {
		if f.Forward.DstPort == port {
			return f
		}
	}
	return &netlink.ConntrackFlow{}
}

func state(port uint16) uint8 {
	if p, ok := flow(port).ProtoInfo.(*netlink.ProtoInfoTCP); ok {
		return p.State
	}
	return 0
}

// TestNeighboursUseAPortOneAfterTheOther: a task sees all its neighbours at one address. One that reuses the port of another gets through at once.
func TestNeighboursUseAPortOneAfterTheOther(t *testing.T) { isolated(t, neighbours) }

func neighbours(t *testing.T) {
	w := newTown(t, 3)
	l, err := listen(w.tasks[0].NetNS, ":81")
	if err != nil {
		t.Fatal(err)
	}
	defer l.Close()
	go func() {
		for c, err := l.Accept(); err == nil; c, err = l.Accept() {
			c.Close() // before the client does, so that this end keeps the connection in TIME_WAIT
		}
	}()
	w.set(w.service(func(s *v1.VIPSpec) { s.Ports[0].TargetPort = 81 }, 1))
	for port := 20001; port < 20009; port++ {
		for _, from := range []int{1, 2, 1} {
			if err := in(w.tasks[from].NetNS, func() error { return listenTo("10.1.0.5:8080", port) }); err != nil {
				t.Fatal(err)
			}
			until(t, func() bool { return state(8080) == timeWait })
			if err := netlink.ConntrackTableFlush(netlink.ConntrackTable); err != nil { // as when the client reuses the port
				t.Fatal(err)
			}
		}
	}
	for _, from := range w.tasks[1:] {
		_ = in(from.NetNS, func() error {
			all, err := os.ReadFile("/proc/thread-self/net/netstat")
			if n := counter(string(all), "TCPSynRetrans"); n != "0" || err != nil {
				t.Errorf("%s connections were not let in at once, %v", n, err)
			}
			return nil
		})
	}
}

// listenTo connects from a port and waits for the other side to close.
func listenTo(address string, port int) error {
	c, err := (&net.Dialer{LocalAddr: &net.TCPAddr{Port: port}, Timeout: 20 * time.Second}).Dial("tcp4", address)
	if err != nil {
		return err
	}
	_, _ = io.ReadAll(c)
	return c.Close()
}

// counter returns one from /proc/net/netstat, where a line of names precedes a line of numbers.
func counter(all, name string) string {
	lines := strings.Split(all, "\n")
	for i, names := range lines[:len(lines)-1] {
		if n := slices.Index(strings.Fields(names), name); n >= 0 {
			return strings.Fields(lines[i+1])[n]
		}
	}
	return "no"
}

// TestMachineInNetworksOfTheSameAddresses: the machine may move into networks with the addresses of services and tasks. It keeps its routes to them,
// tasks reach its neighbours there, and everybody reaches services.
func TestMachineInNetworksOfTheSameAddresses(t *testing.T) { isolated(t, sameAddresses) }

func sameAddresses(t *testing.T) {
	w := newTown(t, 1)
	there, err := netif.NamespaceHandle(w.outside)
	if err != nil {
		t.Fatal(err)
	}
	defer there.Close()
	for number, end := range []struct {
		links *netlink.Handle
		name  string
	}{{w.n.links, "uplink"}, {there, "far"}} {
		l, err := end.links.LinkByName(end.name)
		if err != nil {
			t.Fatal(err)
		}
		for _, address := range []string{"10.0.9.%d/24", "10.1.9.%d/16"} {
			p := netip.MustParsePrefix(fmt.Sprintf(address, number+1))
			if err := end.links.AddrAdd(l, &netlink.Addr{IPNet: netif.IPNet(p)}); err != nil {
				t.Fatal(err)
			}
		}
	}
	if c, _ := w.n.Current(); w.n.Configure(t.Context(), c) != nil {
		t.Fatal("the network cannot be configured")
	}
	w.set(w.service(func(s *v1.VIPSpec) { s.Ports[0].Publish, s.Ports[0].HostPort = v1.PublishCluster, 8000 }, 1))
	for _, ns := range []string{w.outside, ""} {
		l, err := listen(ns, ":90")
		if err != nil {
			t.Fatal(err)
		}
		defer l.Close()
	}
	task := w.tasks[0].NetNS
	for _, c := range []struct{ who, from, to string }{
		{"a neighbour", w.outside, "10.1.9.1:90"}, {"the machine", "", "10.1.9.2:90"}, {"a task", task, "10.1.9.2:90"}, {"a task", task, "10.0.9.2:90"},
		{"the machine", "", "10.1.0.5:8080"}, {"a neighbour", w.outside, "10.1.9.1:8000"}, {"a neighbour", w.outside, "10.0.9.1:8000"},
	} {
		if conn, err := w.dial(c.from, "tcp4", c.to); err != nil {
			t.Errorf("%s: %v", c.who, err)
		} else {
			conn.Close()
		}
	}
}
