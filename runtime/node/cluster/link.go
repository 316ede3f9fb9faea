// Package cluster is a node's part in its cluster: how it reaches the managers, and what it tells them.
package cluster

import (
	"context"
	"fmt"
	"strings"
	"sync/atomic"
	"time"

	"warren.io/warren/apis/meta"
	"warren.io/warren/apis/rpc"
	v1 "warren.io/warren/apis/v1"
	"warren.io/warren/runtime/cluster/membership"
	"warren.io/warren/runtime/cluster/uplink"
	"warren.io/warren/runtime/node/machine/settings"
	"warren.io/warren/runtime/node/part"
	"warren.io/warren/runtime/store"
	"warren.io/warren/runtime/store/cachestore"
)

// Key is the key of the Cluster.
var Key = meta.Key{Kind: v1.ClusterKind.Name, Name: v1.ClusterName}

// Link is how a node reaches its cluster. It spares the other parts the difference between the roles.
type Link struct {
	*membership.Self
	Member *membership.Member
	Conns  *membership.Connections // of a manager

	// Upstreams return the servers that a manager has to reach through a new proxy.
	Upstreams []func(context.Context, store.Store) ([]settings.Upstream, error)

	// Store is the cluster as this node may read and write it, and Uplink a worker's connection to its managers.
	// They are set while the node starts, before the agent.
	Store  store.Store
	Uplink *uplink.Uplink

	cache atomic.Pointer[cachestore.Store] // what a worker knows of its cluster
}

// Managers returns the store of the managers, for reads that a worker's cache must not answer.
func (l *Link) Managers() store.Store {
	if l.IsWorker() {
		return l.Uplink.Conn
	}
	return l.Store
}

// CacheOr returns the cache of a worker, which has the other nodes that its API hides, and otherwise s.
func (l *Link) CacheOr(s store.Store) store.Store {
	if c := l.cache.Load(); c != nil {
		return c
	}
	return s
}

// uncached returns a store for commits that must not wait in a worker's cache.
func (l *Link) uncached() store.Store {
	if l.IsWorker() {
		return l.Uplink.Store()
	}
	return l.Store
}

// NodeKey returns the key of this node's Node.
func (l *Link) NodeKey() meta.Key { return meta.Key{Kind: v1.NodeKind.Name, Name: l.Name} }

// GetCurrent returns an object as a majority of managers has it now.
func GetCurrent(ctx context.Context, s store.Store, key meta.Key) (meta.Object, error) {
	var old *store.Stale
	o, err := s.Get(store.WithStaleHandler(ctx, func(is store.Stale) { old = &is }), key)
	if err == nil && old != nil {
		return nil, fmt.Errorf("%w: %s", store.ErrUnavailable, old.Reason)
	}
	return o, err
}

// disconnectedAfter is how long a node hears no manager, or a manager no leader, before it acts by itself. An election takes less.
const disconnectedAfter = 5 * time.Second

// Disconnected reports whether nobody can tell this node what the cluster wants.
func (l *Link) Disconnected() bool {
	if c := l.cache.Load(); c != nil {
		since := c.DisconnectedSince()
		return !since.IsZero() && time.Since(since).Abs() > disconnectedAfter
	}
	s := l.Member.Etcd.Load()
	return s != nil && s.Leadership.LeaderlessFor() > disconnectedAfter
}

// CheckManager returns an error at a worker.
func (l *Link) CheckManager() error {
	if l.IsWorker() {
		return l.AskManager()
	}
	return nil
}

// AskManager is the error for people who ask a worker for what managers do.
func (l *Link) AskManager() error {
	return fmt.Errorf("%w: node %s is a worker; only managers can do this\ntry: the same command with --server %s and --keys DIR, or on that machine",
		store.ErrForbidden, l.Name, strings.Join(l.Identity().Managers, " or "))
}

// Refuse reports why this node cannot take part, and returns when it ends.
func (l *Link) Refuse(ctx context.Context, reason error) error {
	l.Member.Log.Error(reason, "node is not admitted to the cluster; tasks keep running")
	l.Member.SetHealth("store", reason)
	l.Member.API.SetReason(reason.Error())
	return l.Wait(ctx, nil)
}

// Wait returns nil when done is closed, and an error if the node or its store ends first.
func (l *Link) Wait(ctx context.Context, done <-chan struct{}) error {
	var ended <-chan struct{}
	s := l.Member.Etcd.Load()
	if s != nil { // else it could not start
		ended = s.Done()
	}
	select {
	case <-done:
		return nil
	case <-ended:
		return l.Member.Ended(ctx, s.Err())
	case <-ctx.Done():
		return ctx.Err()
	}
}

// CacheError returns the last error in writing the cache.
func (l *Link) CacheError() error {
	if c := l.cache.Load(); c != nil {
		return c.Health()
	}
	return nil
}

// CheckCache returns an error unless a worker's cache follows the managers.
func (l *Link) CheckCache() error {
	if !l.cache.Load().DisconnectedSince().IsZero() {
		return errDisconnected
	}
	return nil
}

// CheckStore says how the store is. The supervisor knows about one that has not started.
func (l *Link) CheckStore(ctx context.Context) []rpc.Check {
	if l.IsWorker() {
		return l.checkJournal(ctx)
	}
	if _, err := l.Member.API.Get(ctx, Key); err != nil {
		return nil
	}
	h := l.Member.Etcd.Load().Health()
	if h.Err != nil {
		return []rpc.Check{part.Check("store", h.Err)}
	}
	return []rpc.Check{part.Warned("store", h.Warnings)}
}

// checkJournal also warns a worker if another machine says it is the same node.
func (l *Link) checkJournal(ctx context.Context) []rpc.Check {
	c := l.cache.Load()
	if c == nil {
		return nil
	}
	checks := []rpc.Check{part.Check("journal", c.Health())}
	o, err := c.Get(ctx, l.NodeKey())
	if err != nil || v1.ActiveMachine(o.(*v1.Node)) == "" {
		return checks
	}
	return append(checks, part.Warned("copied", []string{o.(*v1.Node).Status.Conditions.Find(v1.ConditionDuplicated).Message}))
}

// DialBackupObjects reaches the node that stores backups. A worker knows only managers, which pass its calls on.
func (l *Link) DialBackupObjects(node string) (rpc.BackupObjectsClient, error) {
	if l.IsWorker() {
		return l.Uplink.Conn.Host.BackupObjects(), nil
	}
	other, err := l.Conns.DialNode(node)
	if err != nil {
		return nil, err
	}
	return other.Host.BackupObjects(), nil
}
