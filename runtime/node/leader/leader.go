// Package leader runs what only one of the managers runs: the controllers of the cluster, git repositories and trials.
package leader

import (
	"context"
	"errors"
	"fmt"
	"strings"
	"sync"
	"sync/atomic"
	"time"

	"github.com/go-logr/logr"

	v1 "warren.io/warren/apis/v1"
	"warren.io/warren/controllers/events"
	"warren.io/warren/controllers/nodes"
	"warren.io/warren/controllers/registry"
	"warren.io/warren/controllers/secrets"
	"warren.io/warren/controllers/vip"
	"warren.io/warren/runtime/control"
	"warren.io/warren/runtime/encryption"
	"warren.io/warren/runtime/gitops"
	"warren.io/warren/runtime/membership"
	"warren.io/warren/runtime/node/metrics"
	"warren.io/warren/runtime/pki"
	"warren.io/warren/runtime/store"
	"warren.io/warren/runtime/trial"
)

// Leader runs them whenever this manager is the leader.
type Leader struct {
	Membership *membership.Service
	Log        logr.Logger
	Metrics    *metrics.Metrics
	GitDir     string   // for clones of git repositories
	HostPaths  []string // where git repositories on this machine may lie
	// Admit returns a store that checks what people write before it reaches the inner one.
	Admit func(store.Store) store.Store
	// Record returns a function that records events of a source.
	Record func(source string) func(context.Context, control.Event)
	// WritersFrom is when the first task may become the only writer of a remote volume.
	WritersFrom time.Time
	// Trace has the decisions of controllers and people.
	Trace control.Trace

	leading atomic.Bool

	mu         sync.Mutex
	heartbeats *nodes.Heartbeats
	applied    *vip.AppliedRevisions
}

// IsLeader reports whether this manager leads.
func (l *Leader) IsLeader() bool { return l.leading.Load() }

// RecordHeartbeat takes the heartbeat of a node, with the VIP revision that it has applied.
func (l *Leader) RecordHeartbeat(node string, applied int64) {
	l.mu.Lock()
	heartbeats, revisions := l.heartbeats, l.applied
	l.mu.Unlock()
	if heartbeats != nil {
		heartbeats.Beat(node, time.Now())
		revisions.Heard(node, applied)
	}
}

// Run takes part in elections until ctx ends, and runs a term whenever this manager wins.
func (l *Leader) Run(ctx context.Context) error {
	etcd := l.Membership.Etcd.Load()
	err := etcd.Leadership.Lead(ctx, func(ctx context.Context, s store.Store) error {
		l.Membership.Secrets.AwaitReadable(ctx, s)
		l.leading.Store(true)
		defer l.leading.Store(false)
		for { // again when secrets that were locked can be read, or the other way round
			err := l.control(ctx, s, l.Membership.Secrets.LockChange())
			switch {
			case ctx.Err() == nil && errors.Is(err, context.Canceled):
			case errors.Is(err, store.ErrFenced):
				return nil
			default:
				return err
			}
		}
	})
	if etcd.Err() != nil {
		return nil // the node ends with its store, and says why
	}
	return err
}

// control runs the controllers until ctx ends, this manager loses the lead, or the lock of its secrets changes.
func (l *Leader) control(ctx context.Context, s store.Store, lockChange <-chan struct{}) error {
	m, keyring := l.Membership, &l.Membership.Secrets.Keyring
	engine := &control.Engine{Name: "leader", Store: store.Encrypt(s, keyring), Kinds: v1.Kinds, Log: l.Log.WithName("leader"), Record: events.Record, Trace: &l.Trace,
		OnReconcile: l.Metrics.Reconciled}
	node := func(name string) { engine.Enqueue("nodes", name) }
	heartbeats, applied := nodes.NewHeartbeats(time.Now(), node), vip.NewAppliedRevisions(func(service string) { engine.Enqueue("vip", service) })
	heartbeats.Machines = m.Conns.Tunnels.Machines
	m.Conns.Tunnels.OnChange(node)
	l.mu.Lock()
	l.heartbeats, l.applied = heartbeats, applied
	l.mu.Unlock()
	engine.Controllers = registry.Leader{Node: m.Name, Liveness: heartbeats, Applied: applied, Members: &membership.Remover{Member: m.Member, Context: ctx},
		DataKeys: &membership.DataKeys{Secrets: m.Secrets, Store: s, Kinds: v1.Kinds},
		Keys:     pki.Rotation{Ring: keyring}, Secrets: secrets.Controller{Seal: encryption.SealForNode, Intact: encryption.Intact}, WritersFrom: l.WritersFrom}.Controllers()
	defer l.Metrics.Engines.Add(engine)()

	ctx, stop := context.WithCancel(ctx)
	var work sync.WaitGroup
	defer work.Wait()
	defer stop()
	work.Go(func() { l.followRepositories(ctx, engine.Store) })
	work.Go(func() {
		t := trial.Supervisor{Store: engine.Store, UserStore: l.Admit(engine.Store), Log: l.Log.WithName("trial"), Now: time.Now, Record: l.Record("trial")}
		t.Run(ctx)
	})
	work.Go(func() {
		select {
		case <-lockChange:
			stop()
		case <-ctx.Done():
		}
	})
	return engine.Run(ctx)
}

// followRepositories keeps the cluster at what its GitSources say.
func (l *Leader) followRepositories(ctx context.Context, s store.Store) {
	f := gitops.Follower{
		Dir: l.GitDir, Store: s, UserStore: l.Admit(s), Log: l.Log.WithName("gitops"), Allowed: l.mayRead, StableTime: v1.DefaultHealthyTime, Record: l.Record("git"),
		OnSync: func(result string) { l.Metrics.GitSyncs.WithLabelValues(result).Inc() },
	}
	f.Run(ctx)
}

// mayRead allows repositories on this machine where tasks may mount files, too.
func (l *Leader) mayRead(dir string) error {
	for _, allowed := range l.HostPaths {
		if strings.HasPrefix(dir+"/", strings.TrimSuffix(allowed, "/")+"/") {
			return nil
		}
	}
	return fmt.Errorf("manager %s does not allow %s to be read; it would if warren run had --allow-host-path %s there, and on the other managers", l.Membership.Name, dir, dir)
}
