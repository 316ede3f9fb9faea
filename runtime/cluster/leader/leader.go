// Package leader runs what only one of the managers runs: the controllers of the cluster.
package leader

import (
	"cmp"
	"context"
	"errors"
	"sync"
	"sync/atomic"
	"time"

	"github.com/go-logr/logr"

	"warren.io/warren/apis/meta"
	v1 "warren.io/warren/apis/v1"
	"warren.io/warren/controllers/events"
	"warren.io/warren/controllers/nodes"
	"warren.io/warren/controllers/registry"
	"warren.io/warren/controllers/scheduler"
	"warren.io/warren/controllers/secrets"
	"warren.io/warren/controllers/vip"
	"warren.io/warren/runtime/cluster/membership"
	"warren.io/warren/runtime/control"
	"warren.io/warren/runtime/encryption"
	"warren.io/warren/runtime/internal/chans"
	"warren.io/warren/runtime/node/metrics"
	"warren.io/warren/runtime/pki"
	"warren.io/warren/runtime/store"
)

// batchInterval is short beside the 5 s for which an agent waits for the release of a task, which takes three runs.
const batchInterval = 250 * time.Millisecond

// Leader runs them whenever this manager is the leader.
type Leader struct {
	Membership *membership.Service
	Log        logr.Logger
	Metrics    *metrics.Metrics
	// FindImage returns nil if the registry has an image. login are the values of a Secret with credentials, or nil.
	FindImage func(ctx context.Context, image string, login v1.Values) error
	// Offline reports whether this machine has no network at all.
	Offline func() bool
	// LinkLost reports whether the link of this node's address has no carrier.
	LinkLost func() bool
	// WritersFrom is when the first task may become the only writer of a remote volume.
	WritersFrom time.Time
	// Booted is set before Run if this is the first start of warren since the machine has booted.
	Booted bool
	// Addons return more controllers for a term.
	Addons []func(Term) []control.Controller
	// Trace has the decisions of controllers and people.
	Trace control.Trace

	term     atomic.Pointer[context.Context]          // ends before the controllers do, which may wait for a disk
	balancer atomic.Pointer[scheduler.BalancerMemory] // of the current term

	mu         sync.Mutex
	heartbeats *nodes.Heartbeats
	applied    *vip.AppliedRevisions
}

// Term is what the controllers of add-ons work with while this manager leads.
type Term struct {
	// Store refuses commits once the term has ended.
	Store store.Store
	// FindImage returns nil if the registry of an image has it. credentials names a Secret, or is empty.
	FindImage func(ctx context.Context, image, credentials string) error
}

// IsLeader reports whether this manager leads.
func (l *Leader) IsLeader() bool {
	term := l.term.Load()
	return term != nil && (*term).Err() == nil
}

// HasQuorum reports whether the view of the controllers is current. A term ends only when another manager is elected,
// so without a majority they keep running on the last state.
func (l *Leader) HasQuorum() bool { return l.Membership.Etcd.Load().Leadership.LeaderlessFor() == 0 }

// Balancer returns the balancer with what it remembers in this term, for control.Explain.
func (l *Leader) Balancer() control.Controller {
	return scheduler.Balancer{Memory: cmp.Or(l.balancer.Load(), &scheduler.BalancerMemory{})}
}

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
		l.term.Store(&ctx)
		defer l.term.Store(nil)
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
	engine := &control.Engine{Name: "leader", Store: store.Encrypt(m.GuardRemovals(s), keyring), Kinds: v1.Kinds, Log: l.Log.WithName("leader"), Record: events.Record, Trace: &l.Trace,
		OnReconcile: l.Metrics.Reconciled, BatchInterval: batchInterval}
	node := func(name string) { engine.Enqueue("nodes", name) }
	heartbeats, applied := nodes.NewHeartbeats(time.Now(), node), vip.NewAppliedRevisions(func(service string) { engine.Enqueue("vip", service) })
	if l.Booted && !m.Etcd.Load().Leadership.HasFollowed() {
		heartbeats.ColdStart(m.Name)
	}
	l.Booted = false
	heartbeats.Self, heartbeats.Offline = m.Name, l.Offline
	heartbeats.LinkLost = l.LinkLost
	heartbeats.Machines = m.Conns.Tunnels.Machines
	m.Conns.Tunnels.OnChange(node)
	l.mu.Lock()
	l.heartbeats, l.applied = heartbeats, applied
	l.mu.Unlock()
	all := registry.Leader{Node: m.Name, Liveness: heartbeats, Applied: applied, Members: &membership.Remover{Member: m.Member, Context: ctx},
		DataKeys: &membership.DataKeys{Secrets: m.Secrets, Store: s, Kinds: v1.Kinds}, Keys: pki.Rotation{Ring: keyring},
		Secrets: secrets.Controller{Seal: encryption.SealForNode, Intact: encryption.Intact}, WritersFrom: l.WritersFrom,
		Balancer: &scheduler.BalancerMemory{}}
	l.balancer.Store(all.Balancer)
	defer l.balancer.Store(nil)
	all.FindImage = func(ctx context.Context, image, credentials string) error {
		return l.FindImage(ctx, image, loginIn(ctx, engine.Store, credentials))
	}
	engine.Controllers = all.Controllers()
	for _, controllers := range l.Addons {
		engine.Controllers = append(engine.Controllers, controllers(Term{Store: engine.Store, FindImage: all.FindImage})...)
	}
	defer l.Metrics.Engines.AddLeader(engine, l.HasQuorum)()

	ctx, stop := context.WithCancel(ctx)
	var work sync.WaitGroup
	defer work.Wait()
	defer stop()
	work.Go(func() {
		if chans.Wait(ctx, lockChange) {
			stop()
		}
	})
	return engine.Run(ctx)
}

// loginIn returns the values of a Secret, or nil if there is none to read. The node's own logins may do then.
func loginIn(ctx context.Context, s store.Store, secret string) v1.Values {
	o, err := s.Get(ctx, meta.Key{Kind: v1.SecretKind.Name, Name: secret})
	if err != nil {
		return nil
	}
	values, _ := v1.ValuesOf(o)
	return values
}
