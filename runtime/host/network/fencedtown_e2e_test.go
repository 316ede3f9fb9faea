//go:build e2e

package network

import (
	"errors"
	"fmt"
	"io"
	"net"
	"net/netip"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	miekg "github.com/miekg/dns"
	"golang.org/x/sys/unix"

	v1 "warren.io/warren/apis/v1"
	"warren.io/warren/runtime/host/network/dns"
	"warren.io/warren/runtime/host/network/fencerules"
	"warren.io/warren/runtime/policy/fence"
)

// A fencedTown is a town whose machines echo at factoryPorts, and whose node has a DNS server for factoryNames.
type fencedTown struct {
	*town
	fences map[string]fence.Fence
}

var (
	factoryCluster = &v1.ClusterSpec{TaskNetwork: "10.0.0.0/16", ServiceNetwork: "10.1.0.0/16"}
	factoryPorts   = []uint16{443, 502, 8050}
	// factoryNames has an address for each version of IP. No two names share one.
	factoryNames = map[string][]string{
		"erp.example.com":   {"198.18.0.10", "2001:db8:f::10"},
		"a.cdn.example.com": {"198.18.0.11", "2001:db8:f::11"},
		"plc.example.org":   {"198.18.1.12", "2001:db8:e::12"},
	}
	unnamedMachines = []string{"198.18.0.20", "198.18.1.20", "198.18.1.200", "2001:db8:f::20", "2001:db8:e::20"}
	ownAddresses    = []string{"192.0.2.1", "10.0.1.1", "10.0.0.1", "2001:db8:1::1"}
)

const (
	erp, plc = "198.18.0.10", "198.18.1.12"
	patience = 20 * time.Second // guards against hangs
)

func newFencedTown(t *testing.T, tasks int) *fencedTown {
	w := &fencedTown{town: newTown(t, tasks), fences: map[string]fence.Fence{}}
	w.shell("", "ip address add 2001:db8:1::1/64 dev uplink nodad", "ip address add 10.0.0.1/32 dev lo",
		"ip route add default via 192.0.2.2", "ip -6 route add default via 2001:db8:1::2",
		"cd /proc/sys/net", "echo 0 >ipv4/icmp_ratemask", "echo 0 >ipv6/icmp/ratelimit", "echo >ipv6/icmp/ratemask")
	w.shell(w.outside, "ip link set lo up", "ip address add 2001:db8:1::2/64 dev far nodad")
	machines := append([]string(nil), unnamedMachines...)
	for _, addresses := range factoryNames {
		machines = append(machines, addresses...)
	}
	for _, a := range machines {
		w.shell(w.outside, "ip address add "+a+" dev lo")
		w.echoAt(w.outside, a)
	}
	for _, a := range ownAddresses {
		w.echoAt("", a)
	}
	for _, task := range w.tasks {
		w.echoAt(task.NetNS, task.Address.Addr().String())
		w.fences[task.ID] = fence.Fence{}
	}
	w.restart(true)
	w.serveNames()
	return w
}

func (w *fencedTown) echoAt(namespace, address string) {
	for _, port := range factoryPorts {
		at := netip.AddrPortFrom(netip.MustParseAddr(address), port).String()
		var stream net.Listener
		var packets net.PacketConn
		w.await("an address to listen at "+at, func() bool { // one of IPv6 is not ready at once
			return in(namespace, func() (err error) { stream, err = net.Listen("tcp", at); return err }) == nil
		})
		w.must(in(namespace, func() (err error) { packets, err = net.ListenPacket("udp", at); return err }))
		w.t.Cleanup(func() { _, _ = stream.Close(), packets.Close() })
		go func() {
			for c, err := stream.Accept(); err == nil; c, err = stream.Accept() {
				go func() { _, _ = io.Copy(c, c); _ = c.Close() }()
			}
		}()
		go func() {
			data := make([]byte, 64)
			for n, from, err := packets.ReadFrom(data); err == nil; n, from, err = packets.ReadFrom(data) {
				_, _ = packets.WriteTo(data[:n], from)
			}
		}()
	}
}

// serveNames starts the node's DNS server, and the one outside that it asks.
func (w *fencedTown) serveNames() {
	upstream := &miekg.Server{Handler: miekg.HandlerFunc(func(to miekg.ResponseWriter, r *miekg.Msg) {
		q, m := r.Question[0], new(miekg.Msg).SetReply(r)
		m.RecursionAvailable = true
		if addresses := factoryNames[strings.TrimPrefix(strings.TrimSuffix(q.Name, "."), "alias.")]; addresses != nil {
			text := q.Name + " 60 A " + addresses[0]
			if q.Qtype == miekg.TypeAAAA {
				text = q.Name + " 60 AAAA " + addresses[1]
			}
			record, _ := miekg.NewRR(text)
			m.Answer = []miekg.RR{record}
		}
		_ = to.WriteMsg(m)
	})}
	w.must(in(w.outside, func() (err error) { upstream.PacketConn, err = net.ListenPacket("udp", "192.0.2.2:53"); return err }))
	go func() { _ = upstream.ActivateAndServe() }()

	at := netip.MustParseAddrPort("10.0.1.1:53")
	s := &dns.Server{RunDir: w.n.config.RunDir, ResolvConf: filepath.Join(w.n.config.RunDir, "upstream")}
	var udpErr, tcpErr error
	s.UDP, udpErr = net.ListenUDP("udp", net.UDPAddrFromAddrPort(at))
	s.TCP, tcpErr = net.ListenTCP("tcp", net.TCPAddrFromAddrPort(at))
	w.must(errors.Join(udpErr, tcpErr, os.WriteFile(s.ResolvConf, []byte("nameserver 192.0.2.2\n"), 0o600)))
	go func() { _ = s.Serve(w.t.Context()) }()
}

// fence gives a task a fence.
func (w *fencedTown) fence(task int, f fence.Fence) {
	w.t.Helper()
	w.fences[w.tasks[task].ID] = f
	if failed := w.n.SetFences(w.t.Context(), w.fences); len(failed) > 0 {
		w.t.Fatal(failed)
	}
}

func allowing(all ...v1.Destination) fence.Fence { return fence.Fence{Egress: &v1.Egress{Allow: all}} }

func tcpTo(address string, port uint16) fence.Target {
	return fence.Target{Address: netip.MustParseAddr(address), Protocol: v1.TCP, Port: port}
}

// lookUp asks the node for a name, from a task, and returns the code of the reply.
func (w *fencedTown) lookUp(task int, to fence.Target) int {
	w.t.Helper()
	kind := miekg.TypeAAAA
	if to.Address.Is4() {
		kind = miekg.TypeA
	}
	var reply *miekg.Msg
	w.must(in(w.tasks[task].NetNS, func() (err error) {
		client := miekg.Client{Timeout: patience}
		reply, _, err = client.Exchange(new(miekg.Msg).SetQuestion(to.Name+".", kind), "10.0.1.1:53")
		return err
	}))
	return reply.Rcode
}

func (w *fencedTown) connect(task int, to fence.Target) (c net.Conn, err error) {
	network, address := strings.ToLower(string(to.Protocol)), netip.AddrPortFrom(to.Address, to.Port).String()
	if to.Protocol == v1.ICMP {
		if network, address = "ip4:1", to.Address.String(); to.Address.Is6() {
			network = "ip6:58"
		}
	}
	err = in(w.tasks[task].NetNS, func() (err error) { c, err = net.DialTimeout(network, address, patience); return err })
	return c, err
}

// echoes reports whether a message comes back. Without that, the kernel must have refused it.
func (w *fencedTown) echoes(c net.Conn, to fence.Target) bool {
	w.t.Helper()
	message := []byte{8, 0, 0xf7, 0xff, 0, 0, 0, 0} // an echo request
	if to.Address.Is6() {
		message[0] = 128
	}
	_, err := c.Write(message)
	if err == nil {
		_ = c.SetReadDeadline(time.Now().Add(patience))
		_, err = c.Read(make([]byte, 128))
	}
	return w.passed(err, to)
}

func (w *fencedTown) passed(err error, to fence.Target) bool {
	w.t.Helper()
	for _, refusal := range []error{nil, unix.ECONNREFUSED, unix.ECONNRESET, unix.ENETUNREACH, unix.EADDRNOTAVAIL} {
		if errors.Is(err, refusal) {
			return err == nil
		}
	}
	w.t.Fatalf("%+v: %v\n%s", to, err, w.listFences())
	return false
}

// reaches sends real packets from a task, after a query if the target has a name.
func (w *fencedTown) reaches(task int, to fence.Target) bool {
	w.t.Helper()
	if to.Name != "" {
		w.lookUp(task, to)
	}
	c, err := w.connect(task, to)
	if !w.passed(err, to) {
		return false
	}
	defer c.Close()
	return w.echoes(c, to)
}

func (w *fencedTown) wantReach(when string, task int, want bool, all ...fence.Target) {
	w.t.Helper()
	for _, to := range all {
		if got := w.reaches(task, to); got != want {
			w.t.Errorf("%s: task %d reaches %s: %t, want %t", when, task, describeTarget(to), got, want)
		}
	}
}

func (w *fencedTown) listFences() string {
	return w.shell("", "nft list table inet "+fencerules.TableName+" || true")
}

func describeTarget(to fence.Target) string {
	return fmt.Sprintf("%s (%s) %s %d", to.Address, to.Name, to.Protocol, to.Port)
}
