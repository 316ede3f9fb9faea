package agent

import (
	"cmp"
	"context"
	"net/netip"
	"os"
	"time"

	agentnetwork "warren.io/warren/controllers/agent/network"
	agentnode "warren.io/warren/controllers/agent/node"
	"warren.io/warren/controllers/agent/tasks"
	"warren.io/warren/runtime/host"
	"warren.io/warren/runtime/host/containers"
	"warren.io/warren/runtime/host/machine/systemd"
	"warren.io/warren/runtime/host/network"
	"warren.io/warren/runtime/host/network/dns"
	"warren.io/warren/runtime/host/network/firewall"
	"warren.io/warren/runtime/host/network/isolation"
	"warren.io/warren/runtime/host/network/loadbalancer"
	"warren.io/warren/runtime/host/network/netif"
	"warren.io/warren/runtime/host/network/nftables"
	"warren.io/warren/runtime/internal/delay"
	"warren.io/warren/runtime/node/metrics"
)

// openNetwork opens the networks of tasks, and starts their DNS server.
func (a *Agent) openNetwork(ctx context.Context) (err error) {
	instance := containers.InstanceOf(a.DataDir)
	// This comes before anything is started that outlives this process.
	unit := systemd.TasksUnit(instance, a.Log.WithName("systemd"))
	self, err := os.Executable()
	if err == nil {
		err = unit.Start(ctx, cmp.Or(a.Installed, self), "stop", "--tasks", "--data-dir", a.DataDir, "--run-dir", a.RunDir)
	}
	if err != nil {
		a.Log.Error(err, "systemd has no unit for tasks; they run, but will not be stopped cleanly when this machine shuts down")
	}
	names := &dns.Supervisor{RunDir: a.RunDir, Version: a.Version, Log: a.Log.WithName("dns"), OnRunning: unit.Adopt, OnChange: func() {
		if err := a.network.UpdateResolvConf(); err != nil {
			a.Log.Error(err, "cannot update resolv.conf of tasks")
		}
	}}
	a.network, err = network.Open(network.Config{RunDir: a.RunDir, Instance: instance, Log: a.Log.WithName("network"), StartDNS: names.ServeAt,
		IPv6Outbound: a.currentOptions().IPv6Outbound,
		ReportIPv6:   func(err error) { a.fitness.setFailure("ipv6", "ipv6-outbound is not in force", err) },
		DirectAccess: a.DirectAccess,
		ConfineDNS:   func(task netip.Addr, internal bool) error { return dns.SetInternal(a.RunDir, task, internal) }})
	if err != nil {
		return err
	}
	a.Metrics.Registry.MustRegister(&metrics.DNS{Supervisor: names})
	a.work.Go(func() { names.Run(ctx) })
	a.openDaemons(ctx, unit.Adopt)
	a.work.Go(func() { a.network.WatchResolvConf(ctx) })
	return nil
}

// joinedMesh reports the address that this node has in the mesh, or why it has none.
type joinedMesh struct {
	tunnels
	onJoin  func(netip.Addr)
	fitness *fitness
}

type tunnels = host.Mesh // names the field, since Mesh is a method

// SetMesh implements host.Mesh.
func (m joinedMesh) SetMesh(ctx context.Context, want host.MeshConfig) error {
	err := m.tunnels.SetMesh(ctx, want)
	if err == nil && len(want.Peers) > 0 {
		m.onJoin(want.Address)
	}
	if ctx.Err() == nil {
		m.fitness.setFailure("mesh", "its tasks cannot reach other nodes", err)
	}
	return err
}

// openServices prepares what leads connections and names to tasks, and has it repaired when others change the rules of this machine.
func (a *Agent) openServices(ctx context.Context) {
	services := a.Waker(agentnetwork.ServiceProxyName)
	balancer := &loadbalancer.Balancer{Node: a.Controllers.Node.Node, Bridge: network.Bridge, Network: a.network.Current, Log: a.Log.WithName("services"),
		Resync: services, OnEvent: a.OnEvent, OnApply: a.Metrics.VIPsUpdated, OnHeldPorts: a.Waker(agentnetwork.BlockagesName)}
	balancer.DirectAccess, balancer.Bypass, balancer.HasFirewall = a.DirectAccess, a.BypassFirewall, firewall.Exists
	balancer.OnIPv6 = func(err error) { a.fitness.setFailure("ipv6 ports", "ipv6-publish is not in force", err) }
	a.balancer = balancer
	a.setIPv6Ports(ctx, a.currentOptions().IPv6Publish)
	balancer.RelayBroadcasts(ctx)
	guard := &isolation.Guard{
		Bridge: network.Bridge, Network: a.network.Current, Links: a.network.Links, SubnetOf: a.network.SubnetOf,
	}
	a.Controllers.Admission = &tasks.Admission{Isolation: guard, Wake: a.Waker(tasks.Name)}
	a.Controllers.Admission.Addresses = a.openAddresses(ctx)
	a.Controllers.Clients, a.Controllers.Listens = taskClients, taskListens
	a.Controllers.Neighbours = a.openNeighbours(ctx)
	a.Controllers.Fences = a.network
	names := &dns.ZoneFile{RunDir: a.RunDir, Networks: func() []netip.Prefix {
		c, _ := a.network.Current()
		return []netip.Prefix{c.Tasks, c.Services}
	}}
	a.Controllers.Services, a.Controllers.Connections = []host.Services{guard, balancer, a.network, names}, balancer // first who may connect, then where
	links := a.Waker(agentnode.Name, agentnetwork.MeshName)                                                          // with their routes and rules
	repair := func() {
		a.Metrics.VIPRepairs.Inc()
		if err := a.network.RepairFences(ctx); err != nil {
			a.Log.Error(err, "tasks may reach more than they should")
		}
		balancer.Invalidate()
		guard.Invalidate()
		links()
		services()
	}
	filters := firewall.NewMonitor(firewall.Node{Bridge: network.Bridge, Instance: containers.InstanceOf(a.DataDir), MeshPort: a.Mesh.Port, APIPort: a.APIPort},
		a.Log.WithName("firewall"), a.Waker(agentnetwork.BlockagesName))
	a.Controllers.Firewall, a.Controllers.Overlaps = filters, a.network.Overlaps
	a.Controllers.HeldPorts, filters.Bypassing, filters.CannotAsk = balancer.HeldPorts, a.BypassFirewall, balancer.CannotAsk
	a.watchNames(ctx, names)
	rulesChanged := func() { balancer.RecheckFirewall(); filters.Changed(); a.network.RecheckDNS() }
	a.work.Go(func() { filters.Run(ctx) })
	a.work.Go(func() { a.checkKernel(ctx) })
	for what, watch := range map[string]func() error{
		"packet rules": func() error { return nftables.Watch(ctx, repair, links, rulesChanged) },
		"iptables rules": func() error {
			return nftables.WatchLegacy(ctx, func() { links(); balancer.RecheckFirewall(); filters.Changed() })
		},
		"addresses":     func() error { return netif.WatchAddresses(ctx, false, filters.Changed) },
		"routes":        func() error { return a.network.WatchMachine(ctx, a.Waker(agentnetwork.BlockagesName)) },
		"IPv6 settings": func() error { return a.network.WatchIPv6(ctx) },
		"links":         func() error { return netif.WatchRemovals(ctx, links) },
	} {
		a.work.Go(func() {
			if err := watch(); err != nil && ctx.Err() == nil {
				a.Log.Error(err, "cannot see when others change the "+what+" of this machine; restart warren after such a change")
			}
		})
	}
}

// setIPv6Ports has ports published on IPv6, or closes them, also those of an earlier start.
func (a *Agent) setIPv6Ports(ctx context.Context, publish bool) {
	unit := systemd.TasksUnit(containers.InstanceOf(a.DataDir), a.Log.WithName("systemd"))
	proxy := loadbalancer.IPv6Process{RunDir: a.RunDir, Version: a.Version, OnRunning: unit.Adopt}
	if publish {
		a.balancer.PublishOnIPv6(ctx, proxy)
	} else if err := a.balancer.CloseIPv6(ctx, proxy); err != nil {
		a.Log.Error(err, "cannot close the published IPv6 ports")
	}
}

// kernelInterval is the time between two looks whether somebody has loaded the missing modules.
const kernelInterval = time.Minute

// checkKernel reports what the kernel lacks for services until it has that.
func (a *Agent) checkKernel(ctx context.Context) {
	err := loadbalancer.CheckKernel()
	if err == nil {
		return
	}
	const unreachable = "services are unreachable from this node"
	a.Log.Error(err, "services are unreachable from this machine")
	a.OnEvent(host.Event{Warning: true, Reason: loadbalancer.ReasonKernelLacks, Message: unreachable + ": " + err.Error()})
	for err != nil {
		a.SetHealth("services", err)
		a.fitness.setFailure("services", unreachable, err)
		if !delay.Sleep(ctx, kernelInterval) {
			return
		}
		err = loadbalancer.CheckKernel()
	}
	a.SetHealth("services", nil)
	a.fitness.setFailure("services", unreachable, nil)
}
