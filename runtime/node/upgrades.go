package node

import (
	"context"
	"errors"
	"fmt"
	"sync/atomic"
	"time"

	"warren.io/warren/apis/meta"
	v1 "warren.io/warren/apis/v1"
	"warren.io/warren/runtime/internal/upgrade/guard"
	"warren.io/warren/runtime/internal/upgrade/release"
	"warren.io/warren/runtime/manifest"
	"warren.io/warren/runtime/node/agent"
	"warren.io/warren/runtime/pki"
)

// programChange is the cause of a restart with another program.
type programChange struct{}

func (programChange) Error() string { return "the node changes its program" }
func (programChange) Unwrap() error { return errRestart }

// orderTimeout is how long the managers have to confirm an order.
const orderTimeout = 10 * time.Second

// upgrades is the node's part in an Upgrade.
type upgrades struct {
	*guard.Upgrader
	agent atomic.Pointer[agent.Agent] // once it has started
}

// fallbackVersion returns the version to which this node can go back, or "".
func (n *node) fallbackVersion() string {
	if n.upgrades.Upgrader == nil {
		return ""
	}
	return n.upgrades.Fallback()
}

func (n *node) upgradePart(a *agent.Agent) part {
	return part{name: "upgrade", run: loop(func(ctx context.Context) {
		n.upgrades.agent.Store(a)
		n.upgrades.Run(ctx, guard.Node{
			CurrentOrder: n.currentOrder,
			Fetch:        n.fetchProgram,
			MakeRoom:     func() { n.disk.MakeRoom() },
			Restart:      func() { n.restart(programChange{}) },
			OnChange: func() {
				a.Enqueue()
				a.EnqueueUpgrade()
			},
		})
	})}
}

func (n *node) currentOrder(ctx context.Context) (v1.UpgradeOrder, error) {
	ctx, cancel := context.WithTimeout(ctx, orderTimeout)
	defer cancel()
	managers := n.store
	if n.id.IsWorker() {
		managers = n.worker.uplink.Conn
	}
	o, err := getCurrent(ctx, managers, meta.Key{Kind: v1.NodeKind.Name, Name: n.id.Name})
	if err != nil {
		return v1.UpgradeOrder{}, err
	}
	return o.(*v1.Node).Status.UpgradeOrder, nil
}

func (n *node) fetchProgram(ctx context.Context, f release.Fetcher, order v1.UpgradeOrder, dir string) (err error) {
	if f.Images, err = n.hosts.Local(); err != nil {
		return err
	}
	_, err = f.Fetch(ctx, order.Version, order.Image, dir)
	return err
}

func (n *node) vitals() guard.Vitals { return guard.Vitals{Probe: n.probe, Key: n.unlockKey} }

func (n *node) unlockKey() string { return pki.UnlockKeyInMemory(n.api.socket.keysDir) }

// probe returns why this node does not work.
func (n *node) probe(ctx context.Context) error {
	if a := n.upgrades.agent.Load(); a != nil {
		a.EnqueueUpgrade()
		if err := n.checkContact(ctx); err != nil { // first, since the API and the agent may be waiting for managers
			return fmt.Errorf("%w: %w", guard.ErrCutOff, err)
		}
	}
	if err := checkStarted(ctx, n.RunDir); err != nil {
		return fmt.Errorf("it was not ready: %w", err)
	}
	return nil
}

// checkContact costs a worker no traffic.
func (n *node) checkContact(ctx context.Context) error {
	cache := n.worker.cache.Load()
	if cache == nil {
		return n.checkManagerContact(ctx)
	}
	for _, c := range n.health.checks() {
		if c.Name == "store" && !c.OK { // the outcome of its last heartbeat
			return errors.New(c.Message)
		}
	}
	if !cache.DisconnectedSince().IsZero() {
		return errDisconnected
	}
	return nil
}

func (n *node) checkManagerContact(ctx context.Context) error {
	own, err := getCurrent(ctx, n.store, meta.Key{Kind: v1.NodeKind.Name, Name: n.id.Name})
	if err != nil || !v1.HasUpgradeTurn(own.(*v1.Node)) {
		return err
	}
	all, err := manifest.ListKinds(ctx, n.store, v1.NodeKind.Name, v1.UpgradeKind.Name)
	if err == nil && hasLostAllNodes(n.id.Name, all) {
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
