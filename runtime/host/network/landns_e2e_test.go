//go:build e2e

package network

import (
	"context"
	"errors"
	"io"
	"net"
	"net/netip"
	"testing"

	"golang.org/x/net/dns/dnsmessage"

	v1 "warren.io/warren/apis/v1"
	"warren.io/warren/runtime/host"
	"warren.io/warren/runtime/host/containers"
	"warren.io/warren/runtime/host/containers/layout"
	"warren.io/warren/runtime/host/network/dns"
	"warren.io/warren/runtime/policy/fence"
)

// senderAsAnswer answers a query with the address of its sender.
func senderAsAnswer(query []byte, from net.Addr) []byte {
	var m dnsmessage.Message
	if m.Unpack(query) != nil {
		return nil
	}
	m.Response, m.RecursionAvailable = true, true
	m.Answers = []dnsmessage.Resource{{
		Header: dnsmessage.ResourceHeader{Name: m.Questions[0].Name, Class: dnsmessage.ClassINET},
		Body:   &dnsmessage.AResource{A: netip.MustParseAddrPort(from.String()).Addr().As4()},
	}}
	answer, _ := m.Pack() // the client reports an empty one
	return answer
}

// serveSenders runs a DNS server with senderAsAnswer.
func (w *town) serveSenders(namespace, address string) {
	var packets net.PacketConn
	var streams net.Listener
	w.must(in(namespace, func() error {
		var udpErr, tcpErr error
		packets, udpErr = net.ListenPacket("udp4", address+":53")
		streams, tcpErr = net.Listen("tcp4", address+":53")
		return errors.Join(udpErr, tcpErr)
	}))
	w.t.Cleanup(func() { _, _ = packets.Close(), streams.Close() })
	go func() {
		query := make([]byte, 512)
		for n, from, err := packets.ReadFrom(query); err == nil; n, from, err = packets.ReadFrom(query) {
			_, _ = packets.WriteTo(senderAsAnswer(query[:n], from), from)
		}
	}()
	go func() {
		for c, err := streams.Accept(); err == nil; c, err = streams.Accept() {
			query := make([]byte, 512)
			if n, err := io.ReadAtLeast(c, query, 3); err == nil { // its length comes first
				answer := senderAsAnswer(query[2:n], c.RemoteAddr())
				_, _ = c.Write(append([]byte{0, byte(len(answer))}, answer...))
			}
			c.Close()
		}
	}()
}

// startNodeDNS starts the node's DNS server, without servers of the machine.
func (w *town) startNodeDNS() {
	at := netip.AddrPortFrom(w.tasks[0].Gateway, 53)
	udp, udpErr := net.ListenUDP("udp4", net.UDPAddrFromAddrPort(at))
	tcp, tcpErr := net.ListenTCP("tcp4", net.TCPAddrFromAddrPort(at))
	w.must(errors.Join(udpErr, tcpErr))
	server := &dns.Server{UDP: udp, TCP: tcp, RunDir: w.n.config.RunDir, ResolvConf: "/dev/null"}
	go func() { _ = server.Serve(w.t.Context()) }()
}

// forwardTo tells the node's DNS server about the first task.
func (w *town) forwardTo(server string, task host.Task) {
	task.Template.DNS.Forwarders = []string{server}
	attachment := w.tasks[0]
	attachment.ResolvConf = "" // wantAskedBy needs none
	files := containers.EtcWriter{Paths: layout.Paths{Run: w.n.config.RunDir}}
	w.must(files.WriteResolvConf(task, &attachment))
}

// wantAskedBy checks from which address the queries of the first task reach its server, or with "" that they fail.
func (w *town) wantAskedBy(when, want string) {
	w.t.Helper()
	for _, network := range []string{"udp4", "tcp4"} {
		resolver := net.Resolver{PreferGo: true, Dial: func(context.Context, string, string) (net.Conn, error) {
			return w.dial(w.tasks[0].NetNS, network, w.tasks[0].Gateway.String()+":53")
		}}
		got := ""
		found, err := resolver.LookupNetIP(w.t.Context(), "ip4", network+".plc.test.")
		if err == nil {
			got = found[0].String()
		}
		if got != want {
			w.t.Errorf("%s: by %s the server sees %q (%v), want %q", when, network, got, err, want)
		}
	}
}

func TestForwardersOfATaskOnALAN(t *testing.T) {
	isolated(t, func(t *testing.T) {
		const own, near, far, office, node = "198.19.81.65", "198.19.81.2", "198.19.82.2", "203.0.113.2", "192.0.2.1"
		w := newTown(t, 1)
		w.shell(w.outside, "for a in "+near+"/24 "+far+" "+office+"; do ip address add $a dev far; done")
		w.shell("", "ip route add "+office+" via 192.0.2.2")
		w.serveSenders("", node)
		for _, address := range []string{near, far, office} {
			w.serveSenders(w.outside, address)
		}
		w.startNodeDNS()
		for _, c := range []struct{ what, gateway, server, askedBy string }{
			{"a server that only the node reaches", "", office, node},
			{"a server on the node", near, node, node},
			{"a server behind the gateway", near, far, own},
			{"a server on the LAN", near, near, own},
		} {
			var task host.Task
			task.Template.LAN = []v1.LANInterface{{Address: own + "/24", Parent: "uplink", Gateway: c.gateway, Exclusive: true}}
			w.attachLAN("web-1", task.Template.LAN...)
			w.awaitLAN("web-1", false, "")
			w.forwardTo(c.server, task)
			w.wantAskedBy(c.what, c.askedBy)
		}
		w.must(dns.SetInternal(w.n.config.RunDir, w.tasks[0].Address.Addr(), true))
		w.wantAskedBy("an internal task", "")
	})
}

// A link that the task has made stands for its tunnel, and has a server with the address of one outside.
func TestForwardersOfAVPNClient(t *testing.T) {
	isolated(t, func(t *testing.T) {
		const server, node = "192.0.2.2", "192.0.2.1"
		w := newTown(t, 1)
		w.serveSenders(w.outside, server)
		w.startNodeDNS()
		var task host.Task
		task.Template.Capabilities.Add = []string{"NET_ADMIN"}
		w.forwardTo(server, task)
		w.wantAskedBy("before the tunnel", node)

		w.shell(w.tasks[0].NetNS, "ip link add tun0 up type bridge", "ip address add "+server+" dev tun0")
		w.serveSenders(w.tasks[0].NetNS, server)
		w.wantAskedBy("with the tunnel", server)

		for askedBy, f := range map[string]fence.Fence{
			node: {Egress: &v1.Egress{Allow: []v1.Destination{{To: "*.plc.test"}}}},
			"":   {Closed: []netip.Prefix{netip.MustParsePrefix("192.0.2.0/24")}},
		} {
			if failed := w.n.SetFences(t.Context(), map[string]fence.Fence{"web-1": f}); len(failed) > 0 {
				t.Fatal(failed)
			}
			w.wantAskedBy("with a fence", askedBy)
		}
		onlyTunnel := allowing(v1.Destination{To: "vpn.example.com"})
		if failed := w.n.SetFences(t.Context(), map[string]fence.Fence{"web-1": onlyTunnel}); len(failed) > 0 {
			t.Fatal(failed)
		}
		w.wantAskedBy("a name that no rule has", server)
	})
}

// The task's server answers every name with the address of the node's bridge.
func TestOwnServerOpensNoFence(t *testing.T) {
	isolated(t, func(t *testing.T) {
		w := newFencedTown(t, 1)
		w.serveSenders(w.tasks[0].NetNS, w.tasks[0].Address.Addr().String())
		w.forwardTo("127.0.0.1", host.Task{})
		w.fence(0, allowing(v1.Destination{To: "erp.example.com"}))
		byName := tcpTo(erp, 443)
		byName.Name = "erp.example.com"
		w.wantReach("the name", 0, true, byName)
		w.wantReach("the task's own answer", 0, false, tcpTo("10.0.1.1", 502))
		w.wantAskedBy("a name that no rule has", "10.0.1.1")
	})
}
