package node

import (
	"context"
	"errors"
	"fmt"
	"net/netip"
	"path/filepath"
	"strings"
	"sync"
	"sync/atomic"
	"time"

	"github.com/go-logr/logr"

	"warren.io/warren/apis/meta"
	v1 "warren.io/warren/apis/v1"
	"warren.io/warren/runtime/host"
	"warren.io/warren/runtime/internal/delay"
	"warren.io/warren/runtime/internal/kinds"
	"warren.io/warren/runtime/membership"
	"warren.io/warren/runtime/node/diskspace"
	"warren.io/warren/runtime/server"
	"warren.io/warren/runtime/store"
	"warren.io/warren/runtime/store/cachestore"
	"warren.io/warren/runtime/uplink"
)

// worker is a worker's link to its managers, and what it knows from them.
type worker struct {
	log             logr.Logger
	dataDir, runDir string
	id              *membership.Self
	secrets         *membership.Secrets
	disk            *diskspace.Monitor
	health          *healthBoard
	meshPeers       func() []host.PeerState
	background      func(func())
	restart         func(cause error)

	uplink *uplink.Uplink
	cache  atomic.Pointer[cachestore.Store] // what this node knows of its cluster

	promoted, promoting atomic.Bool // the managers want it to be one of them, and it is becoming one
}

func (n *node) newWorker() *worker {
	return &worker{log: n.Log, dataDir: n.DataDir, runDir: n.RunDir, id: &n.id, secrets: n.secrets, disk: n.disk, health: &n.health,
		meshPeers: n.hosts.MeshPeers, background: n.Go, restart: func(cause error) { n.restart(cause) }} // n.restart is set when the node runs
}

// workerParts returns the parts of a worker: the agent, over the store of the managers.
func (n *node) workerParts() []part {
	w := n.worker
	for flag, dir := range map[string]string{"--manifests": n.ManifestsDir, "--bundles": n.BundlesDir} {
		if dir != "" {
			n.Log.Info(flag+" is for managers; this node is a worker and ignores it", "dir", dir)
		}
	}
	if n.ManifestsDir != "" {
		n.health.set("manifests", nil)
	}
	return append([]part{
		{name: "link", start: n.openWorkerStore, stop: func(context.Context) error {
			if w.uplink == nil {
				return nil
			}
			return w.uplink.Close()
		}},
		{name: "journal", run: loop(func(ctx context.Context) { w.cache.Load().Run(ctx) })},
		{name: "leases", start: loop(func(ctx context.Context) { n.keepLeases(ctx, w.uplink.Conn, w.uplink.ReportUseless) })},
		{name: "address", run: loop(n.followAddress)},
		{name: "heartbeat", run: loop(func(ctx context.Context) {
			w.uplink.SendHeartbeats(ctx, n.heartbeat.intervals, n.heartbeat.revisions, w.reportUplink())
		})},
		{name: "reverse connections", run: loop(func(ctx context.Context) { w.uplink.ServeTunnels(ctx, n.api.Serve) })},
		{name: "certificate", run: loop(func(ctx context.Context) { w.uplink.KeepCertificate(ctx) })},
	}, n.agentParts(nil)...)
}

// openWorkerStore makes the cache of a worker the store of this node.
func (n *node) openWorkerStore(context.Context) error {
	w := n.worker
	if err := w.openUplink(); err != nil {
		return err
	}
	cache := w.cache.Load()
	n.store = awaitedStore{cache}
	n.events.node, n.events.store = n.id.Name, n.store
	n.apiStore.Open(readOnlyStore{store.Redact(store.View(staleStore{cache, n.id.Name}, w.visible), v1.Kinds), w})
	n.health.set("store", errors.New("no manager has answered yet"))
	return nil
}

// openUplink opens the connection to the managers and the cache.
func (w *worker) openUplink() error {
	machine, err := membership.MachineID(w.runDir)
	if err != nil {
		return err
	}
	save := func(managers []string) error {
		return w.id.Update(func(id *membership.Identity) { id.Managers = managers })
	}
	if w.uplink, err = uplink.Open(w.id.Identity().Managers, w.id.KeysDir(), machine, save, w.log.WithName("link")); err != nil {
		return err
	}
	w.uplink.OnRenewed, w.secrets.Trust.Signer, w.secrets.Trust.Renew = w.secrets.Trust.Changed, w.uplink.Signer, w.uplink.RenewOutdated
	w.uplink.Sightings = w.sightings
	cache := cachestore.Open(cachestore.Config{
		Dir: w.cacheDir(), Node: w.id.Name, Cluster: w.id.Cluster, Kinds: v1.Kinds, Remote: w.uplink.Store(), ReleaseReserve: w.disk.MakeRoom,
		MemoryOnly:   kinds.Cached(kinds.InMemory),
		EraseDeleted: kinds.Cached(kinds.Erased),
		Log:          w.log.WithName("journal"), StartTimeout: cacheTimeout,
		Anchor: clusterKey, CheckAnchor: func(o meta.Object) error {
			if id := o.(*v1.Cluster).Spec.ID; id != w.id.Cluster {
				return fmt.Errorf("node %s belongs to %s, but the managers belong to %s", w.id.Name, w.id.Cluster, id)
			}
			return nil
		},
	})
	w.cache.Store(cache)
	return nil
}

// sightings returns the addresses from which the mesh hears managers. WireGuard follows a peer that gets another address.
func (w *worker) sightings(ctx context.Context) (all []netip.Addr) {
	for _, p := range w.meshPeers() { // there are none before the cache is open
		o, err := w.cache.Load().Get(ctx, meta.Key{Kind: v1.NodeKind.Name, Name: p.Name})
		if err == nil && o.(*v1.Node).Status.Role == v1.RoleManager && p.Endpoint.IsValid() && !p.Silent {
			all = append(all, p.Endpoint.Addr())
		}
	}
	return all
}

// cacheTimeout is how long a worker that starts waits for its managers before it uses its cache. After a power cut they start at the same time,
// and what they say counts more.
const cacheTimeout = 5 * time.Second

func (w *worker) cacheDir() string { return filepath.Join(w.dataDir, "journal") }

// cacheError returns the last error in writing the cache.
func (w *worker) cacheError() error {
	if c := w.cache.Load(); c != nil {
		return c.Health()
	}
	return nil
}

func (w *worker) checkCache(ctx context.Context) []server.Check {
	c := w.cache.Load()
	if c == nil {
		return nil
	}
	return append([]server.Check{check("journal", c.Health())}, w.checkDuplicate(ctx, c)...)
}

// checkDuplicate warns a worker that another machine says it is the same node.
func (w *worker) checkDuplicate(ctx context.Context, known store.Store) []server.Check {
	o, err := known.Get(ctx, meta.Key{Kind: v1.NodeKind.Name, Name: w.id.Name})
	if err != nil || v1.ActiveMachine(o.(*v1.Node)) == "" {
		return nil
	}
	return []server.Check{warned("copied", []string{o.(*v1.Node).Status.Conditions.Find(v1.ConditionDuplicated).Message})}
}

// reportUplink returns a function that reports in /readyz and, when it changes, in the log whether the managers hear this node.
func (w *worker) reportUplink() func(error) {
	var mu sync.Mutex
	up, logged := false, false
	return func(err error) {
		mu.Lock()
		defer mu.Unlock()
		w.health.set("store", err)
		switch {
		case err == nil && !up:
			w.log.Info("managers are receiving heartbeats from this node")
		case err != nil && (up || !logged):
			w.log.Error(err, "managers are not receiving heartbeats from this node; its tasks keep running")
		}
		up, logged = err == nil, true
	}
}

// promoteInterval is the wait between attempts to become a manager.
const promoteInterval = 5 * time.Second

// setRole is called with the role that the managers want this node to have. A worker that is to be a manager restarts as one. A manager that is to
// be a worker waits until the others have removed it.
func (w *worker) setRole(ctx context.Context, role v1.Role) {
	w.promoted.Store(w.id.IsWorker() && role == v1.RoleManager)
	if !w.promoted.Load() || w.promoting.Swap(true) {
		return
	}
	w.background(func() {
		defer w.promoting.Store(false)
		for w.promoted.Load() {
			if err := w.promote(ctx); err != nil && ctx.Err() == nil {
				w.log.Error(err, "cannot become a manager, trying again")
			}
			if !delay.Sleep(ctx, promoteInterval) {
				return
			}
		}
	})
}

func (w *worker) promote(ctx context.Context) error {
	if w.id.Advertise == "" {
		return membership.ErrNoAddress
	}
	r, err := w.uplink.Renew(ctx)
	if err != nil || r.Role != string(v1.RoleManager) {
		return err
	}
	w.log.Info("this node is becoming a manager", "address", w.id.Advertise)
	if err := w.id.Promote(r.Authority); err != nil {
		return err
	}
	w.restart(errRestart)
	return nil
}

// askManager is the error for people who ask a worker for what managers do.
func (w *worker) askManager() error {
	return fmt.Errorf("%w: node %s is a worker; only managers can do this\ntry: the same command with --server %s and --keys DIR, or on that machine",
		store.ErrForbidden, w.id.Name, strings.Join(w.id.Identity().Managers, " or "))
}

// visible reports whether a worker shows an object to people. Of services it knows only the images, of other nodes only how to reach them.
func (w *worker) visible(o meta.Object) bool {
	key := o.Key()
	if key.Kind == v1.BackupSeriesKind.Name { // it cannot be assessed without its target
		return false
	}
	return key.Kind != v1.ServiceKind.Name && (key.Kind != v1.NodeKind.Name || key.Name == w.id.Name)
}

// awaitedStore is the cache as the agent sees it, which waits until there is something in it.
type awaitedStore struct{ *cachestore.Store }

// List implements store.Store.
func (s awaitedStore) List(ctx context.Context) ([]meta.Object, store.Revision, error) {
	if err := s.Await(ctx); err != nil {
		return nil, 0, err
	}
	return s.Store.List(ctx)
}

// staleStore is the cache as people see it. It reports how old its answers are while no manager is connected.
type staleStore struct {
	*cachestore.Store
	node string
}

var errDisconnected = errors.New("no manager is reachable")

func (s staleStore) report(ctx context.Context) {
	if since := s.DisconnectedSince(); !since.IsZero() {
		store.ReportStale(ctx, store.Stale{Node: s.node, Age: max(time.Since(since), 0), Reason: errDisconnected})
	}
}

// Get implements store.Store.
func (s staleStore) Get(ctx context.Context, key meta.Key) (meta.Object, error) {
	s.report(ctx)
	return s.Store.Get(ctx, key)
}

// List implements store.Store.
func (s staleStore) List(ctx context.Context) ([]meta.Object, store.Revision, error) {
	s.report(ctx)
	return s.Store.List(ctx)
}

// readOnlyStore refuses changes, which managers take.
type readOnlyStore struct {
	store.Store
	worker *worker
}

// Get implements store.Store.
func (s readOnlyStore) Get(ctx context.Context, key meta.Key) (meta.Object, error) {
	if key.Kind == v1.ServiceKind.Name {
		return nil, s.worker.askManager()
	}
	return s.Store.Get(ctx, key)
}

// Commit implements store.Store.
func (s readOnlyStore) Commit(context.Context, ...store.Op) (store.Revision, error) {
	return 0, s.worker.askManager()
}
