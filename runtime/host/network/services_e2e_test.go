//go:build e2e

package network

import (
	"context"
	"errors"
	"fmt"
	"net"
	"net/netip"
	"os"
	"os/exec"
	"strings"
	"syscall"
	"testing"
	"time"

	"github.com/google/nftables"
	"github.com/mdlayher/netlink"
	"golang.org/x/sys/unix"

	v1 "warren.io/warren/apis/v1"
	"warren.io/warren/runtime/host"
	"warren.io/warren/runtime/host/network/loadbalancer"
	nft "warren.io/warren/runtime/host/network/nftables"
)

// town is a node with tasks that report who they are and who asks, and a machine outside.
type town struct {
	t       *testing.T
	n       *Network
	b       *loadbalancer.Balancer
	outside string
	tasks   []host.Attachment
}

func newTown(t *testing.T, tasks int) *town {
	run := runDir(t)
	far := outside(t, run)
	n := newNetwork(t, run)
	lo, err := n.links.LinkByName("lo")
	if err == nil {
		err = n.links.LinkSetUp(lo)
	}
	if err != nil {
		t.Fatal(err)
	}
	w := &town{t: t, n: n, outside: far, b: newBalancer(n)}
	for i := range tasks {
		a := mustAttach(t, n, fmt.Sprintf("web-%d", i+1))
		w.tasks = append(w.tasks, a)
		w.answer(a, i+1)
	}
	return w
}

func newBalancer(n *Network) *loadbalancer.Balancer {
	return &loadbalancer.Balancer{Node: "n1", Bridge: Bridge, Network: n.Current, Log: n.config.Log, Bypass: host.BypassNone}
}

// answer makes task i reply "i SOURCE" on port 80, over TCP and UDP.
func (w *town) answer(a host.Attachment, i int) {
	var l net.Listener
	var u net.PacketConn
	err := in(a.NetNS, func() (err error) {
		l, err = net.Listen("tcp4", ":80")
		if err == nil {
			u, err = net.ListenPacket("udp4", ":80")
		}
		return err
	})
	if err != nil {
		w.t.Fatal(err)
	}
	w.t.Cleanup(func() { l.Close(); u.Close() })
	go func() {
		for {
			c, err := l.Accept()
			if err != nil {
				return
			}
			go func() { // repeats it for each byte
				defer c.Close()
				for b := make([]byte, 1); ; {
					fmt.Fprintf(c, "%d %s", i, c.RemoteAddr().(*net.TCPAddr).IP)
					if _, err := c.Read(b); err != nil {
						return
					}
				}
			}()
		}
	}()
	go func() {
		b := make([]byte, 100)
		for {
			_, from, err := u.ReadFrom(b)
			if err != nil {
				return
			}
			_, _ = u.WriteTo(fmt.Appendf(nil, "%d %s", i, from.(*net.UDPAddr).IP), from)
		}
	}()
}

// service returns a service with these tasks at 10.1.0.5:8080.
func (w *town) service(change func(*v1.VIPSpec), tasks ...int) host.Service {
	s := host.Service{Name: "web", VIPSpec: v1.VIPSpec{Address: "10.1.0.5", Ports: []v1.ServicePort{
		{Port: 8080, TargetPort: 80, Protocol: v1.TCP}, {Port: 8080, TargetPort: 80, Protocol: v1.UDP}}}}
	for _, i := range tasks {
		s.Backends = append(s.Backends, v1.Backend{Task: fmt.Sprintf("web-%d", i), Node: "n1", Address: w.tasks[i-1].Address.Addr().String()})
	}
	if change != nil {
		change(&s.VIPSpec)
	}
	return s
}

func (w *town) set(all ...host.Service) {
	w.t.Helper()
	if err := w.b.SetServices(w.t.Context(), all); err != nil {
		w.t.Fatal(err)
	}
}

// dial connects from a namespace; "" is the node itself.
func (w *town) dial(from, network, address string) (c net.Conn, err error) {
	ctx, cancel := context.WithTimeout(w.t.Context(), 20*time.Second)
	defer cancel()
	err = in(from, func() error { c, err = (&net.Dialer{}).DialContext(ctx, network, address); return err })
	return c, err
}

// who connects once, and returns which task answers and the client's address that it sees.
func (w *town) who(from, network, address string) (task int, source string) {
	w.t.Helper()
	c, err := w.dial(from, network, address)
	if err != nil {
		w.t.Fatalf("%s: %v", address, err)
	}
	defer c.Close()
	return w.hear(c, c.LocalAddr().Network() == "udp")
}

func (w *town) hear(c net.Conn, ask bool) (task int, source string) {
	w.t.Helper()
	_ = c.SetDeadline(time.Now().Add(20 * time.Second))
	if ask {
		if _, err := c.Write([]byte{'?'}); err != nil {
			w.t.Fatalf("%s: %v", c.RemoteAddr(), err)
		}
	}
	b := make([]byte, 100)
	n, err := c.Read(b)
	if err != nil {
		w.t.Fatalf("%s: %v", c.RemoteAddr(), err)
	}
	_, _ = fmt.Sscan(string(b[:n]), &task, &source)
	return task, source
}

// spread connects often, and counts the answers by task.
func (w *town) spread(from, network, address string, times int) map[int]int {
	w.t.Helper()
	got := map[int]int{}
	for range times {
		task, _ := w.who(from, network, address)
		got[task]++
	}
	return got
}

func TestServiceIsReachedFromEverywhere(t *testing.T) {
	isolated(t, func(t *testing.T) {
		w := newTown(t, 3)
		w.set(w.service(nil, 1, 2))
		for _, network := range []string{"tcp4", "udp4"} {
			for from, source := range map[string]string{w.tasks[2].NetNS: "10.0.1.1", w.tasks[0].NetNS: "10.0.1.1", "": "10.0.1.1"} {
				got := w.spread(from, network, "10.1.0.5:8080", 60)
				if len(got) != 2 || got[1]+got[2] != 60 {
					t.Errorf("%s from %q: %v, want both tasks", network, from, got)
				}
				if _, seen := w.who(from, network, "10.1.0.5:8080"); seen != source {
					t.Errorf("%s from %q: seen as %s, want %s", network, from, seen, source)
				}
			}
		}
		w.set(w.service(nil, 2))
		if got := w.spread("", "tcp4", "10.1.0.5:8080", 20); got[2] != 20 {
			t.Errorf("one task left: %v", got)
		}
	})
}

// TestManyTasks: a service with many tasks uses the large table.
func TestManyTasks(t *testing.T) {
	isolated(t, func(t *testing.T) {
		w := newTown(t, 30)
		all := make([]int, 30)
		for i := range all {
			all[i] = i + 1
		}
		for _, tasks := range [][]int{all, all[:2], all[:25], all[:1], all} {
			w.set(w.service(nil, tasks...))
			if got := w.spread("", "tcp4", "10.1.0.5:8080", 20*len(tasks)); len(got) != len(tasks) {
				t.Errorf("%d of %d tasks answer: %v", len(got), len(tasks), got)
			}
		}
	})
}

func TestWhatIsNotThereIsRefusedAtOnce(t *testing.T) {
	isolated(t, func(t *testing.T) {
		w := newTown(t, 1)
		w.set(w.service(nil, 1))
		for _, from := range []string{"", w.tasks[0].NetNS} {
			for _, address := range []string{"10.1.0.5:81", "10.1.0.6:8080"} {
				if c, err := w.dial(from, "tcp4", address); !errors.Is(err, syscall.ECONNREFUSED) {
					t.Errorf("from %q to %s: %v %v, want a refusal", from, address, c, err)
				}
			}
		}
		w.set(w.service(nil))
		if _, err := w.dial("", "tcp4", "10.1.0.5:8080"); !errors.Is(err, syscall.ECONNREFUSED) {
			t.Errorf("without tasks: %v, want a refusal", err)
		}
	})
}

// TestRefusedOnceIsAskedAgain: a task that was killed a moment ago refuses its connections. Clients try again, and get another one by then.
func TestRefusedOnceIsAskedAgain(t *testing.T) {
	isolated(t, func(t *testing.T) {
		w := newTown(t, 3)
		for name, from := range map[string]string{"task": w.tasks[2].NetNS, "machine": ""} {
			dead := w.service(func(s *v1.VIPSpec) { s.Ports[0].TargetPort = 81 }, 1) // where nobody listens
			w.set(dead)
			began := time.Now()
			if _, err := w.dial(from, "tcp4", dead.Address+":8080"); !errors.Is(err, unix.ECONNREFUSED) || time.Since(began) < 500*time.Millisecond {
				t.Errorf("from the %s, nobody listens: %v after %s; want it refused the second time", name, err, time.Since(began))
			}
			for again := true; again; { // the kernel tries again after a second, which is the time to lead it to another task
				w.set(dead)
				answer, before, began := make(chan error, 1), w.refused(), time.Now()
				go func() {
					c, err := w.dial(from, "tcp4", dead.Address+":8080")
					if err == nil {
						c.Close()
					}
					answer <- err
				}()
				for len(answer) == 0 && w.refused() == before { // the first attempt
					time.Sleep(time.Millisecond)
				}
				w.set(w.service(func(*v1.VIPSpec) {}, 2))
				slow, err := time.Since(began) >= time.Second, <-answer
				if again = err != nil && slow; err != nil && !slow {
					t.Errorf("from the %s, led to another task meanwhile: %v", name, err)
				}
			}
		}
	})
}

// refused returns the number of clients whose first refusal was dropped.
func (w *town) refused() int {
	w.t.Helper()
	c, err := nftables.New()
	if err != nil {
		w.t.Fatal(err)
	}
	set, err := c.GetSetByName(&nftables.Table{Family: nftables.TableFamilyIPv4, Name: loadbalancer.TableName}, "refused")
	if err != nil {
		w.t.Fatal(err)
	}
	all, err := c.GetSetElements(set)
	if err != nil {
		w.t.Fatal(err)
	}
	return len(all)
}

func TestVirtualIPAnswersPing(t *testing.T) {
	isolated(t, func(t *testing.T) {
		w := newTown(t, 1)
		w.set(w.service(nil, 1))
		ping := func(from, address string) bool {
			c, err := w.dial(from, "ip4:icmp", address)
			if err != nil {
				t.Fatal(err)
			}
			defer c.Close()
			_, _ = c.Write([]byte{8, 0, 0xf7, 0xfd, 0, 1, 0, 1}) // an echo request and its checksum
			_ = c.SetReadDeadline(time.Now().Add(time.Second))
			b := make([]byte, 100)
			n, _, err := c.(*net.IPConn).ReadFromIP(b)
			return err == nil && n >= 1 && b[0] == 0
		}
		for _, from := range []string{"", w.tasks[0].NetNS} {
			if !ping(from, "10.1.0.5") {
				t.Errorf("no answer to %q", from)
			}
			if ping(from, "10.1.0.6") {
				t.Errorf("an answer to %q from nobody", from)
			}
		}
	})
}

func TestAffinityKeepsClients(t *testing.T) {
	isolated(t, func(t *testing.T) {
		w := newTown(t, 5)
		sticky := func(s *v1.VIPSpec) { s.Affinity = v1.AffinityClientIP }
		w.set(w.service(sticky, 1, 2, 3, 4))
		used := map[int]bool{}
		for _, client := range w.tasks {
			got := w.spread(client.NetNS, "tcp4", "10.1.0.5:8080", 20)
			if len(got) != 1 {
				t.Errorf("%s: %v, want one task", client.ID, got)
			}
			for task := range got {
				used[task] = true
			}
		}
		if len(used) < 2 {
			t.Errorf("all clients got %v", used)
		}
	})
}

func TestPublishedPorts(t *testing.T) {
	isolated(t, func(t *testing.T) {
		w := newTown(t, 2)
		w.set(w.service(func(s *v1.VIPSpec) {
			s.Ports = []v1.ServicePort{{Port: 80, TargetPort: 80, Protocol: v1.TCP, Publish: v1.PublishHost, HostPort: 8000},
				{Port: 80, TargetPort: 80, Protocol: v1.UDP, Publish: v1.PublishCluster, HostPort: 8000},
				{Port: 81, TargetPort: 80, Protocol: v1.TCP, Publish: v1.PublishCluster, HostPort: 8001}}
			s.Backends[1].Node = "n2"
		}, 1, 2))
		if got := w.spread(w.outside, "tcp4", "192.0.2.1:8000", 20); got[1] != 20 {
			t.Errorf("mode Host: %v, want the node's own task", got)
		}
		if got := w.spread(w.outside, "tcp4", "192.0.2.1:8001", 40); len(got) != 2 {
			t.Errorf("mode Cluster: %v, want all tasks", got)
		}
		for _, p := range []string{"tcp4", "udp4"} {
			if _, source := w.who(w.outside, p, "192.0.2.1:8000"); source != "192.0.2.2" {
				t.Errorf("%s from outside: seen as %s, want its own address", p, source)
			}
			for _, address := range []string{"192.0.2.1:8000", "127.0.0.1:8000"} {
				w.who("", p, address)
			}
			w.who(w.tasks[0].NetNS, p, "192.0.2.1:8000")
		}
	})
}

// TestProgramsKeepTheirPorts: a program of the machine keeps its port, which is reported; other ports are opened.
func TestProgramsKeepTheirPorts(t *testing.T) {
	isolated(t, func(t *testing.T) {
		w := newTown(t, 1)
		l, err := net.Listen("tcp", ":8000") // like sshd, for IPv6, too
		if err != nil {
			t.Fatal(err)
		}
		defer l.Close()
		var told []host.Event
		w.b.OnEvent = func(r host.Event) { told = append(told, r) }
		publish := func(s *v1.VIPSpec) {
			s.Ports[0].Publish, s.Ports[0].HostPort = v1.PublishCluster, 8000
			s.Ports[1].Publish, s.Ports[1].HostPort = v1.PublishCluster, 8000
		}
		w.set(w.service(publish, 1))
		w.set(w.service(publish, 1))
		if len(told) != 1 || told[0].Reason != loadbalancer.ReasonPortInUse || !strings.Contains(told[0].Message, "port 8000") {
			t.Errorf("told: %+v", told)
		}
		c, err := w.dial(w.outside, "tcp4", "192.0.2.1:8000")
		if err != nil {
			t.Fatal(err)
		}
		defer c.Close()
		if got, err := l.Accept(); err != nil || got.RemoteAddr().String() != c.LocalAddr().String() {
			t.Errorf("the program got %v %v", got, err)
		}
		w.who(w.outside, "udp4", "192.0.2.1:8000")
		l.Close()
		w.set(w.service(publish, 1))
		w.who(w.outside, "tcp4", "192.0.2.1:8000")
		if _, err = net.Listen("tcp", ":8000"); err != nil { // neither a later program nor a restart takes the port back
			t.Fatal(err)
		}
		w.b = newBalancer(w.n)
		w.set(w.service(publish, 1))
		w.who(w.outside, "tcp4", "192.0.2.1:8000")
	})
}

// TestTasksDoNotReachLoopbackOfTheMachine: a task cannot use the route for replies to 127.0.0.1 to connect to programs there.
func TestTasksDoNotReachLoopbackOfTheMachine(t *testing.T) {
	isolated(t, func(t *testing.T) {
		w := newTown(t, 1)
		w.set(w.service(nil, 1))
		l, err := net.ListenPacket("udp4", ":9999")
		if err != nil {
			t.Fatal(err)
		}
		defer l.Close()
		err = in(w.tasks[0].NetNS, func() error {
			if err := os.WriteFile("/proc/sys/net/ipv4/conf/all/route_localnet", []byte("1"), 0); err != nil {
				return err
			}
			for _, args := range []string{"route del local 127.0.0.0/8 dev lo table local", "route del local 127.0.0.1 dev lo table local", "route add 127.0.0.0/8 via 10.0.1.1"} {
				if out, err := exec.Command("ip", strings.Fields(args)...).CombinedOutput(); err != nil {
					return fmt.Errorf("ip %s: %s", args, out)
				}
			}
			return nil
		})
		if err != nil {
			t.Fatal(err)
		}
		for _, to := range []string{"127.0.0.1:9999", "10.0.1.1:9999"} { // when the second one arrives, the first was sent
			c, err := w.dial(w.tasks[0].NetNS, "udp4", to)
			if err != nil {
				t.Fatal(err)
			}
			defer c.Close()
			if _, err := c.Write([]byte(to)); err != nil {
				t.Fatal(err)
			}
		}
		b := make([]byte, 100)
		_ = l.SetDeadline(time.Now().Add(20 * time.Second))
		if n, _, err := l.ReadFrom(b); err != nil || string(b[:n]) != "10.0.1.1:9999" {
			t.Errorf("the machine heard what a task sent to %s (%v)", b[:n], err)
		}
	})
}

// TestChangesUnderLoad: changes of tasks do not affect open connections, and new ones do not fail meanwhile.
func TestChangesUnderLoad(t *testing.T) {
	isolated(t, func(t *testing.T) {
		w := newTown(t, 4)
		w.set(w.service(nil, 1, 2, 3))
		var open []net.Conn
		for range 20 {
			c, err := w.dial(w.tasks[3].NetNS, "tcp4", "10.1.0.5:8080")
			if err != nil {
				t.Fatal(err)
			}
			defer c.Close()
			w.hear(c, false)
			open = append(open, c)
		}
		ctx, stop := context.WithCancel(t.Context())
		defer stop()
		changes := make(chan int)
		go func() {
			n := 0
			for ; ctx.Err() == nil; n++ {
				if err := w.b.SetServices(ctx, []host.Service{w.service(nil, [][]int{{1}, {1, 2}, {1, 2, 3}, {2, 3}, {3, 1}}[n%5]...)}); err != nil {
					t.Error(err)
				}
			}
			changes <- n
		}()
		failed := 0
		for i := range 2000 {
			from := []string{"", w.tasks[3].NetNS}[i%2]
			c, err := w.dial(from, "tcp4", "10.1.0.5:8080")
			if err != nil {
				failed++
				t.Log(err)
				continue
			}
			c.Close()
		}
		stop()
		t.Logf("%d changes while 2000 connections were made", <-changes)
		if failed > 0 {
			t.Errorf("%d of 2000 connections failed", failed)
		}
		for _, c := range open {
			w.hear(c, true)
		}
	})
}

// TestDatagramsFollow: a client that never stops sending datagrams gets another task when its own has stopped, and a service that was created after
// it started.
func TestDatagramsFollow(t *testing.T) {
	isolated(t, func(t *testing.T) {
		w := newTown(t, 2)
		published := func(s *v1.VIPSpec) { s.Ports[1].Publish, s.Ports[1].HostPort = v1.PublishCluster, 8080 }
		w.set(w.service(nil, 1))
		c, err := w.dial("", "udp4", "10.1.0.5:8080")
		if err != nil {
			t.Fatal(err)
		}
		defer c.Close()
		w.hear(c, true)
		early, err := w.dial(w.outside, "udp4", "192.0.2.1:8080")
		if err != nil {
			t.Fatal(err)
		}
		defer early.Close()
		_, _ = early.Write([]byte{'?'})
		w.set(w.service(published, 2))
		for _, c := range []net.Conn{c, early} {
			until(t, func() bool {
				_ = c.SetDeadline(time.Now().Add(100 * time.Millisecond))
				_, _ = c.Write([]byte{'?'})
				b := make([]byte, 100)
				n, _ := c.Read(b)
				return n > 0 && b[0] == '2'
			})
		}
	})
}

func until(t *testing.T, done func() bool) {
	t.Helper()
	for end := time.Now().Add(time.Minute); !done(); {
		if time.Now().After(end) {
			t.Fatal("not in time")
		}
	}
}

// TestServicesAreFoundAgain: a new process reads the existing rules and only changes what is different; tables of other programs stay.
func TestServicesAreFoundAgain(t *testing.T) {
	isolated(t, func(t *testing.T) {
		w := newTown(t, 3)
		c, err := nftables.New()
		if err != nil {
			t.Fatal(err)
		}
		foreign := c.AddTable(&nftables.Table{Family: nftables.TableFamilyIPv4, Name: "foreign"})
		c.AddChain(&nftables.Chain{Name: "theirs", Table: foreign})
		if err := c.Flush(); err != nil {
			t.Fatal(err)
		}
		w.set(w.service(nil, 1, 2))
		before := generation(t)
		w.b = newBalancer(w.n)
		w.set(w.service(nil, 1, 2))
		if now := generation(t); now != before {
			t.Errorf("nothing had changed, and the rules went from generation %x to %x", before, now)
		}
		w.b = newBalancer(w.n)
		w.set(w.service(nil, 3))
		if got := w.spread("", "tcp4", "10.1.0.5:8080", 20); got[3] != 20 {
			t.Errorf("after a restart with other tasks: %v", got)
		}
		if err := w.n.Teardown(t.Context()); err != nil {
			t.Fatal(err)
		}
		left, err := c.ListTables()
		if err != nil || len(left) != 1 || left[0].Name != "foreign" {
			t.Errorf("tables left: %v %v", left, err)
		}
	})
}

// TestConnectionsToLostNodesEnd: clients that keep sending to tasks on a node that is down get a reset at once.
func TestConnectionsToLostNodesEnd(t *testing.T) {
	isolated(t, func(t *testing.T) {
		w := newTown(t, 3)
		w.set(w.service(nil, 1))
		c, err := w.dial(w.tasks[2].NetNS, "tcp4", "10.1.0.5:8080")
		if err != nil {
			t.Fatal(err)
		}
		defer c.Close()
		w.hear(c, false)
		link, err := w.n.links.LinkByName(w.n.linkName("web-1"))
		if err == nil {
			err = w.n.links.LinkSetDown(link)
		}
		if err != nil {
			t.Fatal(err)
		}
		w.set(w.service(nil, 2))
		w.b.SetDownNetworks([]netip.Prefix{netip.PrefixFrom(w.tasks[0].Address.Addr(), 32)})
		_ = c.SetDeadline(time.Now().Add(20 * time.Second))
		until(t, func() bool {
			_, err := c.Write([]byte{'?'})
			if err == nil {
				_, err = c.Read(make([]byte, 100))
			}
			return errors.Is(err, syscall.ECONNRESET) || errors.Is(err, syscall.EPIPE)
		})
	})
}

// TestServicesComeBack: a firewall that reloads its rules removes all others. Ours are restored.
func TestServicesComeBack(t *testing.T) {
	isolated(t, func(t *testing.T) {
		w := newTown(t, 1)
		w.set(w.service(nil, 1))
		told, marked := make(chan bool, 1000), make(chan bool, 1000)
		ctx, stop := context.WithCancel(t.Context())
		ended := make(chan error, 1)
		go func() { ended <- nft.Watch(ctx, func() { told <- true }, func() { marked <- true }, func() {}) }()
		for _, command := range []string{"flush map ip warren-services ports-slots", "flush chain ip warren-services vips", "flush ruleset"} {
			until(t, func() bool { // the first one may come before anybody listens
				if out, err := exec.Command("nft", "add table warren-services; "+command).CombinedOutput(); err != nil {
					t.Log(string(out))
				}
				select {
				case <-told:
					return true
				case <-time.After(100 * time.Millisecond):
					w.b.Invalidate() // flushing an empty map would tell nothing
					w.set(w.service(nil, 1))
					return false
				}
			})
			if c, _ := w.n.Current(); w.n.Configure(t.Context(), c) != nil {
				t.Error("the network is not mended")
			}
			w.b.Invalidate()
			w.set(w.service(nil, 1))
			w.who("", "tcp4", "10.1.0.5:8080")
			w.who(w.tasks[0].NetNS, "tcp4", "10.1.0.5:8080")
		}
		// Messages are in order: when a change of another table is told, all before it are.
		tellAll := func() {
			t.Helper()
			if out, err := exec.Command("nft", "add table ip filter; add chain ip filter FORWARD; add rule ip filter FORWARD counter").CombinedOutput(); err != nil {
				t.Fatalf("%v %s", err, out)
			}
			<-marked
		}
		tellAll()
		for len(told) > 0 {
			<-told
		}
		w.set(w.service(nil))
		w.set(w.service(nil, 1))
		if tellAll(); len(told) > 0 {
			t.Error("our own changes are told")
		}
		stop()
		if err := <-ended; !errors.Is(err, context.Canceled) {
			t.Error(err)
		}
	})
}

// generation returns the number of nftables transactions.
func generation(t *testing.T) string {
	t.Helper()
	c, err := netlink.Dial(unix.NETLINK_NETFILTER, nil)
	if err != nil {
		t.Fatal(err)
	}
	defer c.Close()
	got, err := c.Execute(netlink.Message{Header: netlink.Header{Type: unix.NFNL_SUBSYS_NFTABLES<<8 | unix.NFT_MSG_GETGEN, Flags: netlink.Request}, Data: make([]byte, 4)})
	if err != nil || len(got) != 1 {
		t.Fatal(got, err)
	}
	return string(got[0].Data[4:12]) // the first attribute, which is the number
}
