//go:build e2e

package wireguard

import (
	"bufio"
	"context"
	"encoding/json"
	"fmt"
	"math/rand/v2"
	"net"
	"net/netip"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/go-logr/logr/funcr"
	"golang.org/x/net/icmp"
	"golang.org/x/net/ipv4"

	"warren.io/warren/e2e/testbed"
	"warren.io/warren/runtime/host"
	"warren.io/warren/runtime/host/machine/daemon"
)

// TestMain also runs as a node's end of the mesh, in the network of a test host, and as its daemon.
func TestMain(m *testing.M) {
	if len(os.Args) > 1 && os.Args[1] == ProcessName {
		self, err := daemon.Attach()
		if err == nil {
			err = Serve(self, os.Args[2:])
		}
		if err != nil {
			fmt.Fprintln(os.Stderr, err)
			os.Exit(1)
		}
		os.Exit(0)
	}
	if len(os.Args) > 4 && os.Args[1] == "mesh" {
		os.Exit(serveMesh(os.Args[2], os.Args[3], os.Args[4]))
	}
	os.Exit(m.Run())
}

// serveMesh reads configurations line by line, and replies with an error or the state. An empty line only asks for the state.
func serveMesh(data, run, instance string) int {
	log := funcr.New(func(prefix, args string) { fmt.Fprintln(os.Stderr, time.Now().Format("05.000"), prefix, args) }, funcr.Options{Verbosity: 1})
	var disconnected atomic.Bool
	m, err := Open(Config{DataDir: data, RunDir: run, Instance: instance, Log: log, KeyAge: keyAge(), Disconnected: disconnected.Load})
	if err != nil {
		fmt.Fprintln(os.Stderr, err)
		return 1
	}
	defer m.Close()
	for in := bufio.NewReader(os.Stdin); ; {
		line, err := in.ReadString('\n')
		if err != nil {
			return 0
		}
		var want host.MeshConfig
		switch line = strings.TrimSpace(line); line {
		case "":
		case "disconnected":
			disconnected.Store(true)
		default:
			if err = json.Unmarshal([]byte(line), &want); err == nil {
				err = m.SetMesh(context.Background(), want)
			}
		}
		var text string
		if err != nil {
			text = err.Error()
		}
		out, _ := json.Marshal(said{text, m.Mesh()})
		fmt.Println(string(out))
	}
}

func keyAge() time.Duration {
	age, _ := time.ParseDuration(os.Getenv("KEY_AGE"))
	return age
}

type said struct {
	Err   string
	State host.MeshState
}

// world is a set of nodes, with this test as their controllers.
type world struct {
	t     *testing.T
	bench *testbed.Network
	nodes []*node
	relay string
}

type node struct {
	*testbed.Host
	w       *world
	number  int
	cmd     *exec.Cmd
	in      *os.File
	out     *bufio.Reader
	state   host.MeshState
	nat     bool
	sighted []netip.AddrPort
	keyAge  string
}

func newWorld(t *testing.T) *world { return &world{t: t, bench: testbed.New(t)} }

func (w *world) node(name string) *node {
	w.t.Helper()
	h, err := w.bench.AddHost(name)
	if err != nil {
		w.t.Fatal(err)
	}
	return w.adopt(h)
}

func (w *world) adopt(h *testbed.Host) *node {
	n := &node{Host: h, w: w, number: len(w.nodes) + 1}
	w.nodes = append(w.nodes, n)
	n.start()
	w.t.Cleanup(func() {
		if w.t.Failed() {
			text, _ := os.ReadFile(n.log())
			w.t.Logf("%s: %+v\n%s", n.Name, n.state, text)
		}
	})
	return n
}

func (n *node) log() string { return filepath.Join(n.DataDir, "log") }

// start starts the node's process.
func (n *node) start() {
	n.w.t.Helper()
	self, err := os.Executable()
	if err != nil {
		n.w.t.Fatal(err)
	}
	n.cmd = n.Command(context.Background(), self, "mesh", n.DataDir, n.RunDir, n.Instance)
	n.cmd.Env = append(n.cmd.Env, "KEY_AGE="+n.keyAge)
	log, err := os.OpenFile(n.log(), os.O_CREATE|os.O_APPEND|os.O_WRONLY, 0o600)
	if err != nil {
		n.w.t.Fatal(err)
	}
	in, write, _ := os.Pipe()
	read, out, _ := os.Pipe()
	n.cmd.Stdin, n.cmd.Stdout, n.cmd.Stderr = in, out, log
	if err := n.cmd.Start(); err != nil {
		n.w.t.Fatal(err)
	}
	in.Close()
	out.Close()
	n.in, n.out = write, bufio.NewReader(read)
	go func(c *exec.Cmd) {
		defer log.Close()
		fmt.Fprintln(log, "the process has ended:", c.Wait())
	}(n.cmd)
	n.say("")
}

func (n *node) kill() {
	_ = n.cmd.Process.Kill()
	n.in.Close()
}

func (n *node) say(line string) host.MeshState {
	n.w.t.Helper()
	if why := n.try(line); why != "" {
		n.w.t.Fatalf("%s: %s", n.Name, why)
	}
	return n.state
}

// try returns the node's error.
func (n *node) try(line string) string {
	n.w.t.Helper()
	fmt.Fprintln(n.in, line)
	text, err := n.out.ReadString('\n')
	var s said
	if err != nil || json.Unmarshal([]byte(text), &s) != nil {
		n.w.t.Fatalf("%s: %v %s", n.Name, err, text)
	}
	n.state = s.State
	return s.Err
}

func (n *node) address() netip.Addr { return netip.AddrFrom4([4]byte{10, 0, 0, byte(n.number)}) }

func (n *node) subnet() netip.Prefix {
	return netip.PrefixFrom(netip.AddrFrom4([4]byte{10, 0, byte(n.number), 0}), 24)
}

// control does what the controllers do when they learn how the first node sees the others, and that they have moved.
func (w *world) control() {
	w.t.Helper()
	m := w.nodes[0]
	changed := false
	for _, n := range w.nodes {
		was := n.state
		n.say("")
		changed = changed || !slices.Equal(was.Endpoints, n.state.Endpoints) || was.PublicKey != n.state.PublicKey
	}
	for _, p := range m.state.Peers {
		for _, n := range w.nodes {
			if n.Name != p.Name || !p.Endpoint.IsValid() {
				continue
			}
			var sighted []netip.AddrPort
			if !slices.Contains(n.state.Endpoints, p.Endpoint) {
				sighted = append(sighted, p.Endpoint)
			}
			changed = changed || !slices.Equal(n.sighted, sighted)
			n.sighted, n.nat = sighted, len(sighted) > 0
		}
	}
	if changed {
		w.tell()
	}
}

// tell sends all nodes the configuration that their controllers would set.
func (w *world) tell(all ...*node) {
	w.t.Helper()
	if len(all) == 0 {
		all = w.nodes
	}
	for _, n := range all {
		n.say(w.wish(n, all))
	}
}

// wish returns the configuration of a node among others, as the process reads it.
func (w *world) wish(n *node, all []*node) string {
	w.t.Helper()
	want := host.MeshConfig{Known: n.state.PublicKey, Address: n.address(), Network: netip.MustParsePrefix("10.0.0.0/16"), Subnet: n.subnet(), BehindNAT: n.nat}
	for _, o := range all {
		if o != n {
			want.Peers = append(want.Peers, host.MeshPeer{Name: o.Name, PublicKey: o.state.PublicKey, Address: o.address(), Subnet: o.subnet(),
				Endpoints: slices.Concat(o.sighted, o.state.Endpoints), BehindNAT: o.nat})
		}
	}
	if w.relay != n.Name {
		want.Relay = w.relay
	}
	line, err := json.Marshal(want)
	if err != nil {
		w.t.Fatal(err)
	}
	return string(line)
}

// await waits for something that needs the controllers.
func (w *world) await(what string, within time.Duration, ok func() bool) {
	w.t.Helper()
	w.until(what, within, func() bool { w.control(); return ok() })
}

// until waits for something that the nodes do by themselves.
func (w *world) until(what string, within time.Duration, ok func() bool) {
	w.t.Helper()
	for deadline := time.Now().Add(within); !ok(); time.Sleep(50 * time.Millisecond) {
		if time.Now().After(deadline) {
			w.t.Fatalf("not in %s: %s", within, what)
		}
	}
}

// ping sends packets at an interval in milliseconds, and returns how many were lost.
func (n *node) ping(to *node, count, every int) int { return n.pingWith(to, count, every, 56) }

// pingWith is like ping, with a size of the packets.
func (n *node) pingWith(to *node, count, every, size int) int {
	n.w.t.Helper()
	var c *icmp.PacketConn
	err := n.Do(func() (err error) {
		c, err = icmp.ListenPacket("ip4:icmp", "0.0.0.0")
		return err
	})
	if err != nil {
		n.w.t.Fatal(err)
	}
	defer c.Close()
	id, got := rand.N(1<<16), map[int]bool{}
	done := make(chan struct{})
	go func() {
		defer close(done)
		for buffer := make([]byte, 1<<16); len(got) < count; {
			read, _, err := c.ReadFrom(buffer)
			if err != nil {
				return
			}
			m, err := icmp.ParseMessage(1, buffer[:read])
			if e, ok := m.Body.(*icmp.Echo); err == nil && ok && m.Type == ipv4.ICMPTypeEchoReply && e.ID == id {
				got[e.Seq] = true
			}
		}
	}()
	for seq := range count {
		packet, _ := (&icmp.Message{Type: ipv4.ICMPTypeEcho, Body: &icmp.Echo{ID: id, Seq: seq, Data: make([]byte, size)}}).Marshal(nil)
		_, _ = c.WriteTo(packet, &net.IPAddr{IP: to.address().AsSlice()})
		time.Sleep(time.Duration(every) * time.Millisecond)
	}
	late := time.Second
	if count > 1 { // none may be lost, and a busy machine may be slow to read them
		late = 10 * time.Second
	}
	_ = c.SetReadDeadline(time.Now().Add(late))
	<-done
	return count - len(got)
}

func (n *node) peer(o *node) host.PeerState {
	for _, p := range n.say("").Peers {
		if p.Name == o.Name {
			return p
		}
	}
	return host.PeerState{}
}
