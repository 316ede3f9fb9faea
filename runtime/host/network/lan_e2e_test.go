//go:build e2e

package network

import (
	"net"
	"net/netip"
	"strings"
	"testing"
	"time"

	v1 "warren.io/warren/apis/v1"
	"warren.io/warren/runtime/host"
)

var onUplink = v1.LANInterface{Address: "192.0.2.50/24", Parent: "uplink", Gateway: "192.0.2.2"}

func (w *town) attachLAN(id string, want ...v1.LANInterface) {
	w.t.Helper()
	w.must(w.n.AttachLAN(id, want, func() {}))
}

// awaitLAN waits for a problem that contains a text or, with "", for none.
func (w *town) awaitLAN(id string, pending bool, problem string) {
	w.t.Helper()
	var last host.LANState
	w.await(id+" has the problem: "+problem, func() bool {
		if s := w.n.LANState(id); s != last {
			w.t.Logf("%s: %+v", id, s)
			last = s
		}
		matches := strings.Contains(last.Problem, problem) && (last.Problem == "") == (problem == "")
		return matches && last.Pending == pending
	})
}

func (w *town) wantTask(from, network, address string, task int, source string) {
	w.t.Helper()
	if got, seen := w.who(from, network, address); got != task || seen != source {
		w.t.Errorf("%s to %s: task %d sees %s, want task %d and %s", network, address, got, seen, task, source)
	}
}

func (w *town) wantSilence(from, address string) {
	w.t.Helper()
	w.must(in(from, func() error {
		if c, err := net.DialTimeout("tcp4", address, 300*time.Millisecond); err == nil {
			c.Close()
			w.t.Errorf("%s answers", address)
		}
		return nil
	}))
}

func TestLANBesideTheCluster(t *testing.T) {
	isolated(t, func(t *testing.T) {
		w := newTown(t, 2)
		task, own := w.tasks[0].NetNS, w.tasks[0].Address.Addr().String()
		other := w.service(nil, 2)
		other.Name, other.Address = "other", "10.1.0.6"
		w.set(other, w.service(publishAt8000, 1))
		w.shell(task, "cd /proc/sys/net/ipv4", "echo 1 >conf/all/rp_filter", "echo 1 >ip_forward")
		w.shell(w.outside, "ip address add 203.0.113.1/32 dev far")
		w.shell("", "ip route add default via 192.0.2.2")
		serve(t, w.outside, ":81")

		for seenAs, lan := range map[string]v1.LANInterface{
			"192.0.2.50": onUplink,
			"192.0.2.1":  {Address: onUplink.Address, MAC: "02:00:00:00:00:50"},
		} {
			for range 2 { // as for a second attempt
				mustAttach(t, w.n, "web-1")
				w.attachLAN("web-1", lan)
			}
			w.awaitLAN("web-1", false, "")
			for _, protocol := range []string{"tcp4", "udp4"} {
				w.wantTask(w.outside, protocol, "192.0.2.50:80", 1, "192.0.2.2")
				w.wantTask(task, protocol, "10.1.0.6:8080", 2, "10.0.1.1")
				w.wantTask(w.tasks[1].NetNS, protocol, own+":80", 1, w.tasks[1].Address.Addr().String())
			}
			w.wantTask(w.outside, "tcp4", "192.0.2.1:8000", 1, "192.0.2.2")
			w.wantTask(w.outside, "udp4", "192.0.2.1:8000", 1, "10.0.1.1")
			if got := w.shell(w.outside, "ip neighbour"); !strings.Contains(got, lan.HardwareAddr().String()) {
				t.Errorf("the neighbour does not know %s: %s", lan.HardwareAddr(), got)
			}
			if got := ask(t, task, "203.0.113.1:81"); got != seenAs {
				t.Errorf("beyond the LAN it is seen as %s, want %s", got, seenAs)
			}
			listener := w.joinGroup(task, "", discoveryPort)
			sender := w.joinGroup(w.outside, "far", 0)
			w.await("multicast from the LAN", func() bool { // the kernel may update the link's filter later
				w.sendTo(sender, discoveryGroup, discoveryPort, "?")
				w.must(listener.SetReadDeadline(time.Now().Add(100 * time.Millisecond)))
				_, err := listener.Read(make([]byte, 1))
				return err == nil
			})
		}

		w.shell(task, "echo 0 >/proc/sys/net/ipv4/conf/all/rp_filter")
		w.shell(w.outside, "ip route add 10.0.0.0/8 via 192.0.2.50")
		client := w.joinGroup(w.outside, "far", 0)
		for _, a := range w.tasks {
			listener := w.joinGroup(a.NetNS, taskLink, 9)
			w.sendTo(client, a.Address.Addr().String(), 9, "from the LAN")
			w.wantSilence(w.outside, a.Address.Addr().String()+":80")
			w.sendTo(w.joinGroup("", Bridge, 0), a.Address.Addr().String(), 9, "from the node")
			if got, _ := w.receive(listener); got != "from the node" {
				t.Errorf("%s got a datagram %s", a.ID, got)
			}
		}

		w.must(w.n.Detach(t.Context(), "web-1")) // its sockets keep the namespace alive
		w.wantSilence(w.outside, "192.0.2.50:80")

		internal, err := w.n.AttachInternal(t.Context(), "internal", netip.Addr{})
		w.must(err)
		w.attachLAN("internal", v1.LANInterface{Address: "192.0.2.51/24"}, v1.LANInterface{Address: "192.0.2.52/24"})
		w.awaitLAN("internal", false, "")
		w.answer(internal, 3)
		w.wantTask(w.outside, "tcp4", "192.0.2.51:80", 3, "192.0.2.2")
		w.wantTask(w.outside, "tcp4", "192.0.2.52:80", 3, "192.0.2.2")
		w.wantSilence(internal.NetNS, "203.0.113.1:81")
	})
}

func TestLANAddressHasOneOwner(t *testing.T) {
	isolated(t, func(t *testing.T) {
		w := newTown(t, 2)
		w.attachLAN("web-1", onUplink)
		w.awaitLAN("web-1", false, "")
		for problem, lan := range map[string]v1.LANInterface{
			"has the MAC 02:42:c0:00:02:32":        onUplink,
			"the device 02:42:c0:00:02:32 uses it": {Address: onUplink.Address, MAC: "02:00:00:00:00:02"},
			"the node itself has it":               {Address: "192.0.2.1/24"},
			"uses it":                              {Address: "192.0.2.2/24"},
		} {
			w.attachLAN("web-2", lan)
			w.awaitLAN("web-2", true, problem)
			w.shell(w.outside, "ip neighbour flush all")
			w.wantTask(w.outside, "tcp4", "192.0.2.50:80", 1, "192.0.2.2")
		}
		w.must(w.n.DetachLAN("web-2"))

		open := w.mustDial(w.outside, "tcp4", "192.0.2.50:80")
		w.hear(open, false)
		w.n.lan.Close()
		w.hear(open, true)
		w.restart(false)
		w.must(w.n.AdoptLAN("web-1", []v1.LANInterface{onUplink}, func() {}))
		w.awaitLAN("web-1", false, "")
		w.hear(open, true)

		// While the cable is pulled, another machine takes the address.
		w.shell(w.outside, "ip link set far down")
		w.awaitLAN("web-1", false, "uplink has no carrier")
		w.shell(w.outside, "ip address add 192.0.2.50/32 dev far", "ip link set far up")
		w.awaitLAN("web-1", true, "uses it")
		w.shell(w.outside, "ip address del 192.0.2.50/32 dev far")
		w.awaitLAN("web-1", false, "")
		w.hear(open, true)

		// One that comes later is reported.
		w.shell(w.outside, "ip address add 192.0.2.50/32 dev far", "ip route add 192.0.2.99 dev far src 192.0.2.50")
		w.sendTo(w.joinGroup(w.outside, "far", 0), "192.0.2.99", 9, "?")
		w.awaitLAN("web-1", false, "uses its LAN address 192.0.2.50, too")
		w.shell(w.outside, "ip address del 192.0.2.50/32 dev far")
		w.awaitLAN("web-1", false, "")
	})
}

func TestLANFollowsItsParent(t *testing.T) {
	isolated(t, func(t *testing.T) {
		w := newTown(t, 1)
		const address = "198.51.100.50/24"
		err := w.n.AttachLAN("web-1", []v1.LANInterface{{Address: "10.0.7.7/24"}}, func() {})
		if err == nil || !strings.Contains(err.Error(), "overlaps with the cluster's 10.0.0.0/16") {
			t.Errorf("an address of the cluster: %v", err)
		}
		for _, c := range []struct{ parent, problem string }{
			{"", "no address in 198.51.100.0/24; set parent to one of: uplink"},
			{Bridge, "no Ethernet link warren0"},
			{"lo", "no Ethernet link lo"},
			{"usb0.10", "no Ethernet link usb0;"},
			{"usb0", "no Ethernet link usb0; it has uplink"},
		} {
			w.attachLAN("web-1", v1.LANInterface{Address: address, Parent: c.parent})
			w.awaitLAN("web-1", true, c.problem)
		}
		for range 2 {
			w.shell("", "ip link add usb0 type veth peer name plc netns "+w.outside)
			w.shell(w.outside, "ip address add 198.51.100.2/24 dev plc", "ip link set plc up")
			w.awaitLAN("web-1", false, "usb0 is down")
			w.shell("", "ip link set usb0 up")
			w.awaitLAN("web-1", false, "")
			w.wantTask(w.outside, "tcp4", "198.51.100.50:80", 1, "198.51.100.2")
			w.shell("", "ip link del usb0")
			w.awaitLAN("web-1", true, "no Ethernet link usb0")
		}
	})
}

func TestLANOnVLAN(t *testing.T) {
	isolated(t, func(t *testing.T) {
		w := newTown(t, 1)
		w.attachLAN("web-1", v1.LANInterface{Address: "198.51.100.50/24", Parent: "uplink.10"})
		if w.shell(w.outside, "ip link add far.10 link far type vlan id 10 || true") != "" {
			w.awaitLAN("web-1", true, "needs the kernel module 8021q")
			return
		}
		w.shell(w.outside, "ip address add 198.51.100.2/24 dev far.10", "ip link set far.10 up")
		w.awaitLAN("web-1", false, "")
		w.wantTask(w.outside, "tcp4", "198.51.100.50:80", 1, "198.51.100.2")

		w.shell("", "ip link set uplink down")
		w.awaitLAN("web-1", false, "is down")
		w.shell("", "ip link set uplink up")
		w.awaitLAN("web-1", false, "")
		w.wantTask(w.outside, "tcp4", "198.51.100.50:80", 1, "198.51.100.2")

		serve(t, "", ":81")
		w.shell(w.outside, "ip route add 192.0.2.1 dev far.10 src 192.0.2.2")
		w.wantSilence(w.outside, "192.0.2.1:81")
		w.must(w.n.Teardown(t.Context()))
		if links := w.shell("", "ip link"); strings.Contains(links, "uplink.10") {
			t.Errorf("the VLAN is left: %s", links)
		}
	})
}

// TestLANRefusesWiFi imitates the sysfs entry of a card, since few kernels can simulate one.
func TestLANRefusesWiFi(t *testing.T) {
	isolated(t, func(t *testing.T) {
		w := newTown(t, 1)
		w.attachLAN("web-1", onUplink)
		w.awaitLAN("web-1", false, "")
		w.shell("", "mount -t tmpfs none /sys/class/net", "mkdir -p /sys/class/net/uplink/phy80211")
		w.n.lan.Close()
		w.must(w.n.AdoptLAN("web-1", []v1.LANInterface{onUplink}, func() {}))
		w.awaitLAN("web-1", false, "uplink is Wi-Fi")

		for _, parent := range []string{"uplink", "uplink.10", ""} {
			w.attachLAN("web-1", v1.LANInterface{Address: onUplink.Address, Parent: parent})
			w.awaitLAN("web-1", true, "uplink is Wi-Fi")
		}
		w.shell("", "ip link add cable type veth peer name switch", "ip address add 192.0.2.3/24 dev cable",
			"ip link set switch up", "ip link set cable up")
		w.awaitLAN("web-1", false, "")
	})
}

func TestLANExclusive(t *testing.T) {
	isolated(t, func(t *testing.T) {
		w := newTown(t, 2)
		task, own := w.tasks[0].NetNS, w.tasks[0].Address.Addr().String()
		w.set(w.service(publishAt8000, 2))
		w.shell("", "ip link add usb0 up type veth peer name plc", "ip link set plc up",
			"ip address add 10.0.0.7/32 dev lo", "ip address add 10.0.7.1/32 dev lo") // as another node has them
		serve(t, "", ":81")
		serve(t, "", ":53")
		serve(t, w.outside, ":81")
		nodes := []string{"10.0.1.1:81", "10.0.0.7:81", "10.0.7.1:81"}
		attempt := func(exclusive bool) {
			mustAttach(t, w.n, "web-1")
			w.attachLAN("web-1",
				v1.LANInterface{Address: "198.51.100.50/24", Parent: "usb0", Gateway: "198.51.100.1", Exclusive: exclusive})
			w.awaitLAN("web-1", false, "")
			for _, to := range []string{"203.0.113.1", discoveryGroup} {
				if route := w.shell(task, "ip route get "+to); !strings.Contains(route, "dev eth1") {
					t.Errorf("the route does not lead to the LAN: %s", route)
				}
			}
		}
		attempt(true)
		attempt(false) // as when a trial ends
		for _, address := range nodes {
			ask(t, task, address)
		}
		attempt(true)
		attempt(true)
		ask(t, task, "10.0.1.1:53")
		w.wantTask("", "tcp4", own+":80", 1, "10.0.1.1")
		w.wantTask(task, "tcp4", w.tasks[1].Address.Addr().String()+":80", 2, own)

		w.shell("", "ip link del usb0")
		if route := w.shell(task, "ip route show default"); route != "" {
			t.Errorf("without its LAN the task has the route %s", route)
		}
		w.shell(task, "ip route add default via 10.0.1.1")
		for _, address := range append(nodes, "10.0.1.1:8000", "192.0.2.1:81", "192.0.2.2:81") {
			w.wantSilence(task, address)
		}
	})
}
