package agent

import (
	"context"
	"net/netip"
	"sync/atomic"
	"time"

	v1 "warren.io/warren/apis/v1"
	"warren.io/warren/runtime/host"
	"warren.io/warren/runtime/host/machine/shortage"
	"warren.io/warren/runtime/host/network"
	"warren.io/warren/runtime/internal/idle"
)

// connectionSample is how many connections are read to find out who fills the table.
const connectionSample = 1000

// watchConnections has the node report a full connection table, of which the kernel gives no sign but in its log.
func (a *Agent) watchConnections(ctx context.Context) {
	table := shortage.Connections{
		Sample: func() []netip.Addr {
			clients, err := network.SampleConnections(connectionSample)
			if err != nil {
				a.Log.Error(err, "cannot find out who fills the connection table")
			}
			return clients
		},
		TaskAt: func(address netip.Addr) shortage.Task { return a.taskAt(ctx, address) },
	}
	var report atomic.Pointer[v1.Shortage]
	report.Store(&v1.Shortage{})
	a.Controllers.Node.Connections = func() v1.Shortage { return *report.Load() }
	a.work.Go(func() {
		for idle.Wait(ctx, shortage.Interval) {
			used, size := network.ConnectionTable()
			if s := table.Observe(time.Now(), used, size); report.Swap(&s).Message != s.Message {
				a.Enqueue()
			}
		}
	})
}

// taskAt returns the task that has an address to itself, or the zero value.
func (a *Agent) taskAt(ctx context.Context, address netip.Addr) shortage.Task {
	states, _ := a.host.Observe(ctx) // without them the address is reported
	var names []string
	for _, s := range states {
		if s.Address == address && s.Within == "" && s.Phase == host.Running {
			names = append(names, s.Name)
		}
	}
	service := host.ReadDNSClient(a.RunDir, address).Service // none in the host's network
	if len(names) != 1 || service == "" {
		return shortage.Task{}
	}
	return shortage.Task{Name: names[0], Service: service}
}
