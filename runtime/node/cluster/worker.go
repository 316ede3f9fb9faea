package cluster

import (
	"context"
	"errors"
	"fmt"
	"net/netip"
	"path/filepath"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"warren.io/warren/apis/meta"
	v1 "warren.io/warren/apis/v1"
	"warren.io/warren/runtime/cluster/membership"
	"warren.io/warren/runtime/cluster/uplink"
	"warren.io/warren/runtime/host/machine/reserve"
	"warren.io/warren/runtime/internal/delay"
	"warren.io/warren/runtime/node/hosts"
	"warren.io/warren/runtime/node/part"
	"warren.io/warren/runtime/policy/kinds"
	"warren.io/warren/runtime/store"
	"warren.io/warren/runtime/store/cachestore"
)

// Worker connects a worker to its managers, and keeps what it knows from them.
type Worker struct {
	membership.Env
	RunDir    string
	Link      *Link
	Secrets   *membership.Secrets
	Heartbeat *Heartbeat
	Disk      *reserve.Monitor
	Hosts     *hosts.Hosts

	promoted, promoting atomic.Bool // the managers want it to be one of them, and it is becoming one
}

// Parts returns the parts that give the Link its Uplink, and a cache as its Store.
func (w *Worker) Parts() []part.Part {
	return []part.Part{
		{Name: "link", Start: w.open, Stop: func(context.Context) error {
			if w.Link.Uplink == nil {
				return nil
			}
			return w.Link.Uplink.Close()
		}},
		part.Loop("journal", func(ctx context.Context) { w.Link.cache.Load().Run(ctx) }),
		part.Loop("successor", func(ctx context.Context) { w.Link.Uplink.FollowSuccessors(ctx, w.Link.cache.Load().Seen) }),
	}
}

// SendHeartbeats sends heartbeats until ctx ends.
func (w *Worker) SendHeartbeats(ctx context.Context) {
	w.Link.Uplink.SendHeartbeats(ctx, w.Heartbeat.intervals, w.Heartbeat.revisions, w.reportUplink())
}

// open opens the connection to the managers and the cache.
func (w *Worker) open(context.Context) error {
	w.Link.Member.RecordRelease()
	machine, err := membership.MachineID(w.RunDir)
	if err != nil {
		return err
	}
	save := func(managers []string) error {
		return w.Update(func(id *membership.Identity) { id.Managers = managers })
	}
	up, err := uplink.Open(w.Identity().Managers, w.KeysDir(), machine, save, w.Log.WithName("link"))
	if err != nil {
		return err
	}
	up.OnRenewed, w.Secrets.Trust.Signer, w.Secrets.Trust.Renew = w.Secrets.Trust.Changed, up.Signer, up.RenewOutdated
	w.Link.Uplink, up.Sightings = up, w.sightings
	cache := cachestore.Open(cachestore.Config{
		Dir: w.CacheDir(), Node: w.Name, Cluster: w.Cluster, Kinds: v1.Kinds, Remote: up.Store(), ReleaseReserve: w.Disk.MakeRoom,
		MemoryOnly:   kinds.Cached(kinds.InMemory),
		EraseDeleted: kinds.Cached(kinds.Erased),
		Log:          w.Log.WithName("journal"), StartTimeout: cacheTimeout,
		Anchor: Key, CheckAnchor: func(o meta.Object) error {
			if id := o.(*v1.Cluster).Spec.ID; id != w.Cluster {
				return fmt.Errorf("node %s belongs to %s, but the managers belong to %s", w.Name, w.Cluster, id)
			}
			return nil
		},
	})
	up.Seen = cache.Seen
	w.Link.cache.Store(cache)
	w.Link.Store = awaitedStore{cache}
	w.API.Open(readOnlyStore{store.Redact(store.View(staleStore{cache, w.Name}, w.visible), v1.Kinds), w.Link})
	w.SetHealth("store", errors.New("no manager has answered yet"))
	return nil
}

// sightings returns the addresses from which the mesh hears managers. WireGuard follows a peer that gets another address.
func (w *Worker) sightings(ctx context.Context) (all []netip.Addr) {
	for _, p := range w.Hosts.MeshPeers() { // there are none before the cache is open
		o, err := w.Link.cache.Load().Get(ctx, meta.Key{Kind: v1.NodeKind.Name, Name: p.Name})
		if err == nil && o.(*v1.Node).Status.Role == v1.RoleManager && p.Endpoint.IsValid() && !p.Silent {
			all = append(all, p.Endpoint.Addr())
		}
	}
	return all
}

// cacheTimeout is how long a worker that starts waits for its managers before it uses its cache. After a power cut they start at the same time,
// and what they say counts more.
const cacheTimeout = 5 * time.Second

// CacheDir returns the directory of the cache.
func (w *Worker) CacheDir() string { return filepath.Join(w.DataDir, "journal") }

// reportUplink returns a function that reports in /readyz and, when it changes, in the log whether the managers hear this node.
func (w *Worker) reportUplink() func(error) {
	var mu sync.Mutex
	up, logged := false, false
	return func(err error) {
		mu.Lock()
		defer mu.Unlock()
		w.SetHealth("store", err)
		switch {
		case err == nil && !up:
			w.Log.Info("managers are receiving heartbeats from this node")
		case err != nil && (up || !logged):
			w.Log.Error(err, "managers are not receiving heartbeats from this node; its tasks keep running")
		}
		up, logged = err == nil, true
	}
}

// promoteInterval is the wait between attempts to become a manager.
const promoteInterval = 5 * time.Second

// SetRole is called with the role that the managers want this node to have. A worker that is to be a manager restarts as one. A manager that is to
// be a worker waits until the others have removed it.
func (w *Worker) SetRole(ctx context.Context, role v1.Role) {
	w.promoted.Store(w.IsWorker() && role == v1.RoleManager)
	if !w.promoted.Load() || w.promoting.Swap(true) {
		return
	}
	w.Go(func() {
		defer w.promoting.Store(false)
		for w.promoted.Load() {
			if err := w.promote(ctx); err != nil && ctx.Err() == nil {
				w.Log.Error(err, "cannot become a manager, trying again")
			}
			if !delay.Sleep(ctx, promoteInterval) {
				return
			}
		}
	})
}

func (w *Worker) promote(ctx context.Context) error {
	if w.Advertise == "" {
		return membership.ErrNoAddress
	}
	r, err := w.Link.Uplink.Renew(ctx)
	if err != nil || r.Role != string(v1.RoleManager) {
		return err
	}
	w.Log.Info("this node is becoming a manager", "address", w.Advertise)
	if err := w.Promote(r.Authority); err != nil {
		return err
	}
	w.Restart(membership.ErrRestart)
	return nil
}

// visible reports whether a worker shows an object to people. Of services it knows only the images, of other nodes only how to reach them.
func (w *Worker) visible(o meta.Object) bool {
	key := o.Key()
	if key.Kind == v1.BackupSeriesKind.Name { // it cannot be assessed without its target
		return false
	}
	return key.Kind != v1.ServiceKind.Name && (key.Kind != v1.NodeKind.Name || key.Name == w.Name)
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

// readOnlyStore refuses changes, which managers take, and the reads that lead to them: a worker knows only a part of
// the cluster, and that may be outdated.
type readOnlyStore struct {
	store.Store
	link *Link
}

// Get implements store.Store.
func (s readOnlyStore) Get(ctx context.Context, key meta.Key) (meta.Object, error) {
	if key.Kind == v1.ServiceKind.Name || store.NeedsMajority(ctx) {
		return nil, s.link.AskManager()
	}
	return s.Store.Get(ctx, key)
}

// List implements store.Store.
func (s readOnlyStore) List(ctx context.Context) ([]meta.Object, store.Revision, error) {
	if store.NeedsMajority(ctx) {
		return nil, 0, s.link.AskManager()
	}
	return s.Store.List(ctx)
}

// Commit implements store.Store.
func (s readOnlyStore) Commit(context.Context, ...store.Op) (store.Revision, error) {
	return 0, s.link.AskManager()
}

// AddManagers saves the managers of the command line, before those that this worker knew.
func (w *Worker) AddManagers(managers []string) error {
	return w.Update(func(id *membership.Identity) {
		all := slices.Clone(managers)
		for _, m := range id.Managers {
			if !slices.Contains(all, m) {
				all = append(all, m)
			}
		}
		id.Managers = all
	})
}
