package membership

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"sync"
	"time"

	"warren.io/warren/apis/meta"
	v1 "warren.io/warren/apis/v1"
	"warren.io/warren/runtime/client"
	"warren.io/warren/runtime/internal/delay"
	"warren.io/warren/runtime/pki"
	"warren.io/warren/runtime/policy"
	"warren.io/warren/runtime/store"
	"warren.io/warren/runtime/store/etcd"
	"warren.io/warren/runtime/store/migrations"
)

// askTimeout is how long a node may take to show its release.
const askTimeout = 2 * time.Second

// callInterval is the longest time between two calls of a node to a manager that does not serve it. Tests shorten it.
var callInterval = 5 * time.Second

// isFirstStart reports whether this release has yet to take part in the cluster here. A recovery has decided that
// already: whatever runs beside it is from before.
func (m *Member) isFirstStart(id Identity) bool { return !id.Hold && !migrations.IsStamped(m.DataDir) }

// AwaitOldManagers holds up the first start of this release while a manager runs one that is too old. It comes before
// anything changes the data directory, so that the old package can be installed again.
func (m *Member) AwaitOldManagers(ctx context.Context) error {
	id, err := ReadIdentity(m.DataDir)
	if err != nil || !m.isFirstStart(id) {
		return nil // the node is new, or reports the damage when it loads its identity
	}
	as, err := pki.OpenNode(m.KeysDir())
	if err != nil {
		return nil // it has no key to ask with, or to take part
	}
	managers := slices.Concat(m.MoreManagers, id.Managers, id.Standbys)
	return m.awaitNoRefusal(ctx, func() error { return findOldManager(ctx, managers, as) })
}

// findOldManager returns the refusal of a manager that answers, and is too old.
func findOldManager(ctx context.Context, addresses []string, as *pki.Node) error {
	ctx, cancel := context.WithTimeout(ctx, askTimeout)
	defer cancel()
	refusals := make([]error, len(addresses))
	var asking sync.WaitGroup
	for i, address := range addresses {
		asking.Go(func() {
			_, err := call(ctx, address, as, func(ctx context.Context, s *client.Store) (struct{}, error) {
				return struct{}{}, s.CheckRelease(ctx)
			})
			if errors.Is(err, policy.ErrTooOld) {
				refusals[i] = err
			}
		})
	}
	asking.Wait()
	return cmp.Or(refusals...)
}

// AwaitOldWorkers holds up the first start of this release on a manager while a node that is too old calls it. Workers
// have no address to ask at. It comes after the manager has begun to listen, and before it writes to the store.
func (s *Service) AwaitOldWorkers(ctx context.Context) error {
	if !s.isFirstStart(s.Identity()) || s.Listen == "" {
		return nil
	}
	m, began := s.Etcd.Load(), time.Now()
	return s.awaitNoRefusal(ctx, func() error {
		nodes, _, _ := store.ListOf[*v1.Node](ctx, m.Local(), v1.NodeKind.Name) // the next part reports a failure
		old := oldNodesBeside(s.Name, nodes)
		if len(old) == 0 {
			return nil
		}
		delay.Sleep(ctx, callInterval-time.Since(began))
		for _, n := range old {
			if time.Since(s.Conns.Nodes.LastUnnamedCall(n.Metadata.Name)) < callInterval {
				m.Leadership.Resign() // no controllers run here
				return policy.CheckRelease(n)
			}
		}
		return nil
	})
}

// oldNodesBeside returns the other nodes that were up and too old at their last report. It returns none once a manager
// has gone on with this release: then they are the ones to be refused.
func oldNodesBeside(self string, nodes []*v1.Node) (old []*v1.Node) {
	for _, n := range nodes {
		if n.Status.Role == v1.RoleManager && !meta.IsOlder(n.Status.Version, meta.Release) {
			return nil
		}
		if n.Metadata.Name != self && n.Status.State != v1.NodeDown && policy.CheckRelease(n) != nil {
			old = append(old, n)
		}
	}
	return old
}

// awaitNoRefusal shows what check returns until that is nil.
func (m *Member) awaitNoRefusal(ctx context.Context, check func() error) error {
	for told := ""; ; {
		refusal := check()
		if refusal == nil {
			return ctx.Err()
		}
		if refusal.Error() != told {
			told = refusal.Error()
			m.Log.Error(refusal, "this node waits: it starts and stops no task, and its old package can be installed again")
			m.SetHealth("store", refusal)
			m.API.SetReason(told)
		}
		if !delay.Sleep(ctx, retryInterval) {
			return ctx.Err()
		}
	}
}

// RecordRelease ends the first start of this release. From now on no old peer keeps this node from starting its tasks.
func (m *Member) RecordRelease() {
	if err := migrations.Stamp(m.DataDir); err != nil { // a full disk must not keep the node from starting
		m.Log.Error(err, "cannot record the release of this node; its next start looks for old nodes again")
	}
}

// askRelease implements access.Nodes.AskRelease.
func (c *Connections) askRelease(ctx context.Context, node string) error {
	api, err := c.DialNode(node)
	if err != nil {
		return err
	}
	ctx, cancel := context.WithTimeout(ctx, askTimeout)
	defer cancel()
	return api.CheckRelease(ctx)
}

// admitMember implements etcd.PeerConfig.Admit. It asks all members until the store has said which were too old.
func (c *Connections) admitMember(ctx context.Context, address string) error {
	isSuspect := func(x etcd.Member) bool { return addressOf(x) == address && c.modes.of(x.Name).isSuspect }
	if c.modes.listed.Err() != nil && !slices.ContainsFunc(c.KnownMembers(), isSuspect) {
		return nil
	}
	api, err := c.Dial(address)
	if err != nil {
		return fmt.Errorf("ask the manager at %s for its release: %w", address, err)
	}
	ctx, cancel := context.WithTimeout(ctx, askTimeout)
	defer cancel()
	return api.CheckRelease(ctx)
}
