package agent

import (
	"context"
	"errors"
	"fmt"
	"time"

	agentnetwork "warren.io/warren/controllers/agent/network"
	agentnode "warren.io/warren/controllers/agent/node"
	"warren.io/warren/runtime/host"
	"warren.io/warren/runtime/host/network"
)

const (
	// leavePoll is the time between two looks whether the tasks have stopped.
	leavePoll = 200 * time.Millisecond
	// leaveTimeout is how long a task that is slow to stop keeps all others waiting. It has the rest of its grace period
	// without a network.
	leaveTimeout = 2 * time.Minute
)

// renumberingNetwork is a network that stops the tasks of the node before it changes their addresses.
type renumberingNetwork struct {
	*network.Network
	agent *Agent
	since time.Time // when the tasks were asked to stop
}

// Configure implements host.Network. It does not wait for tasks, but has the controller call it again.
func (n *renumberingNetwork) Configure(ctx context.Context, c host.NetworkConfig) error {
	a := n.agent
	renumbers, err := n.Renumbers(c)
	if err != nil {
		defer n.rejoin()
		err = fmt.Errorf("move to subnet %s: %w", c.Subnet, err)
		return errors.Join(err, n.Stay(c.MTU, err))
	}
	if renumbers {
		if !c.Tasks.Contains(c.Subnet.Addr()) {
			return n.Stay(c.MTU, host.ErrNotReady) // the leader is about to assign another subnet
		}
		if n.since.IsZero() {
			n.since = time.Now()
			a.Log.Info("the networks have changed; restarting all tasks", "subnet", c.Subnet, "services", c.Services)
		}
		if !a.host.LeaveNetwork(time.Since(n.since) > leaveTimeout) {
			time.AfterFunc(leavePoll, a.Waker(agentnode.Name))
			return nil
		}
		if err := n.Unplug(ctx); err != nil {
			return err
		}
	}
	defer n.rejoin()
	return n.Network.Configure(ctx, c)
}

// rejoin ends a change, if there is one.
func (n *renumberingNetwork) rejoin() {
	if !n.since.IsZero() {
		n.since = time.Time{}
		n.agent.Waker(agentnetwork.ServiceProxyName)()
		n.agent.host.RejoinNetwork()
	}
}
