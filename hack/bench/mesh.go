package main

import (
	"context"
	"errors"
	"fmt"
	"net"
	"os"
	"path/filepath"
	"time"

	"github.com/vishvananda/netlink"

	v1 "warren.io/warren/apis/v1"
	"warren.io/warren/e2e/testbed"
	"warren.io/warren/runtime/host/network/netif"
	"warren.io/warren/runtime/host/network/wireguard"
)

// measureMesh measures traffic between tasks on one node and on two, the time until a new task is reachable, and the cost of many nodes.
func measureMesh(ctx context.Context, b *bench) {
	check(b.run(ctx, onOneNode), b.run(ctx, betweenNodes), b.run(ctx, meshOfMany))
}

// onOneNode compares two tasks of a node with a plain veth pair between the same namespaces.
func onOneNode(ctx context.Context, b *bench) {
	const plain = "192.0.2.1"
	s := newVIPHost(ctx, b)
	defer s.network.Close()
	check(vethPair(s.server.NetNS, plain+"/30", s.client.NetNS, "192.0.2.2/30"))
	b.compare("task to task on one node, against a plain veth pair", route{s.client.NetNS, plain}, route{s.client.NetNS, s.server.Address.Addr().String()})
}

// vethPair connects two namespaces.
func vethPair(ns1, address1, ns2, address2 string) error {
	f, err := os.Open(ns2)
	if err != nil {
		return err
	}
	defer f.Close()
	attrs := netlink.NewLinkAttrs()
	attrs.Name = "plain"
	pair := netlink.NewVeth(attrs)
	pair.PeerName, pair.PeerNamespace = attrs.Name, netlink.NsFd(f.Fd())
	if err := netif.InNamespace(ns1, func() error { return netlink.LinkAdd(pair) }); err != nil {
		return err
	}
	up := func(address string) func() error {
		return func() error {
			l, err1 := netlink.LinkByName(attrs.Name)
			a, err2 := netlink.ParseAddr(address)
			if err := errors.Join(err1, err2); err != nil {
				return err
			}
			return errors.Join(netlink.AddrAdd(l, a), netlink.LinkSetUp(l))
		}
	}
	return errors.Join(netif.InNamespace(ns1, up(address1)), netif.InNamespace(ns2, up(address2)))
}

// compare measures throughput and latency of a route relative to a plain one.
func (b *bench) compare(what string, plain, ours route) {
	rate := interleave(b.rounds(60, 15), plain.throughput, ours.throughput)
	wait := interleave(b.rounds(60, 15), plain.latency, ours.latency)
	b.report.add(
		row{Name: "TCP " + what, Value: rate.ratio, Unit: "x", Samples: rate.samples, Note: fmt.Sprintf("%.1f Gbit/s; %.1f plainly", rate.value, rate.plain)},
		row{Name: "request and answer " + what, Value: wait.ratio, Unit: "x", Samples: wait.samples, Note: fmt.Sprintf("%.0f us; %.0f plainly", wait.value, wait.plain)})
}

// betweenNodes measures between real nodes.
func betweenNodes(ctx context.Context, b *bench) {
	s := b.site(ctx)
	s.tunnel(ctx)
	s.firstRequests(ctx)
}

// tunnel compares the route between tasks on two workers with that between the hosts.
func (s *site) tunnel(ctx context.Context) {
	w := s.manager.watch(ctx)
	defer w.end()
	w.until(func(v view) bool { return v.ready() == 3 && v.on("a") == 1 && v.on("b") == 1 })
	a, b := s.workers["a"].host, s.workers["b"].host
	plain, ours := route{a.NetNS, b.Address.Addr().String()}, route{}
	for name, t := range w.tasks {
		switch t.Spec.Node {
		case "a":
			ours.ns = filepath.Join(a.RunDir, "netns", name)
		case "b":
			ours.address = t.Status.Address
			check(serve(ctx, b.NetNS), serve(ctx, filepath.Join(b.RunDir, "netns", name)))
		}
	}
	s.b.compare("task to task by WireGuard, against host to host", plain, ours)
	s.b.encryption(ours, a, b)
}

// encryption measures the processes at both ends under load. A kernel with WireGuard needs none.
func (b *bench) encryption(through route, ends ...*testbed.Host) {
	var pids []int
	for _, h := range ends {
		if pid := meshProcess(h); pid != 0 {
			pids = append(pids, pid)
		}
	}
	if len(pids) == 0 {
		return
	}
	before := usageOf(pids...)
	rate := through.throughputFor(time.Duration(b.rounds(10, 3)) * time.Second)
	cores := usageOf(pids...).cpuSince(before) / 100 / float64(len(ends))
	b.report.add(row{Name: "CPU for WireGuard at each end, for 1 Gbit/s", Value: cores / rate, Unit: "cores", Note: fmt.Sprintf("%.2f cores at %.1f Gbit/s", cores, rate)})
}

// meshProcess returns the PID of the process that holds a host's tunnels, or 0 if the kernel does.
func meshProcess(h *testbed.Host) int {
	all, _ := h.Processes()
	for _, p := range all {
		if len(p.Args) > 1 && p.Args[1] == wireguard.ProcessName {
			return p.PID
		}
	}
	return 0
}

const lateService = "late"

// firstRequests starts the only task of a service over and over, while all nodes try its virtual IP.
func (s *site) firstRequests(ctx context.Context) {
	s.scale(ctx, 0)
	vip := must(find(ctx, s.manager, lateService, func(v *v1.VIP) bool { return v.Spec.Address != "" })).Spec.Address
	var all samples
	for range s.b.rounds(15, 3) {
		all = append(all, s.firstRequest(ctx, vip))
	}
	s.b.report.add(row{Name: "from the start of a task until its virtual IP serves on all other nodes", Value: milliseconds(all.median()), Unit: "ms", Samples: len(all),
		Note: fmt.Sprintf("worst %.0f ms; a service from 0 to 1", milliseconds(all.quantile(1)))})
}

func (s *site) scale(ctx context.Context, replicas int) {
	x := portService(lateService, 8080, 8080)
	x.Spec.Replicas = &replicas
	s.manager.put(ctx, x)
}

func (s *site) firstRequest(ctx context.Context, vip string) time.Duration {
	w := s.manager.watch(ctx)
	defer w.end()
	type answer struct {
		node string
		at   time.Time
	}
	nodes, answers := []*node{s.manager, s.workers["a"], s.workers["b"]}, make(chan answer, 3)
	for _, n := range nodes {
		go func() { answers <- answer{n.host.Name, awaitAnswer(w.ctx, n.host, vip)} }()
	}
	s.scale(ctx, 1)
	var task *v1.Task
	w.until(func(v view) bool { task = v.of(lateService); return task != nil && task.Status.Ready })
	var last time.Time
	for range nodes {
		if a := <-answers; a.node != task.Spec.Node && a.at.After(last) {
			last = a.at
		}
	}
	check(w.ctx.Err())
	s.scale(ctx, 0)
	w.until(func(v view) bool { return v.of(lateService) == nil })
	return last.Sub(task.Status.StartedAt)
}

func (v view) of(service string) *v1.Task {
	for _, t := range v.tasks {
		if t.Spec.Service == service {
			return t
		}
	}
	return nil
}

// awaitAnswer returns the time of the first answer.
func awaitAnswer(ctx context.Context, h *testbed.Host, address string) (at time.Time) {
	_ = h.Do(func() error {
		// Polling without a pause would take processor time from the others.
		return await(ctx, time.Millisecond, func() error {
			c, err := net.DialTimeout("tcp4", address+":8080", 100*time.Millisecond)
			if err != nil {
				return err
			}
			defer c.Close()
			_ = c.SetDeadline(time.Now().Add(time.Second))
			err = requestPage(c)
			at = time.Now()
			return err
		})
	})
	return at
}
