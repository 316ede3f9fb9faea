//go:build e2e

package wireguard

import (
	"errors"
	"strings"
	"testing"
	"time"

	"golang.zx2c4.com/wireguard/wgctrl"
	"golang.zx2c4.com/wireguard/wgctrl/wgtypes"

	"warren.io/warren/e2e/testbed"
)

// TestIdleTunnels: a node behind NAT keeps only its tunnels to the relay open. The others open again without a lost packet, also when the relay is gone.
func TestIdleTunnels(t *testing.T) {
	t.Parallel()
	w := newWorld(t)
	m := w.node("m")
	w.relay = "m"
	ra, rc := w.router("ra", testbed.EndpointIndependent), w.router("rc", testbed.EndpointIndependent)
	a, b, c := w.at(ra.AddHost("a")), w.behind("b", testbed.EndpointIndependent), w.at(rc.AddHost("c"))
	w.tell()
	isDirect := func(from, to *node) bool {
		out, err := from.Command(t.Context(), "ip", "route", "get", to.address().String()).Output()
		return err == nil && strings.Contains(string(out), deviceName(from.Instance, direct))
	}
	reaches := func(from, to *node) bool { return from.ping(to, 1, 0) == 0 && isDirect(from, to) && isDirect(to, from) }
	w.await("a reaches b and c directly", time.Minute, func() bool { return reaches(a, b) && reaches(a, c) && a.keptOpen() == 3 })
	w.await("only the tunnels to the relay are open", 4*idleAfter, func() bool {
		return a.keptOpen() == 1 && b.keptOpen() == 1 && c.keptOpen() == 1 && !isDirect(a, b) && !isDirect(a, c)
	})
	if p := a.peer(b); p.Relayed || p.Silent {
		t.Errorf("an idle tunnel is reported as %+v", p)
	}

	if lost := a.ping(b, 50, 10); lost > 0 {
		t.Errorf("%d of 50 pings were lost while the tunnel opened", lost)
	}
	w.await("a reaches b directly again", 30*time.Second, func() bool { return reaches(a, b) })
	if isDirect(a, c) {
		t.Error("packets to b have opened the tunnel to c")
	}

	if err := m.Cut(); err != nil {
		t.Fatal(err)
	}
	for _, r := range []*testbed.Router{ra, rc} { // they forget the tunnel
		if err := r.SetNAT(testbed.EndpointIndependent); err != nil {
			t.Fatal(err)
		}
	}
	a.say("disconnected")
	c.say("disconnected")
	w.until("a reaches c without the relay", time.Minute, func() bool { return reaches(a, c) })
}

// keptOpen returns the number of direct tunnels through which a node sends keepalives.
func (n *node) keptOpen() (count int) {
	n.w.t.Helper()
	for _, x := range n.device(direct).Peers {
		if x.PersistentKeepaliveInterval > 0 {
			count++
		}
	}
	return count
}

func (n *node) device(which int) (d *wgtypes.Device) {
	n.w.t.Helper()
	err := n.Do(func() error {
		c, err := wgctrl.New()
		if err != nil {
			return err
		}
		defer c.Close()
		d, err = c.Device(deviceName(n.Instance, which))
		return err
	})
	if err != nil {
		n.w.t.Fatal(err)
	}
	return d
}

// TestBothMove: a node and the relay get new addresses at once, and find each other with both devices although nobody tells them.
func TestBothMove(t *testing.T) {
	t.Parallel()
	w := newWorld(t)
	m, a := w.node("m"), w.node("a")
	w.relay = "m"
	w.tell()
	w.until("a reaches m", time.Minute, func() bool { return a.ping(m, 1, 0) == 0 })
	if err := errors.Join(m.ChangeAddress(), a.ChangeAddress()); err != nil {
		t.Fatal(err)
	}
	knows := func(n, other *node) bool { return endpointOf(n.device(relay).Peers[0]).Addr() == other.Address.Addr() }
	w.until("they find each other", 2*time.Minute, func() bool { return a.ping(m, 1, 0) == 0 && knows(a, m) && knows(m, a) })
}

// TestRelayedRotate: a relayed node that has replaced its key is reached directly when a router allows it.
func TestRelayedRotate(t *testing.T) {
	t.Parallel()
	w := newWorld(t)
	w.node("m")
	w.relay = "m"
	r := w.router("r", testbed.Symmetric)
	a, b := w.at(r.AddHost("a")), w.behind("b", testbed.EndpointIndependent)
	w.tell()
	w.await("a and b are relayed", time.Minute, func() bool { return a.ping(b, 1, 0) == 0 && a.peer(b).Relayed && b.peer(a).Relayed })
	key := a.state.PublicKey
	for _, age := range []string{"1s", ""} { // it announces one key, and goes on with that
		a.kill()
		a.keyAge = age
		a.start()
		w.tell()
		w.await("a has another key", time.Minute, func() bool { return a.state.PublicKey != key })
	}
	if err := r.SetNAT(testbed.EndpointIndependent); err != nil {
		t.Fatal(err)
	}
	w.await("a and b are direct", 3*time.Minute, func() bool { a.ping(b, 1, 0); return !a.peer(b).Relayed && !b.peer(a).Relayed })
}

// A node that has never used the present key of another one must not hold up the switch to the next.
func TestRotateBesideNewPeer(t *testing.T) {
	t.Parallel()
	w := newWorld(t)
	m := w.node("m")
	w.relay = "m"
	a, b := w.node("a"), w.node("b")
	w.tell(m, a)
	w.until("a reaches m", time.Minute, func() bool { return a.ping(m, 1, 0) == 0 && m.peer(a).RTT > 0 })
	key := a.state.PublicKey
	for _, age := range []string{"1ms", ""} { // it announces one key, and goes on with that
		a.kill()
		a.keyAge = age
		a.start()
		if age != "" {
			a.say(w.wish(a, w.nodes))
		}
		w.until("a has another key", time.Minute, func() bool { return a.say("").PublicKey != key })
	}
	w.tell()
	w.until("a uses that key", 30*time.Second, func() bool {
		return a.ping(b, 1, 0) == 0 && a.device(direct).PublicKey.String() == a.state.PublicKey
	})
}
