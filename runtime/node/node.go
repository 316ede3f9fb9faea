// Package node runs a machine as a node of a cluster: which parts it has, in which order they start and stop, and what becomes of the
// process when the node gets another role or address.
package node

import (
	"context"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"runtime"
	"runtime/debug"
	"time"

	"warren.io/warren/apis/meta"
	v1 "warren.io/warren/apis/v1"
	"warren.io/warren/controllers/registry"
	"warren.io/warren/runtime/control"
	"warren.io/warren/runtime/etcd"
	"warren.io/warren/runtime/host"
	"warren.io/warren/runtime/host/netif"
	"warren.io/warren/runtime/internal/backup/sitebackups"
	"warren.io/warren/runtime/internal/delay"
	"warren.io/warren/runtime/internal/machine/idle"
	"warren.io/warren/runtime/membership"
	"warren.io/warren/runtime/node/diskspace"
	"warren.io/warren/runtime/node/hosts"
	"warren.io/warren/runtime/node/imagedir"
	"warren.io/warren/runtime/node/leader"
	"warren.io/warren/runtime/node/metrics"
	"warren.io/warren/runtime/server"
	"warren.io/warren/runtime/store"
)

// node puts the parts of this process together, and hands each what it needs.
type node struct {
	Config
	supervisor
	id      membership.Self
	member  *membership.Member
	secrets *membership.Secrets
	service *membership.Service // for other nodes

	api      *api
	apiStore *store.Deferred // the cluster as people see it
	store    store.Store     // the cluster as this node may read and write it

	hosts     hosts.Hosts
	disk      *diskspace.Monitor
	pool      poolState
	upgrades  upgrades
	imageDir  *imagedir.Importer
	metrics   *metrics.Metrics
	events    eventRecorder
	heartbeat *heartbeat
	carrier   *netif.Carrier

	controlPlane *controlPlane
	leader       *leader.Leader
	worker       *worker
	siteBackups  *sitebackups.Node

	ctx     context.Context
	restart context.CancelCauseFunc // ends ctx, and has another process take the place of this one
}

// Run runs this machine as a node until ctx ends or somebody stops it.
func Run(ctx context.Context, cfg Config) (err error) {
	if os.Geteuid() != 0 {
		return fmt.Errorf("run: must be root to run containers; try: sudo warren run")
	}
	if os.Getenv("GOGC") == "" {
		debug.SetGCPercent(50) // small machines: memory is scarcer than time
	}
	if !cfg.Pprof {
		runtime.MemProfileRate = 0 // nobody could read the samples, and they are never freed
	}
	upgrader, err := launch(ctx, cfg)
	if upgrader == nil {
		return err
	}
	if err := control.CheckContracts(v1.Kinds, registry.Contracts()); err != nil {
		return err
	}
	n := newNode(cfg)
	n.upgrades.Upgrader = upgrader
	stopped, shutdown := context.WithCancel(ctx) // for good: no other process takes the place of this one
	defer shutdown()
	ctx, restart := context.WithCancelCause(stopped)
	defer restart(nil)
	n.ctx, n.restart, n.api.shutdown = ctx, restart, shutdown
	n.secrets.Start(ctx)
	if err := n.takeUnlockKey(); err != nil {
		return err
	}
	lock, err := membership.LockDir(cfg.RunDir, 0o755)
	if err != nil {
		return fmt.Errorf("run: %w", err)
	}
	defer lock.Close() // last of all: warren stop waits for it
	tellGuard := upgrader.Watch(stopped, n.vitals())
	defer func() { tellGuard(err) }()
	n.api.Server = n.newServer()
	defer func() { n.keepExitError(err) }()
	if err := n.startParts(ctx, n.api.part()); err != nil {
		return err
	}
	return n.superviseDisk(stopped, func() error { return n.runToEnd(ctx, stopped) })
}

// runToEnd runs the parts until ctx ends, and stops them. Unless stopped has ended, another process may take over.
func (n *node) runToEnd(ctx, stopped context.Context) error {
	err := n.runParts(ctx)
	n.Log.Info("stopping; tasks keep running")
	timeout := 10 * time.Second
	if errors.Is(context.Cause(ctx), errRestart) {
		err = context.Cause(ctx) // other errors only say what it has cut short
		timeout = time.Second    // clients with open calls find another manager
	}
	again := errors.Is(err, etcd.ErrBroken) || errors.Is(err, errRestart)
	if again {
		n.api.socket.keepSocket()
	}
	within, done := context.WithTimeout(context.Background(), timeout)
	defer done()
	n.stopParts(within, func() { n.restart(nil) })
	switch {
	case again && stopped.Err() != nil:
		return os.Remove(filepath.Join(n.RunDir, server.SocketName)) // kept for a process that does not come
	case again:
		return n.reexec(err)
	case ctx.Err() != nil && errors.Is(err, context.Canceled):
		return nil
	}
	return err
}

// newNode returns a node of which nothing has started.
func newNode(cfg Config) *node {
	n := &node{Config: cfg, supervisor: supervisor{log: cfg.Log}, apiStore: store.NewDeferred("warren is starting"), metrics: metrics.New(), heartbeat: newHeartbeat()}
	n.events = eventRecorder{log: cfg.Log, queue: make(chan host.Event, maxEvents)}
	n.disk = diskspace.New(cfg.DataDir)
	n.disk.Log, n.disk.Record, n.disk.Volumes = cfg.Log, n.events.recordHost, n.volumeSizes
	n.pool.warnings = map[string]string{}
	n.imageDir = imagedir.New(cfg.ImagesDir)
	n.imageDir.Log, n.imageDir.Record = cfg.Log, n.events.recordHost
	n.imageDir.SetHealth = func(err error) { n.health.set("images-dir", err) }
	n.leader = &leader.Leader{Log: cfg.Log, Metrics: n.metrics, GitDir: filepath.Join(cfg.DataDir, "git"), HostPaths: cfg.HostPaths}
	n.openMembership()
	n.siteBackups = n.newSiteBackups()
	n.controlPlane, n.worker, n.api = n.newControlPlane(), n.newWorker(), n.newAPI()

	// These were made first, since they are handed to the parts, but call the parts in turn.
	n.disk.CacheError = n.worker.cacheError
	n.leader.Membership, n.leader.Admit = n.service, n.controlPlane.admit
	n.leader.FailureLines = func(ctx context.Context, of meta.Key, revision string, lines int) []string {
		return n.logFinder().FailureLines(ctx, of, revision, lines)
	}
	n.leader.Offline = n.isOffline
	n.leader.LinkLost = n.isLinkLost
	n.leader.FindImage = n.hosts.FindImage
	n.service.Redirect, n.service.Autolock.OnChange = n.worker.askManager, n.controlPlane.audit.Append
	n.hosts.Store, n.hosts.Dial, n.hosts.Self, n.hosts.CheckManager = n.apiStore, n.service.Conns.DialNode, func() string { return n.id.Name }, n.checkManager
	n.hosts.ImagePeers, n.hosts.ImageRecords, n.hosts.CallsFrom = n.newImagePeers(), n.newImageRecords(), n.service.Conns.Tunnels.CallsFrom
	n.hosts.Repositories = n.newRepositories()
	n.metrics.Registry.MustRegister(metrics.BackupAge(n.controlPlane.backups.Current))

	n.health.set("store", errors.New("is starting"))
	if cfg.ManifestsDir != "" {
		n.health.set("manifests", errors.New("not read yet"))
	}
	if cfg.ImagesDir != "" {
		n.health.set("images-dir", errors.New("not read yet"))
	}
	return n
}

// runParts starts the parts behind the API, and returns when the node ends.
func (n *node) runParts(ctx context.Context) error {
	if err := n.startParts(ctx, n.storePart(), n.poolPart(), part{name: "host", checks: n.checkHost}); err != nil {
		return err
	}
	n.metrics.Registry.MustRegister(&metrics.Machine{Version: Version, Meter: &n.hosts, Leading: n.leader.IsLeader, Node: n.id.Name, Dir: n.DataDir})
	parts, ended := n.managerParts, (<-chan struct{})(nil)
	if n.id.IsWorker() {
		parts = n.workerParts
	} else {
		ended = n.member.Etcd.Load().Done()
		n.events.node, n.events.store = n.id.Name, n.store
	}
	if err := n.startParts(ctx, parts()...); err != nil {
		return err
	}
	n.Log.Info("node is up", "node", n.id.Name, "cluster", n.id.Cluster, "role", n.id.Role(), "version", Version, "data", n.DataDir, "socket", filepath.Join(n.RunDir, server.SocketName))
	n.Go(debug.FreeOSMemory) // unpacking programs and replaying logs took some that a node may not need for days
	n.Go(func() { idle.TrimAfterWork(ctx) })
	select {
	case <-ended:
		return n.member.Ended(ctx, n.member.Etcd.Load().Err())
	case <-ctx.Done():
		return context.Cause(ctx)
	}
}

// storePart is the data directory with the identity of the node, and the store of a manager.
func (n *node) storePart() part {
	var lock *os.File
	return part{name: "store", checks: n.checkStore,
		start: func(ctx context.Context) (err error) {
			lock, err = n.openData(ctx)
			return err
		},
		drain: func(context.Context) error {
			if s := n.member.Etcd.Load(); s == nil {
			} else if errors.Is(context.Cause(n.ctx), errMoved) {
				s.Leadership.SkipHandover()
			} else {
				s.Leadership.Resign() // while the others can still reach this one
			}
			return nil
		},
		stop: func(context.Context) (err error) {
			if s := n.member.Etcd.Load(); s != nil {
				err = s.Close()
			}
			if lock != nil {
				err = errors.Join(err, lock.Close())
			}
			return err
		}}
}

// checkStore says how the store is. The supervisor knows about one that has not started.
func (n *node) checkStore(ctx context.Context) []server.Check {
	if n.id.IsWorker() {
		return n.worker.checkCache(ctx)
	}
	if _, err := n.apiStore.Get(ctx, clusterKey); err != nil {
		return nil
	}
	h := n.member.Etcd.Load().Health()
	if h.Err != nil {
		return []server.Check{check("store", h.Err)}
	}
	return []server.Check{warned("store", h.Warnings)}
}

// openData opens the data directory and the store in it. A problem that somebody can solve, such as a full or read-only disk, is reported
// and waited for: nobody has to restart this node then.
func (n *node) openData(ctx context.Context) (lock *os.File, err error) {
	for failures := 1; ; failures++ {
		if lock, err = n.tryOpenData(ctx); err == nil || errors.Is(err, membership.ErrLocked) || errors.Is(err, errRestart) || ctx.Err() != nil {
			return lock, err
		}
		if errors.Is(err, membership.ErrDuplicate) {
			if ran, wrong := n.stopTasksHere(ctx); ran { // a process that has opened containerd once cannot open it again
				return nil, errors.Join(errRestart, wrong)
			}
		}
		wait := delay.Backoff(failures, time.Second, 30*time.Second)
		n.Log.Error(err, "store cannot start, trying again; tasks keep running", "dir", n.DataDir, "wait", wait.String())
		n.health.set("store", err)
		n.apiStore.SetReason(err.Error())
		if !delay.Sleep(ctx, wait) {
			return nil, ctx.Err()
		}
		if errors.Is(err, etcd.ErrBroken) { // only another process can open it
			return nil, err
		}
	}
}

func (n *node) tryOpenData(ctx context.Context) (*os.File, error) {
	if err := n.findData(ctx); err != nil {
		return nil, err
	}
	lock, err := membership.LockDir(n.DataDir, 0o700)
	if err != nil {
		return nil, err
	}
	markDisks(n.Config)
	if err = n.id.Load(n.NodeName); err == nil {
		err = n.openPool(ctx)
	}
	if err == nil {
		n.findAddress()
		n.carrier = n.newCarrier()
		n.checkHardware()
	}
	switch {
	case err != nil:
	case n.id.IsWorker():
		err = errors.Join(n.id.Demote(), n.addManagers())
	default:
		if err = os.RemoveAll(n.worker.cacheDir()); err == nil { // outdated when this node is a worker again
			n.store, err = n.member.Open(ctx)
		}
	}
	if err != nil {
		return nil, errors.Join(err, lock.Close())
	}
	return lock, nil
}

// reexec replaces this process: a broken etcd can be opened only by another one.
func (n *node) reexec(why error) error {
	n.Log.Info("restarting this process; tasks keep running", "cause", why.Error())
	err := process().Replace(n.unlockKey(), n.api.socket.environment())
	return fmt.Errorf("restart this process: %w", err)
}
