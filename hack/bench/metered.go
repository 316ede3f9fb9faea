package main

import (
	"context"
	"fmt"
	"net/netip"
	"os"
	"path/filepath"
	"slices"
	"time"

	"github.com/vishvananda/netlink"

	"warren.io/warren/apis/meta"
	v1 "warren.io/warren/apis/v1"
	"warren.io/warren/e2e/testbed"
	"warren.io/warren/runtime/host"
	"warren.io/warren/runtime/host/network/wireguard"
)

const (
	// meteredSettles is the time in which nodes that have met find their paths, and tunnels that are not used close.
	meteredSettles = 150 * time.Second
	// rekeyPeriod is the time between two handshakes of a tunnel that is kept open, the longest period of an idle worker.
	rekeyPeriod = 125 * time.Second
)

// meteredLink is a host whose bytes are counted.
type meteredLink struct {
	row
	host *testbed.Host
}

// measureMetered counts the bytes on the links of workers, in both directions and with IP headers. All are counted at the same time.
func measureMetered(ctx context.Context, b *bench) {
	links := []meteredLink{
		{row{Name: "idle worker, 1 manager, no router", Max: 15}, b.plainWorker(ctx)},
		{row{Name: "idle worker behind carrier NAT, 3 managers, 3 relayed peers", Max: 15}, b.workerBehindNAT(ctx, v1.DefaultHeartbeat)},
		{row{Name: "the same with a heartbeat of 45 s", Max: 3}, b.workerBehindNAT(ctx, 45*time.Second)},
		{row{Name: "its mesh alone with 99 peers: relayed, direct through NAT, switched off", Max: 2}, b.meshBehindNAT(ctx)},
	}
	busy, checkBusy := b.busyWorkers(ctx)
	sleep(ctx, meteredSettles)
	window := time.Duration(b.rounds(5, 2)) * rekeyPeriod
	minutes := window.Truncate(time.Minute) // so that the number of runs does not depend on when it begins
	reportIdle, reportBusy := b.countBytes(links), b.countBytes(busy)
	sleep(ctx, minutes)
	check(ctx.Err())
	reportBusy(minutes)
	sleep(ctx, window-minutes)
	check(ctx.Err())
	reportIdle(window)
	checkBusy(minutes)
}

// countBytes starts to count, and returns a function that reports the result.
func (b *bench) countBytes(links []meteredLink) func(window time.Duration) {
	var before []uint64
	for _, l := range links {
		before = append(before, linkBytes(l.host))
	}
	return func(window time.Duration) {
		for i, l := range links {
			l.Value = float64(linkBytes(l.host)-before[i]) / 1e6 * float64(24*time.Hour) / float64(window)
			l.Unit, l.Hard = "MB a day", true
			l.Note = "counted for " + window.String()
			b.report.add(l.row)
		}
	}
}

// busyWorkers returns the links of workers in clusters where something happens, and a check that it has gone on.
func (b *bench) busyWorkers(ctx context.Context) ([]meteredLink, func(window time.Duration)) {
	const crashPeriod, restartDelay = 20 * time.Second, time.Second
	bed := b.network()
	cron := b.startManager(ctx, bed, "m")
	placed, bound := b.join(ctx, bed, cron, "worker", "placed"), b.join(ctx, bed, cron, "worker", "bound")
	byLeader, byNode := minutelyJob("placed"), minutelyJob("bound")
	byLeader.Spec.JobTemplate.Placement.Constraints = []string{"node.name == placed"}
	byNode.Spec.Node = "bound"
	cron.create(ctx, byLeader, byNode)

	bed = b.network()
	m := b.startManager(ctx, bed, "m")
	bystander := b.join(ctx, bed, m, "worker", "w")
	crashing := service("crashing", 1)
	crashing.Spec.Args = []string{"-fail-after", (crashPeriod - restartDelay).String()}
	crashing.Spec.Ports = []v1.ServicePort{{Port: 80, TargetPort: 8080}}
	crashing.Spec.Placement.Constraints = []string{"node.name == m"}
	m.create(ctx, crashing)

	links := []meteredLink{
		{row{Name: "worker that runs a CronJob every minute", Max: 20}, placed.host},
		{row{Name: "the same with a CronJob that is bound to it", Max: 20}, bound.host},
		{row{Name: "worker while an unrelated service crashes every 20 s", Max: 10}, bystander.host},
	}
	return links, func(window time.Duration) {
		for _, name := range []string{"placed", "bound"} {
			if last := get[v1.CronJob](ctx, cron, name).Status.LastSuccessfulTime; time.Since(last) > 90*time.Second {
				check(fmt.Errorf("the last successful run of CronJob %s was at %v", name, last))
			}
		}
		if n := get[v1.Task](ctx, m, "crashing-1-1").Status.Restarts; n < int(window/crashPeriod) {
			check(fmt.Errorf("the service has crashed only %d times", n))
		}
	}
}

func minutelyJob(name string) *v1.CronJob {
	c := meta.New[v1.CronJob](name)
	c.Spec.Schedule = "* * * * *"
	c.Spec.JobTemplate.Image = imageName
	c.Spec.JobTemplate.Args = []string{"-exit", "0"}
	return c
}

// linkBytes returns what a host has sent and received, without the headers of Ethernet.
func linkBytes(h *testbed.Host) uint64 {
	const ethernetHeader = 14
	var l netlink.Link
	check(h.Do(func() (err error) { l, err = netlink.LinkByName("eth0"); return err }))
	s := l.Attrs().Statistics
	return s.RxBytes + s.TxBytes - ethernetHeader*(s.RxPackets+s.TxPackets)
}

func (b *bench) plainWorker(ctx context.Context) *testbed.Host {
	bed := b.network()
	return b.join(ctx, bed, b.startManager(ctx, bed, "m"), "worker", "w").host
}

// workerBehindNAT returns one of four workers, each behind a router that allows no direct path to the others.
func (b *bench) workerBehindNAT(ctx context.Context, heartbeat time.Duration) (h *testbed.Host) {
	bed := b.network()
	m := b.startManager(ctx, bed, "m1")
	for _, name := range []string{"m2", "m3"} {
		b.join(ctx, bed, m, "manager", name, "--listen", ":7070")
	}
	for _, name := range []string{"a", "b", "c", "d"} {
		h = must(must(bed.AddRouter("r"+name, testbed.Symmetric)).AddHost(name))
		must(b.startWarren(ctx, h, "join", apiOf(m.host), "--token", b.token(ctx, m.host, "--role", "worker"), "--node-name", name))
	}
	c := get[v1.Cluster](ctx, m, v1.ClusterName)
	c.Spec.Heartbeat, c.Spec.SuspectAfter, c.Spec.DownAfter = meta.Duration(heartbeat), meta.Duration(2*heartbeat), meta.Duration(4*heartbeat)
	m.put(ctx, c)
	return h
}

// meshBehindNAT returns a host with only a mesh, of 99 peers: the relay, 44 that need it, 44 that are reached through two routers, and 10 that
// are switched off. So many nodes do not fit on one machine; the peers know only this host and the relay.
func (b *bench) meshBehindNAT(ctx context.Context) *testbed.Host {
	const peers, switchedOff = 98, 10
	search := os.Getenv("PATH")
	defer os.Setenv("PATH", search)
	_ = os.Setenv("PATH", filepath.Dir(b.warren)+":"+search)

	bed := b.network()
	hub := b.openMesh(must(bed.AddHost("hub")), 1)
	routers := []*testbed.Router{must(bed.AddRouter("cone", testbed.EndpointIndependent)), must(bed.AddRouter("carrier", testbed.Symmetric))}
	all := []*meshNode{b.openMesh(must(must(bed.AddRouter("own", testbed.EndpointIndependent)).AddHost("w")), 2)}
	for i := range peers {
		all = append(all, b.openMesh(must(routers[i%2].AddHost(fmt.Sprintf("n%d", i))), i+3))
	}
	var known []host.MeshPeer
	for _, e := range all {
		known = append(known, e.peer())
	}
	check(hub.connect(ctx, "", known...))
	for i, e := range all {
		check(e.connect(ctx, "hub", hub.peer()))
		known[i].BehindNAT, known[i].Endpoints = true, slices.Insert(slices.Clone(known[i].Endpoints), 0, hub.awaitEndpoint(ctx, e.host.Name))
	}
	for _, e := range all[len(all)-switchedOff:] {
		check(e.host.Cut())
	}
	for _, e := range all[1 : len(all)-switchedOff] {
		check(e.connect(ctx, "hub", hub.peer(), known[0]))
	}
	check(all[0].connect(ctx, "hub", append(known[1:], hub.peer())...))
	return all[0].host
}

// openMesh opens a host's end of the mesh until the measure ends. Each has ports of its own, which a router can keep.
func (b *bench) openMesh(h *testbed.Host, number int) *meshNode {
	e := &meshNode{host: h, number: number}
	check(h.Do(func() (err error) {
		e.Mesh, err = wireguard.Open(wireguard.Config{DataDir: h.DataDir, RunDir: h.RunDir, Instance: h.Instance, Port: wireguard.DefaultPort + 2*number})
		return err
	}))
	b.cleanup(func() error { e.Close(); return nil })
	return e
}

// awaitEndpoint returns where the packets of a peer come from.
func (e *meshNode) awaitEndpoint(ctx context.Context, name string) (at netip.AddrPort) {
	check(await(ctx, 20*time.Millisecond, func() error {
		for _, p := range e.Mesh.Mesh().Peers {
			if at = p.Endpoint; p.Name == name && at.IsValid() {
				return nil
			}
		}
		return fmt.Errorf("%s was not heard", name)
	}))
	return at
}
