package agent

import (
	"context"

	agentnetwork "warren.io/warren/controllers/agent/network"
	"warren.io/warren/runtime/host/containers"
	"warren.io/warren/runtime/host/machine/systemd"
	"warren.io/warren/runtime/host/network/floating"
	"warren.io/warren/runtime/node/metrics"
)

// openFloating continues with the floating addresses that this machine holds. It comes after containerd: a node that fails at each start
// must not renew them.
func (a *Agent) openFloating(ctx context.Context) *floating.Addresses {
	addresses := floating.Open(floating.Config{Instance: containers.InstanceOf(a.DataDir), Log: a.Log.WithName("floating"),
		OnChange: a.Waker(agentnetwork.FloatingName)})
	a.Metrics.Registry.MustRegister(metrics.Floating(addresses.Held))
	unit := systemd.TasksUnit(containers.InstanceOf(a.DataDir), a.Log.WithName("systemd"))
	a.work.Go(func() { addresses.SuperviseKeeper(ctx, a.RunDir, a.Version, unit.Adopt) })
	a.work.Go(func() {
		<-ctx.Done()
		addresses.Close()
	})
	return addresses
}
