// Package upgrades is a node's part in an Upgrade: it passes orders to the guard, and tells it whether the node works.
// guard/process.go executes the new program.
package upgrades

import (
	"context"
	"errors"
	"fmt"
	"sync/atomic"
	"time"

	"warren.io/warren/apis/meta"
	v1 "warren.io/warren/apis/v1"
	"warren.io/warren/runtime/addons/upgrades/guard"
	"warren.io/warren/runtime/bundle/release"
	"warren.io/warren/runtime/cluster/membership"
	"warren.io/warren/runtime/manifest"
	"warren.io/warren/runtime/node"
	"warren.io/warren/runtime/node/api"
	"warren.io/warren/runtime/node/cluster"
)

// programChange is the cause of a restart with another program.
type programChange struct{}

func (programChange) Error() string { return "the node changes its program" }
func (programChange) Unwrap() error { return membership.ErrRestart }

// orderTimeout is how long the managers have to confirm an order.
const orderTimeout = 10 * time.Second

// Runner carries out the orders that an Upgrade gives this node.
type Runner struct {
	Node     *node.Node
	Upgrader *guard.Upgrader // set by Launch
	// Report has the answer to the order written again.
	Report func()

	isRunning atomic.Bool // the agent has started
}

// Run comes after the start of the agent.
func (r *Runner) Run(ctx context.Context) {
	r.isRunning.Store(true)
	r.Upgrader.Run(ctx, guard.Node{
		CurrentOrder: r.currentOrder,
		Fetch:        r.fetchProgram,
		MakeRoom:     func() { r.Node.Disk.MakeRoom() },
		Restart:      func() { r.Node.Restart(programChange{}) },
		OnChange: func() {
			r.Node.Agent.Enqueue()
			r.Report()
		},
	})
}

func (r *Runner) currentOrder(ctx context.Context) (v1.UpgradeOrder, error) {
	ctx, cancel := context.WithTimeout(ctx, orderTimeout)
	defer cancel()
	o, err := cluster.GetCurrent(ctx, r.Node.Link.Managers(), r.Node.Link.NodeKey())
	if err != nil {
		return v1.UpgradeOrder{}, err
	}
	return o.(*v1.Node).Status.UpgradeOrder, nil
}

func (r *Runner) fetchProgram(ctx context.Context, f release.Fetcher, order v1.UpgradeOrder, dir string) (err error) {
	if f.Images, err = r.Node.Hosts.Local(); err != nil {
		return err
	}
	_, err = f.Fetch(ctx, order.Version, order.Image, dir)
	return err
}

// probe returns why this node does not work.
func (r *Runner) probe(ctx context.Context) error {
	if r.isRunning.Load() {
		r.Report()
		if err := r.checkContact(ctx); err != nil { // first, since the API and the agent may be waiting for managers
			return fmt.Errorf("%w: %w", guard.ErrCutOff, err)
		}
	}
	if err := api.CheckStarted(ctx, r.Node.RunDir); err != nil {
		return fmt.Errorf("it was not ready: %w", err)
	}
	return nil
}

// checkContact costs a worker no traffic.
func (r *Runner) checkContact(ctx context.Context) error {
	if !r.Node.Link.IsWorker() {
		return r.checkManagerContact(ctx)
	}
	for _, c := range r.Node.Parts.Health.Checks() {
		if c.Name == "store" && !c.OK { // the outcome of its last heartbeat
			return errors.New(c.Message)
		}
	}
	return r.Node.Link.CheckCache()
}

func (r *Runner) checkManagerContact(ctx context.Context) error {
	own, err := cluster.GetCurrent(ctx, r.Node.Link.Store, r.Node.Link.NodeKey())
	if err != nil || !v1.HasUpgradeTurn(own.(*v1.Node)) {
		return err
	}
	all, err := manifest.ListKinds(ctx, r.Node.Link.Store, v1.NodeKind.Name, v1.UpgradeKind.Name)
	if err == nil && hasLostAllNodes(r.Node.Link.Name, all) {
		return errors.New("no other node answers")
	}
	return err
}

// hasLostAllNodes is for a single manager, which is its own majority. It upgrades last, and only if the nodes that have
// upgraded before it are up, so their silence is new.
func hasLostAllNodes(self string, all []meta.Object) (lost bool) {
	for _, o := range all {
		if u, ok := o.(*v1.Upgrade); ok && (u.Spec.IgnoreHealth || u.Status.Phase == v1.UpgradeConfirmed) {
			return false
		}
		if n, ok := o.(*v1.Node); ok && n.Metadata.Name != self {
			if n.Status.State == v1.NodeReady {
				return false
			}
			lost = lost || n.Status.FallbackVersion != ""
		}
	}
	return lost
}
