//go:build e2e

package wireguard

import (
	"context"
	"io"
	"net"
	"os"
	"os/exec"
	"strconv"
	"sync/atomic"
	"testing"
	"time"

	"warren.io/warren/e2e/testbed"
)

// TestNAT: two nodes behind routers always reach each other, directly if the routers allow it, and otherwise through the manager.
func TestNAT(t *testing.T) {
	for _, c := range []struct {
		name   string
		a, b   testbed.NAT // "" means no NAT
		direct bool
	}{
		{"one behind a router", testbed.EndpointIndependent, "", true},
		{"both behind routers", testbed.EndpointIndependent, testbed.EndpointIndependent, true},
		{"one symmetric, the other open", testbed.Symmetric, "", true},
		{"one symmetric", testbed.Symmetric, testbed.EndpointIndependent, false},
		{"both symmetric", testbed.Symmetric, testbed.Symmetric, false},
	} {
		t.Run(c.name, func(t *testing.T) {
			w := newWorld(t)
			w.node("m")
			w.relay = "m"
			a, b := w.behind("a", c.a), w.behind("b", c.b)
			began := time.Now()
			w.tell()
			w.await("a reaches b", 30*time.Second, func() bool { return a.ping(b, 1, 0) == 0 })
			connected := time.Since(began)
			w.await("both know their way", 40*time.Second, func() bool {
				return a.peer(b).Relayed == !c.direct && b.peer(a).Relayed == !c.direct && !a.peer(b).Silent && !b.peer(a).Silent
			})
			t.Logf("connected after %s, settled after %s", connected.Round(time.Millisecond), time.Since(began).Round(time.Millisecond))
			if lost := a.ping(b, 50, 10); lost > 0 {
				t.Errorf("%d of 50 pings were lost", lost)
			}
			if p := a.peer(b); p.Relayed == c.direct {
				t.Errorf("a reaches b %+v", p)
			}
		})
	}
}

// TestNeighbours: two nodes behind one router connect directly.
func TestNeighbours(t *testing.T) {
	w := newWorld(t)
	w.node("m")
	w.relay = "m"
	r := w.router("r", testbed.EndpointIndependent)
	a, b := w.at(r.AddHost("a")), w.at(r.AddHost("b"))
	w.tell()
	w.await("a and b are neighbours", 30*time.Second, func() bool {
		return a.ping(b, 1, 0) == 0 && a.peer(b).Endpoint.Addr() == b.Address.Addr() && !a.peer(b).Relayed && !b.peer(a).Relayed
	})
}

// TestSmallLink: large packets arrive even if a router has an uplink with a smaller MTU, and does not report that.
func TestSmallLink(t *testing.T) {
	w := newWorld(t)
	m := w.node("m")
	w.relay = "m"
	r := w.router("r", testbed.EndpointIndependent)
	if out, err := r.Command(t.Context(), "ip", "link", "set", "eth0", "mtu", "1400").CombinedOutput(); err != nil {
		t.Fatalf("%v %s", err, out)
	}
	a := w.at(r.AddHost("a"))
	w.tell()
	fits := func(mtu int) bool { return mtu >= 1280 && mtu <= 1340 }
	w.await("both ends know what the way carries", 30*time.Second, func() bool {
		return a.ping(m, 1, 0) == 0 && fits(a.peer(m).MTU) && fits(m.peer(a).MTU)
	})
	for _, pair := range [][2]*node{{a, m}, {m, a}} {
		if lost := pair[0].pingWith(pair[1], 10, 10, 5000); lost > 0 {
			t.Errorf("%d of 10 large packets from %s were lost", lost, pair[0].Name)
		}
	}
}

// TestWayShrinks: a transfer continues when the MTU of a router becomes smaller, which it does not report.
func TestWayShrinks(t *testing.T) {
	w := newWorld(t)
	m := w.node("m")
	w.relay = "m"
	r := w.router("r", testbed.EndpointIndependent)
	a := w.at(r.AddHost("a"))
	w.tell()
	w.await("a knows what the way carries", 30*time.Second, func() bool { return a.ping(m, 1, 0) == 0 && a.peer(m).MTU == 1420 })
	mute := "add table ip mute; add chain ip mute out { type filter hook output priority 0; }; add rule ip mute out icmp type destination-unreachable drop"
	if out, err := r.Command(t.Context(), "nft", mute).CombinedOutput(); err != nil {
		t.Fatalf("%v %s", err, out)
	}
	w.shrink(a, m, 1400, r)
}

// TestOwnLinkShrinks: the same for the uplinks of both ends, whose kernels fragment the probes.
func TestOwnLinkShrinks(t *testing.T) {
	w := newWorld(t)
	m, a := w.node("m"), w.node("a")
	w.relay = "m"
	w.tell()
	w.await("a knows what the way carries", 30*time.Second, func() bool { return a.ping(m, 1, 0) == 0 && a.peer(m).MTU == 1420 })
	w.shrink(a, m, 1300, a, m) // too small for the smallest device
}

// TestRelayedWayShrinks: the same for relayed nodes, with a router that reports it. Then the kernel fragments single packets, which arrive, while
// batches of WireGuard are lost.
func TestRelayedWayShrinks(t *testing.T) {
	w := newWorld(t)
	w.node("m")
	w.relay = "m"
	a, r := w.behind("a", testbed.Symmetric), w.router("r", testbed.Symmetric)
	b := w.at(r.AddHost("b"))
	w.tell()
	w.await("b knows that it is relayed, and what the way carries", 40*time.Second, func() bool {
		return b.ping(a, 1, 0) == 0 && a.peer(b).Relayed && b.peer(a).Relayed && b.peer(a).MTU == 1420
	})
	w.shrink(b, a, 1400, r)
}

// commander is a router or a node.
type commander interface {
	Command(ctx context.Context, name string, args ...string) *exec.Cmd
}

// shrink reduces the MTU of machines on the way while a node sends to another one.
func (w *world) shrink(from, to *node, mtu int, machines ...commander) {
	w.t.Helper()
	moved := from.transfer(to)
	w.await("a transfer is under way", 30*time.Second, func() bool { return moved.Load() > 1<<20 })
	for _, r := range machines {
		if out, err := r.Command(w.t.Context(), "ip", "link", "set", "eth0", "mtu", strconv.Itoa(mtu)).CombinedOutput(); err != nil {
			w.t.Fatalf("%v %s", err, out)
		}
	}
	began := time.Now()
	w.await("it is known that the way carries less", 30*time.Second, func() bool { return from.peer(to).MTU <= (mtu-60)&^15 })
	before := moved.Load()
	w.await("the transfer goes on", time.Minute, func() bool { return moved.Load() > before+1<<20 })
	w.t.Logf("the transfer goes on %s after the way has become smaller", time.Since(began).Round(time.Millisecond))
}

// transfer sends bytes to another node as fast as possible, and counts those that have arrived.
func (n *node) transfer(to *node) *atomic.Int64 {
	n.w.t.Helper()
	at := net.JoinHostPort(to.address().String(), "9000")
	var l net.Listener
	var c net.Conn
	err := to.Do(func() (err error) { l, err = net.Listen("tcp4", at); return err })
	if err == nil {
		err = n.Do(func() (err error) {
			// Other algorithms may take a link that was dead for a moment for a slow one.
			if err = os.WriteFile("/proc/sys/net/ipv4/tcp_congestion_control", []byte("reno"), 0); err == nil {
				c, err = net.DialTimeout("tcp4", at, 5*time.Second)
			}
			return err
		})
	}
	if err != nil {
		n.w.t.Fatal(err)
	}
	n.w.t.Cleanup(func() { l.Close(); c.Close() })
	go func() { _, _ = io.Copy(c, endless{}) }()
	moved := &atomic.Int64{}
	go func() {
		in, err := l.Accept()
		if err != nil {
			return
		}
		defer in.Close()
		for buffer := make([]byte, 1<<16); err == nil; {
			var read int
			read, err = in.Read(buffer)
			moved.Add(int64(read))
		}
	}()
	return moved
}

type endless struct{}

func (endless) Read(p []byte) (int, error) { return len(p), nil }

// TestBecomesDirect: relayed nodes connect directly when a router allows it, and are relayed again when it does not.
func TestBecomesDirect(t *testing.T) {
	w := newWorld(t)
	w.node("m")
	w.relay = "m"
	r := w.router("r1", testbed.Symmetric)
	a, b := w.at(r.AddHost("a")), w.behind("b", testbed.EndpointIndependent)
	w.tell()
	relayed := func() bool { return a.ping(b, 1, 0) == 0 && a.peer(b).Relayed && b.peer(a).Relayed }
	w.await("a and b are relayed", 40*time.Second, relayed)
	if err := r.SetNAT(testbed.EndpointIndependent); err != nil {
		t.Fatal(err)
	}
	began := time.Now()
	w.await("a and b are direct", 90*time.Second, func() bool { a.ping(b, 1, 0); return !a.peer(b).Relayed && !b.peer(a).Relayed })
	t.Logf("direct %s after the router allows it", time.Since(began).Round(time.Millisecond))
	if err := r.SetNAT(testbed.Symmetric); err != nil {
		t.Fatal(err)
	}
	began = time.Now()
	w.await("a and b are relayed again", 60*time.Second, relayed)
	t.Logf("relayed %s after the router does not", time.Since(began).Round(time.Millisecond))
}

func (w *world) router(name string, nat testbed.NAT) *testbed.Router {
	w.t.Helper()
	r, err := w.bench.AddRouter(name, nat)
	if err != nil {
		w.t.Fatal(err)
	}
	return r
}

// behind adds a node behind a router of its own, if there is NAT.
func (w *world) behind(name string, nat testbed.NAT) *node {
	w.t.Helper()
	if nat == "" {
		return w.node(name)
	}
	return w.at(w.router("r"+name, nat).AddHost(name))
}

func (w *world) at(h *testbed.Host, err error) *node {
	w.t.Helper()
	if err != nil {
		w.t.Fatal(err)
	}
	return w.adopt(h)
}
