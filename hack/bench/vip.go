package main

import (
	"context"
	"errors"
	"fmt"
	"io"
	"net"
	"net/netip"
	"strings"
	"time"

	v1 "warren.io/warren/apis/v1"
	"warren.io/warren/e2e/testbed"
	"warren.io/warren/runtime/host"
	"warren.io/warren/runtime/host/network"
	"warren.io/warren/runtime/host/network/loadbalancer"
	"warren.io/warren/runtime/host/network/netif"
)

// vipHost is a host with the network of a node, a task that answers and a task that asks, without containers.
type vipHost struct {
	bed            *testbed.Network
	host           *testbed.Host
	network        *network.Network
	balancer       *loadbalancer.Balancer
	server, client host.Attachment
}

// measureVIP measures connections to services, and changes of the tables behind them.
func measureVIP(ctx context.Context, b *bench) {
	s := newVIPHost(ctx, b)
	defer s.network.Close()
	s.connections(ctx, b)
	s.updates(ctx, b)
	s.throughput(ctx, b)
}

func newVIPHost(ctx context.Context, b *bench) *vipHost {
	s := &vipHost{bed: b.network()}
	s.host = must(s.bed.AddHost("vip"))
	check(s.host.Do(func() error { return s.build(ctx) }))
	check(serve(ctx, s.server.NetNS))
	return s
}

func (s *vipHost) build(ctx context.Context) (err error) {
	if s.network, err = network.Open(network.Config{RunDir: s.host.RunDir, Instance: s.host.Instance}); err != nil {
		return err
	}
	c := host.NetworkConfig{Subnet: netip.MustParsePrefix("10.0.1.0/24"), Tasks: netip.MustParsePrefix(v1.DefaultTaskNetwork),
		Services: netip.MustParsePrefix(v1.DefaultServiceNetwork)}
	if err := s.network.Configure(ctx, c); err != nil {
		return err
	}
	if s.server, err = s.network.Attach(ctx, "server", netip.Addr{}); err != nil {
		return err
	}
	s.client, err = s.network.Attach(ctx, "client", netip.Addr{})
	s.balancer = &loadbalancer.Balancer{Node: "n1", Bridge: network.Bridge, Network: s.network.Current}
	return err
}

const firstVIP = "10.1.0.1"

func (s *vipHost) setServices(ctx context.Context, all []host.Service) {
	check(s.host.Do(func() error { return s.balancer.SetServices(ctx, all) }))
}

// services returns count services with ten tasks each. The backends of the first are the task that answers. The second lacks one task.
func (s *vipHost) services(count, without int) []host.Service {
	var all []host.Service
	for i := range count {
		x := host.Service{Name: fmt.Sprintf("s%05d", i), VIPSpec: v1.VIPSpec{Address: netip.AddrFrom4([4]byte{10, 1, byte((i + 1) / 256), byte((i + 1) % 256)}).String(),
			Ports: []v1.ServicePort{{Port: 80, TargetPort: 80, Protocol: v1.TCP}}}}
		for t := range 10 {
			address := netip.AddrFrom4([4]byte{10, 0, byte(2 + i%200), byte(2 + t)}).String()
			if i == 0 {
				address = s.server.Address.Addr().String()
			}
			if i != 1 || t != without {
				x.Backends = append(x.Backends, v1.Backend{Task: fmt.Sprint(t), Node: "n2", Address: address})
			}
		}
		all = append(all, x)
	}
	return all
}

// connections alternates between new connections to the task itself and to the virtual IP.
func (s *vipHost) connections(ctx context.Context, b *bench) {
	var single float64
	for _, services := range []int{1, 1000, 10_000} {
		if services > 1000 && b.quick {
			break
		}
		s.setServices(ctx, s.services(services, -1))
		var direct, led samples
		for range b.rounds(30, 5) {
			direct, led = append(direct, s.dial(s.server.Address.Addr().String())), append(led, s.dial(firstVIP))
		}
		rate := 1 / led.median().Seconds()
		r := row{Name: fmt.Sprintf("new connections a second, %d services", services), Value: rate, Unit: "/s", Samples: len(led) * dials,
			Note: fmt.Sprintf("one after the other from a task; %.0f to the task itself", 1/direct.median().Seconds())}
		if single == 0 {
			single = rate
		}
		b.report.add(r, row{Name: fmt.Sprintf("the same, against one service (%d)", services), Value: rate / single, Unit: "x", Min: 0.8, Note: "flat within noise"})
	}
}

// dials is the number of connections over which dial takes the mean.
const dials = 200

// dial returns how long a new connection takes.
func (s *vipHost) dial(address string) (took time.Duration) {
	check(netif.InNamespace(s.client.NetNS, func() error {
		began := time.Now()
		for range dials {
			c, err := net.Dial("tcp4", address+":80")
			if err != nil {
				return err
			}
			_ = c.(*net.TCPConn).SetLinger(0) // so that ports do not run out
			_ = c.Close()
		}
		took = time.Since(began) / dials
		return nil
	}))
	return took
}

// updates removes one of ten tasks from one of 1000 services, and adds it again.
func (s *vipHost) updates(ctx context.Context, b *bench) {
	states := [][]host.Service{s.services(1000, -1), s.services(1000, 4)}
	s.setServices(ctx, states[1])
	times := repeat(b.rounds(200, 40), func(i int) { s.setServices(ctx, states[i%2]) })
	b.report.add(row{Name: "one back-end changes among 1000 services x 10", Value: milliseconds(times.median()), Unit: "ms", Samples: len(times), Max: 10,
		Note: fmt.Sprintf("95 of 100 in %.1f ms; all services are handed over each time", milliseconds(times.quantile(0.95)))})

	times = repeat(len(times), func(i int) {
		changed := states[i%2][1:2]
		check(s.host.Do(func() error { return s.balancer.UpdateServices(ctx, changed, nil) }))
	})
	b.report.add(row{
		Name: "the same, with only that service handed over", Note: "as a running node does it",
		Value: milliseconds(times.median()), Unit: "ms", Samples: len(times), Max: 10,
	})
}

// plainNAT forwards plainVIP to a task with the least rules that can. It shows what the kernel's translation costs.
const plainVIP, plainNAT = "10.1.255.1", `table ip plain {
	chain arriving { type nat hook prerouting priority -110; ip daddr %[1]s dnat to %[2]s; }
	chain own { type nat hook output priority -110; ip daddr %[1]s dnat to %[2]s; }
}`

// throughput compares a TCP connection to the task with one through the virtual IP, and with one through plainNAT.
func (s *vipHost) throughput(ctx context.Context, b *bench) {
	task := s.server.Address.Addr().String()
	nft := s.host.Command(ctx, "nft", "-f", "-")
	nft.Stdin = strings.NewReader(fmt.Sprintf(plainNAT, plainVIP, task))
	must(output(nft))
	for _, from := range [][2]string{{"a task", s.client.NetNS}, {"the machine", s.host.NetNS}} {
		r := interleave(b.rounds(60, 15), route{from[1], task}.throughput, route{from[1], firstVIP}.throughput)
		b.report.add(row{Name: "TCP through the virtual IP, against direct, from " + from[0], Value: r.ratio, Unit: "x", Samples: r.samples, Min: 0.95,
			Note: fmt.Sprintf("%.1f Gbit/s", r.value)})
		r = interleave(r.samples, route{from[1], plainVIP}.throughput, route{from[1], firstVIP}.throughput)
		b.report.add(row{Name: "  against a single DNAT rule", Value: r.ratio, Unit: "x", Samples: r.samples})
	}
}

// Ports at which serve listens.
const (
	discardPort = ":80" // discards what it receives
	echoPort    = ":7"  // returns what it receives
)

// serve answers in a network namespace until ctx ends.
func serve(ctx context.Context, ns string) error {
	return errors.Join(
		listen(ctx, ns, discardPort, func(c net.Conn) { _, _ = io.Copy(io.Discard, c) }),
		listen(ctx, ns, echoPort, func(c net.Conn) { _, _ = io.Copy(struct{ io.Writer }{c}, c) })) // without splice, like an ordinary program
}

func listen(ctx context.Context, ns, port string, f func(net.Conn)) error {
	var l net.Listener
	if err := netif.InNamespace(ns, func() (err error) { l, err = net.Listen("tcp4", port); return err }); err != nil {
		return err
	}
	context.AfterFunc(ctx, func() { _ = l.Close() })
	go func() {
		for {
			c, err := l.Accept()
			if err != nil {
				return
			}
			go func() { f(c); _ = c.Close() }()
		}
	}()
	return nil
}

// route leads from a network namespace to an address.
type route struct{ ns, address string }

func (w route) dial(port string) (c net.Conn) {
	check(netif.InNamespace(w.ns, func() (err error) { c, err = net.DialTimeout("tcp4", w.address+port, patience); return err }))
	return c
}

// throughput sends for a moment and returns Gbit/s.
func (w route) throughput() float64 { return w.throughputFor(100 * time.Millisecond) }

func (w route) throughputFor(d time.Duration) float64 {
	c := w.dial(discardPort)
	defer c.Close()
	piece, sent, began := make([]byte, 256<<10), 0, time.Now()
	for time.Since(began) < d {
		sent += must(c.Write(piece))
	}
	return float64(sent) * 8 / 1e9 / time.Since(began).Seconds()
}

// latency returns the microseconds of a small request on an open connection.
func (w route) latency() float64 {
	c := w.dial(echoPort)
	defer c.Close()
	text := make([]byte, 100)
	request := func(int) {
		must(c.Write(text))
		must(io.ReadFull(c, text))
	}
	repeat(20, request) // until the connection is warm
	const times = 200
	return float64(timed(func() { repeat(times, request) }).Microseconds()) / times
}

// comparison is the result of interleave, as medians.
type comparison struct {
	ratio, plain, value float64
	samples             int
}

// interleave measures other between two measurements of plain, so that other load affects both alike.
func interleave(rounds int, plain, other func() float64) comparison {
	var ratios, plains, values []float64
	for range rounds {
		before, value, after := plain(), other(), plain()
		ratios, plains, values = append(ratios, 2*value/(before+after)), append(plains, before, after), append(values, value)
	}
	return comparison{median(ratios), median(plains), median(values), rounds}
}
