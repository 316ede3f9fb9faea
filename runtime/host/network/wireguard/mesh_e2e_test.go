//go:build e2e

package wireguard

import (
	"net"
	"strings"
	"testing"
	"time"
)

// TestRotate: nodes replace their keys during transfers.
func TestRotate(t *testing.T) {
	w := newWorld(t)
	a, b := w.node("a"), w.node("b")
	w.tell()
	w.await("a reaches b", 30*time.Second, func() bool { return a.ping(b, 1, 0) == 0 && b.peer(a).RTT > 0 && a.peer(b).RTT > 0 })
	a.kill()
	a.keyAge = "4s"
	a.start()
	w.tell()
	const count = 4000
	key, lost := a.state.PublicKey, make(chan int, 2)
	go func() { lost <- a.ping(b, count, 3) }()
	go func() { lost <- b.ping(a, count, 3) }()
	keys := 0
	w.await("a has another key, twice", 40*time.Second, func() bool {
		if a.state.PublicKey != key {
			key = a.state.PublicKey
			keys++
		}
		return keys >= 2 && len(lost) == 2
	})
	t.Logf("of %d pings, one each 3 ms, %d and %d were lost while the key was replaced %d times", count, <-lost, <-lost, keys)
}

// TestPortInUse: while another program has the port, that is reported.
func TestPortInUse(t *testing.T) {
	w := newWorld(t)
	a, b := w.node("a"), w.node("b")
	var other net.PacketConn
	err := a.Do(func() (err error) { other, err = net.ListenPacket("udp4", ":7072"); return err })
	if err != nil {
		t.Fatal(err)
	}
	for range 2 {
		if why := a.try(w.wish(a, w.nodes)); !strings.Contains(why, "another program has UDP port 7072") || !strings.Contains(why, "--mesh-port") {
			t.Errorf("the port is in use: %q", why)
		}
	}
	other.Close()
	w.tell()
	if lost := b.ping(a, 3, 20); lost > 0 {
		t.Errorf("%d of 3 pings were lost when the port was free", lost)
	}
}

func TestMesh(t *testing.T) {
	w := newWorld(t)
	a, b, c := w.node("a"), w.node("b"), w.node("c")
	w.relay = "a"
	began := time.Now()
	w.tell()
	for _, from := range w.nodes {
		for _, to := range w.nodes {
			if from != to && from.ping(to, 3, 20) > 0 {
				t.Errorf("%s does not reach %s", from.Name, to.Name)
			}
		}
	}
	t.Logf("all reach all after %s", time.Since(began))
	w.await("a knows how it reaches b", 30*time.Second, func() bool { p := a.peer(b); return p.RTT > 0 && p.MTU == 1420 && !p.Relayed && !p.Silent })
	t.Logf("%+v", a.peer(b))

	lost := make(chan int)
	go func() { lost <- b.ping(c, 300, 10) }()
	c.kill()
	c.start()
	w.tell()
	if n := <-lost; n > 0 {
		t.Errorf("%d of 300 pings were lost while the other end's warren was killed", n)
	}
}
