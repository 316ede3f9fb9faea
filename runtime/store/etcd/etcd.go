// Package etcd runs an etcd server inside this process and offers it as a store.Store, plain or fenced by leadership.
//
// A single member has no port and no socket: its only client is in this process. So two nodes in one network namespace cannot clash.
// Several members talk to each other through the server of their node: see PeerConfig and Handler.
//
// Commits need a majority of the members, and so do reads through Store. Without one, both soon fail with store.ErrUnavailable. Local still
// answers with what this member has, and LeaderlessFor says how old that may be.
//
// An idle member writes nothing to disk. There are no leases and no periodic compaction: history is compacted by count, so only after
// writes. What etcd itself does periodically only reads.
//
// etcd ends the process when the disk refuses a necessary write. Here, only the member ends: Done is closed, Err returns ErrBroken, and
// commits fail with store.ErrUnavailable. The files of a broken member stay open until the process ends, so only a new process can open
// them again; an exec of itself is enough. To avoid that, commits are refused with store.ErrNoSpace while the file system is nearly full.
package etcd

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"net/http"
	"path/filepath"
	"sync"
	"time"

	"github.com/go-logr/logr"
	clientv3 "go.etcd.io/etcd/client/v3"
	"go.etcd.io/etcd/server/v3/config"
	"go.etcd.io/etcd/server/v3/etcdserver"
	"go.etcd.io/etcd/server/v3/etcdserver/api/v3client"
	"go.etcd.io/etcd/server/v3/storage/wal"

	"warren.io/warren/apis/meta"
	"warren.io/warren/runtime/host/machine/reserve"
	"warren.io/warren/runtime/store"
	"warren.io/warren/runtime/store/durable"
	"warren.io/warren/runtime/store/etcdstore"
	"warren.io/warren/runtime/store/migrations"
)

// Config configures a member.
type Config struct {
	DataDir string     // created if missing; for this member only
	Name    string     // of this member, usually that of the node
	Kinds   meta.Kinds // of the resources in the store
	Log     logr.Logger
	// Skippable are the kinds of which lists may leave out unreadable objects; see etcdstore.
	Skippable []string
	// Quota is the maximum size of the database. Default 256 MiB.
	Quota int64
	// History is how many past revisions can at least be watched; up to twice as many are kept. Default 2000.
	// Fewer are kept if they take more than 4 MiB.
	History int64
	// MinFree is how many bytes must be free on the file system of DataDir for commits. Default 24 MiB.
	MinFree int64
	// ReleaseReserve, if set, frees some space there and reports whether it could. It is called for starts, and for commits for which
	// AllowOnLowSpace returns true; half of MinFree is enough for those.
	ReleaseReserve  func() bool
	AllowOnLowSpace func([]store.Op) bool
	// Reserve, if set, lets the only voter start and make those commits without any free space.
	Reserve *reserve.Reserve
	// DefragAfter is how long nobody must have written before unused pages are returned to the disk. Default 10 minutes.
	DefragAfter time.Duration
	// Peer is set for a member that has others, or can get some.
	Peer PeerConfig
	// Modes, if set, makes members witnesses, or keeps them learners.
	Modes Modes
	// Unasked says that this store comes from a backup, and may not end the members of the store before it.
	Unasked bool
	// SoleMember says that no other member has this store. Then everything readable of a damaged WAL is used.
	SoleMember bool
	// CloseTimeout is how long Close waits for etcd, which asks members that are gone for their version and does not stop before that has
	// timed out. Commits are on disk long before. Default 10 seconds.
	CloseTimeout time.Duration
	// OnCommit, if set, is called after every commit, for metrics.
	OnCommit func(store.Outcome)

	// snapshotAtStart has etcd write a snapshot as soon as it has applied its log.
	snapshotAtStart bool
	// loan is set for a start on a full disk.
	loan *reserve.Loan
	// divergedAfter replaces defaultDivergedAfter.
	divergedAfter time.Duration
}

// Defaults and limits.
const (
	defaultQuota       = 256 << 20
	defaultHistory     = 2000
	defaultMinFree     = 24 << 20
	defaultDefragAfter = 10 * time.Minute
	defaultClose       = 10 * time.Second
	brokenCloseTimeout = time.Second
)

// Errors with which a member ends. Use errors.Is.
var (
	ErrClosed = errors.New("etcd is closed")
	// ErrBroken means that etcd has failed, and that only a new process can open its directory again.
	ErrBroken = errors.New("etcd has failed and needs a new process")
	// ErrCorrupt means that the files of this member are damaged, or differ from those of the others. While the others have a majority,
	// nothing is lost: Remove the member, empty its directory, and let it Join again.
	ErrCorrupt = errors.New("the data of this manager is damaged")
)

// Server is a running member. Start and Join return one.
type Server struct {
	*instance
	// Members are the managers that share the store.
	Members *Members
	// Leadership is the lead of one of them.
	Leadership *Leadership

	dir         *dataDir
	peers       *peers
	watch       *leaderWatch // only for a member with an address, as handler
	maintenance *maintenance
	handler     http.Handler
	readyCh     chan struct{}
	background  sync.WaitGroup
}

// instance is the etcd in this process, until it ends. The parts of a Server share it.
type instance struct {
	config Config
	log    logr.Logger
	disk   *diskWatch
	server *etcdserver.EtcdServer // this and what follows are nil until etcd has started
	client *clientv3.Client
	store  *etcdstore.Store
	ended  context.Context // its cause is why the member has ended
	stop   context.CancelCauseFunc

	startIndex uint64 // what was committed at the start, if this member was the only voter
}

// Start runs the member in DataDir, or makes one with a cluster of its own. A single member accepts commits when Start returns. One of
// several does so as soon as a majority runs, see Ready; Start does not wait for that, so that the others can reach it through its Handler.
// While the disk is full and the reserve is empty, Start fails with store.ErrNoSpace, leaves nothing behind, and can be called again.
func Start(ctx context.Context, config Config) (*Server, error) {
	config.loan = config.borrowForStart()
	defer config.loan.End()
	srv, err := startOnce(ctx, config)
	if config.SoleMember && errors.Is(err, ErrCorrupt) && truncateLog(config.DataDir) == nil {
		config.Log.Error(err, "Using the log up to where it is damaged; the rest is kept beside it")
		srv, err = startOnce(ctx, config)
	}
	if config.SoleMember && errors.Is(err, ErrCorrupt) && rebuildFromLog(config.DataDir) == nil {
		config.Log.Error(err, "Rebuilding the database from the log, which is complete")
		srv, err = startOnce(ctx, config)
	}
	for torn := (truncatedLogError{}); errors.As(err, &torn); {
		config.Log.Info("The disk has lost the end of the log; continuing with the database, which has more")
		if err := errors.Join(durable.Write(filepath.Join(config.DataDir, logGapMark), nil), rewindIndex(config.DataDir, torn.end)); err != nil {
			return nil, fmt.Errorf("start etcd in %s: %w: %w", config.DataDir, ErrCorrupt, err)
		}
		srv, err = startOnce(ctx, config)
	}
	return srv, err
}

func startOnce(ctx context.Context, config Config) (*Server, error) {
	srv, err := newServer(config)
	if err == nil {
		err = srv.dir.open(nil)
	}
	if err != nil {
		return nil, fmt.Errorf("start etcd in %s: %w", config.DataDir, err)
	}
	settings, err := srv.serverConfig()
	if err == nil && !srv.dir.isNew() && !wal.Exist(walDir(config.DataDir)) { // etcd would replace it by a new cluster
		err = fmt.Errorf("%w: its log is gone", ErrCorrupt)
	}
	if err == nil {
		err = srv.run(ctx, settings)
	}
	if err != nil {
		srv.Close()
		return nil, fmt.Errorf("start etcd in %s: %w", config.DataDir, err)
	}
	return srv, nil
}

func newServer(config Config) (*Server, error) {
	config.setDefaults()
	i := &instance{config: config, log: config.Log, disk: newDiskWatch(config)}
	i.ended, i.stop = context.WithCancelCause(context.Background())
	srv := &Server{instance: i, dir: &dataDir{Config: &i.config}, peers: &peers{instance: i}, readyCh: make(chan struct{})}
	srv.dir.isAlone = srv.isOnlyVoter
	var err error
	if config.Peer.enabled() {
		srv.watch = newLeaderWatch(srv.peers)
		if err = config.Peer.validate(); err == nil {
			srv.peers.http, err = config.Peer.httpClient()
		}
	}
	srv.Members = &Members{instance: i, peers: srv.peers, watch: srv.watch}
	srv.Leadership = &Leadership{instance: i, dir: srv.dir, peers: srv.peers, watch: srv.watch, offers: map[string]offer{}}
	srv.maintenance = &maintenance{instance: i, dir: srv.dir, peers: srv.peers}
	return srv, err
}

// isOnlyVoter reports whether nobody else could commit in the place of this member.
func (srv *Server) isOnlyVoter() bool { return srv.leads() && !hasOtherVoters(srv.server) }

// run starts etcd and everything around it.
func (srv *Server) run(ctx context.Context, settings config.ServerConfig) error {
	start := startup{instance: srv.instance, dir: srv.dir}
	if err := start.boot(settings); err != nil {
		return err
	}
	alone, err := start.awaitReady(ctx)
	switch {
	case err != nil:
		return err
	case !alone && !srv.config.Peer.enabled():
		return errors.New("this manager is one of several and needs an address; run it with --listen and --advertise")
	}
	srv.startIndex = start.committedIndex
	srv.openStore(etcdstore.Options{CheckCommit: srv.dir.checkCommit, AwaitLeader: srv.watch.awaitLeader, OnCommit: srv.config.OnCommit})
	if err := srv.checkVersion(ctx); err != nil {
		return err
	}
	srv.disk.revision.Store(srv.server.KV().Rev())
	srv.background.Go(func() { srv.watchDisk(srv.peers) })
	srv.background.Go(srv.maintenance.run)
	if srv.config.Peer.enabled() {
		srv.handler = newPeerHandler(srv.instance, srv.maintenance, srv.readyCh)
		srv.background.Go(srv.watch.run)
		srv.background.Go(srv.awaitRemoval)
		srv.background.Go(srv.superviseLearner)
		srv.background.Go(func() { srv.completeStart(alone) })
	} else {
		close(srv.readyCh)
	}
	return nil
}

// openStore connects the store with etcd, which has started.
func (i *instance) openStore(o etcdstore.Options) {
	o.CheckRunning, o.UntilStalled, o.Skippable = i.checkResponsive, i.disk.untilStalled, i.config.Skippable
	o.OnUnreadable = func(key string, err error) {
		i.log.Error(err, "Cannot decode an object in the store; leaving what it describes as it is", "key", key)
	}
	i.client = v3client.New(i.server)
	i.store = etcdstore.New(i.client, i.config.Kinds, o)
}

// checkVersion fails if the store is too new for this release.
func (i *instance) checkVersion(ctx context.Context) error {
	version, err := i.store.Version(ctx)
	if err != nil {
		return err
	}
	return migrations.Check(version)
}

// awaitRemoval ends this member when the others have removed it.
func (srv *Server) awaitRemoval() {
	select {
	case <-srv.server.StopNotify():
		srv.stop(srv.peers.removalCause())
	case <-srv.ended.Done():
	}
}

// completeStart does what needs a majority.
func (srv *Server) completeStart(alone bool) {
	if !alone {
		if !srv.awaitCaughtUp(srv.ended) {
			return
		}
		if err := srv.dir.clearFirstStart(srv.server.Backend()); err != nil {
			srv.log.Error(err, "Cannot record that the first start is finished")
			return
		}
	}
	close(srv.readyCh)
	srv.Members.publishAddress(srv.ended)
	srv.Members.becomeVoter(srv.ended)
}

// awaitCaughtUp waits until a majority has answered, so that this member has everything up to then. etcd's own signal comes up to seven
// seconds late if its message was lost while connections were being made, so this also reads.
func (srv *Server) awaitCaughtUp(ctx context.Context) bool {
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	answered := make(chan struct{})
	go func() {
		for ctx.Err() == nil {
			if srv.server.Leader() == 0 { // etcd would log each read, perhaps for days
				srv.sleep(ctx, retryInterval)
				continue
			}
			attempt, end := context.WithTimeout(ctx, attemptTimeout)
			_, err := srv.client.Get(attempt, leaderKey, clientv3.WithKeysOnly())
			end()
			if err == nil {
				close(answered)
				return
			}
			srv.sleep(ctx, retryInterval)
		}
	}()
	select {
	case <-srv.server.ReadyNotify():
	case <-answered:
	case <-ctx.Done():
	}
	return ctx.Err() == nil
}

func (c *Config) setDefaults() {
	c.Name = cmp.Or(c.Name, "warren")
	c.Quota = cmp.Or(c.Quota, defaultQuota)
	c.History = cmp.Or(c.History, defaultHistory)
	c.MinFree = cmp.Or(c.MinFree, defaultMinFree)
	c.DefragAfter = cmp.Or(c.DefragAfter, defaultDefragAfter)
	c.CloseTimeout = cmp.Or(c.CloseTimeout, defaultClose)
}

// Store returns the store without a fence, for everybody except the leader's controllers.
func (srv *Server) Store() store.Store { return srv.store }

// Local returns the store with reads from this member alone, which need no majority and may be old: see LeaderlessFor. Its commits are
// those of Store.
func (srv *Server) Local() store.Store { return srv.store.Local() }

// Ready is closed when this member has been part of a majority since its start, and so has everything up to then.
func (srv *Server) Ready() <-chan struct{} { return srv.readyCh }

// Handler serves the other members. It requires the verified certificate of a manager that is a member. The server around it must request
// client certificates, speak HTTP/1.1, and have no timeouts for reading and writing. Handler returns nil if no address is set.
func (srv *Server) Handler() http.Handler { return srv.handler }

// ClusterID returns the ID of the raft cluster. It changes when the cluster is recovered.
func (srv *Server) ClusterID() string { return srv.clusterID() }

// Done is closed when the member has ended: it was closed, removed, or is broken.
func (srv *Server) Done() <-chan struct{} { return srv.ended.Done() }

// Err returns why the member has ended, nil before.
func (srv *Server) Err() error { return srv.err() }

// StopWith ends the member for a reason that was learnt elsewhere. The first reason counts.
func (srv *Server) StopWith(why error) { srv.stop(why) }

func (i *instance) err() error { return context.Cause(i.ended) }

// checkRunning fails once the member has ended. A broken etcd would not answer at all, and one that has stopped itself would read from a
// closed database.
func (i *instance) checkRunning() error {
	if err := i.err(); err != nil {
		return fmt.Errorf("%w: %w", store.ErrUnavailable, err)
	}
	select {
	case <-i.server.StoppingNotify():
		return fmt.Errorf("%w: this manager is stopping", store.ErrUnavailable)
	default:
		return nil
	}
}

// checkResponsive fails if the member has ended, or its disk is stalled.
func (i *instance) checkResponsive() error { return cmp.Or(i.checkRunning(), i.disk.checkStalled()) }

func (i *instance) clusterID() string { return i.server.Cluster().ID().String() }

// leads reports whether this member leads the others.
func (i *instance) leads() bool { return i.server.Leader() == i.server.MemberID() }

func (i *instance) sleep(ctx context.Context, d time.Duration) {
	select {
	case <-time.After(d):
	case <-ctx.Done():
	case <-i.ended.Done():
	}
}

// Close ends the member. Everything committed is on disk. It returns when all files are closed, or after some seconds if the member is
// broken and hangs.
func (srv *Server) Close() error {
	srv.stop(ErrClosed)
	srv.background.Wait()
	if srv.client != nil {
		srv.client.Close()
	}
	hangs := srv.server != nil && !srv.stopEtcd()
	if hangs || errors.Is(srv.err(), ErrBroken) {
		brokenDirs.Store(srv.config.DataDir, true)
		return fmt.Errorf("close etcd in %s: %w: %w", srv.config.DataDir, ErrBroken, srv.err())
	}
	return srv.dir.lock.Close()
}

// stopEtcd reports whether etcd has stopped in time.
func (srv *Server) stopEtcd() bool {
	stopped := make(chan struct{})
	go func() {
		defer close(stopped)
		srv.Leadership.Resign()
		srv.maintenance.serving.Lock()
		defer srv.maintenance.serving.Unlock()
		srv.dir.renameNextSegment(keptSegment)
		srv.server.HardStop()
	}()
	patience := srv.config.CloseTimeout
	if errors.Is(srv.err(), ErrBroken) {
		patience = brokenCloseTimeout
	}
	select {
	case <-stopped:
		return true
	case <-time.After(patience):
		return false
	}
}
