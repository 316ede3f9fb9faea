package main

import (
	"context"
	"fmt"
	"net/netip"
	"os"
	"os/exec"
	"path/filepath"
	"syscall"
	"time"

	v1 "warren.io/warren/apis/v1"
	"warren.io/warren/e2e/artifacts"
	"warren.io/warren/e2e/testbed"
	"warren.io/warren/runtime/host"
	"warren.io/warren/runtime/host/network/wireguard"
)

const manyPeers = 100

// execMeshHelper replaces this process by the real program if the mesh has started it as its helper, which is to be measured.
func execMeshHelper() error {
	if len(os.Args) < 2 || os.Args[1] != wireguard.ProcessName {
		return nil
	}
	path, err := exec.LookPath("warren")
	if err != nil {
		return err
	}
	return syscall.Exec(path, os.Args, os.Environ())
}

// meshNode is one end of the mesh. This program stands in for warren there.
type meshNode struct {
	*wireguard.Mesh
	host   *testbed.Host
	number int
}

func openMeshNode(bed *testbed.Network, name string, number int) *meshNode {
	e := &meshNode{host: must(bed.AddHost(name)), number: number}
	check(e.host.Do(func() (err error) {
		e.Mesh, err = wireguard.Open(wireguard.Config{DataDir: e.host.DataDir, RunDir: e.host.RunDir, Instance: e.host.Instance})
		return err
	}))
	return e
}

func (e *meshNode) peer() host.MeshPeer {
	subnet := netip.PrefixFrom(netip.AddrFrom4([4]byte{10, 0, byte(e.number), 0}), 24)
	s := e.Mesh.Mesh()
	return host.MeshPeer{Name: e.host.Name, PublicKey: s.PublicKey, Endpoints: s.Endpoints, Subnet: subnet, Address: v1.MeshAddress(v1.DefaultTaskNetwork, subnet.String())}
}

// connect creates the tunnels. A node behind a router keeps its own open.
func (e *meshNode) connect(ctx context.Context, relay string, peers ...host.MeshPeer) error {
	own := e.peer()
	return e.host.Do(func() error {
		return e.SetMesh(ctx, host.MeshConfig{Known: own.PublicKey, Address: own.Address, Subnet: own.Subnet, Network: netip.MustParsePrefix(v1.DefaultTaskNetwork),
			Peers: peers, Relay: relay, BehindNAT: relay != ""})
	})
}

// meshOfMany connects a manager with a hundred nodes behind routers, which all keep their tunnels open.
func meshOfMany(ctx context.Context, b *bench) {
	bed := b.network()
	hub := openMeshNode(bed, "hub", 1)
	defer hub.Close()
	one := addPeers(ctx, b, bed, hub)
	if meshProcess(hub.host) == 0 { // the kernel has WireGuard
		return
	}
	sleep(ctx, 10*time.Second)
	reportPeers(ctx, b, meshProcess(hub.host), meshProcess(one))
}

// addPeers makes the other nodes, waits until all are reached, and returns one of them.
func addPeers(ctx context.Context, b *bench, bed *testbed.Network, hub *meshNode) (one *testbed.Host) {
	search := os.Getenv("PATH")
	defer os.Setenv("PATH", search)
	_ = os.Setenv("PATH", filepath.Dir(b.warren)+":"+search)
	var peers []host.MeshPeer
	for i := range manyPeers {
		e := openMeshNode(bed, fmt.Sprintf("n%d", i), i+2)
		defer e.Close() // the tunnels stay, and only the hub is maintained
		check(e.connect(ctx, hub.host.Name, hub.peer()))
		one, peers = e.host, append(peers, e.peer())
	}
	// Memory shared with other processes of the same file would hardly count.
	own := filepath.Dir(hub.host.DataDir)
	check(artifacts.Copy(b.warren, filepath.Join(own, "warren")))
	_ = os.Setenv("PATH", own+":"+search)
	took := timed(func() {
		check(hub.connect(ctx, "", peers...))
		hub.awaitPeers(ctx)
	})
	b.report.add(row{Name: fmt.Sprintf("a node begins and all its %d peers have answered", len(peers)), Value: took.Seconds(), Unit: "s"})
	return one
}

// awaitPeers waits until all peers have answered.
func (e *meshNode) awaitPeers(ctx context.Context) {
	check(await(ctx, 50*time.Millisecond, func() error {
		live := 0
		for _, p := range e.Mesh.Mesh().Peers {
			if p.RTT > 0 && !p.Silent && !p.Relayed {
				live++
			}
		}
		if live < manyPeers {
			return fmt.Errorf("%d of %d peers answer", live, manyPeers)
		}
		return nil
	}))
}

func reportPeers(ctx context.Context, b *bench, pid, other int) {
	tunnels, watch := usageOf(pid), usageOf(os.Getpid())
	sleep(ctx, time.Duration(b.rounds(120, 20))*time.Second)
	check(ctx.Err())
	tunnels2, watch2 := usageOf(pid), usageOf(os.Getpid())
	m, single := memory(pid), memory(other)
	b.report.add(
		row{Name: fmt.Sprintf("memory of the mesh's process, %d live peers", manyPeers), Value: float64(m.Pss) / mib, Unit: "MiB PSS",
			Note: fmt.Sprintf("anonymous %.1f MiB; %.1f MiB with one peer", float64(m.Anonymous)/mib, float64(single.Anonymous)/mib)},
		row{Name: "its CPU, idle", Value: tunnels2.cpuSince(tunnels), Unit: "% of a core",
			Note: fmt.Sprintf("%.0f wake-ups a second; each peer keeps its tunnel open", float64(tunnels2.switches-tunnels.switches)/tunnels2.at.Sub(tunnels.at).Seconds())},
		row{Name: "warren's own, to look after them", Value: watch2.cpuSince(watch), Unit: "% of a core"})
}
