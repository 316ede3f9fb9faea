package etcd

import (
	"context"
	"crypto/rand"
	"errors"
	"expvar"
	"fmt"
	"time"

	"go.etcd.io/etcd/client/pkg/v3/types"
	"go.etcd.io/etcd/server/v3/config"
	"go.etcd.io/etcd/server/v3/etcdserver"
	"go.etcd.io/etcd/server/v3/etcdserver/api/snap"
	"go.etcd.io/etcd/server/v3/etcdserver/cindex"
	"go.etcd.io/etcd/server/v3/features"
	"go.etcd.io/etcd/server/v3/storage/wal"
	"go.etcd.io/etcd/server/v3/storage/wal/walpb"
	"go.etcd.io/raft/v3"
	"go.etcd.io/raft/v3/raftpb"
	"go.uber.org/zap"
	"google.golang.org/protobuf/proto"

	"warren.io/warren/runtime/store"
)

const (
	// A member without peers sends no heartbeats, so its clock may be slow. That saves processor time.
	tick          = 500 // ms
	electionTicks = 3
	// A member with peers sends a heartbeat each tick, which is most of what idle managers cost. A member that hears nothing for 4 to 7
	// ticks, at random, calls an election: the first of two after 1.0 s at the median. With less, a member whose SD card is slow for a
	// moment would count as dead.
	peerTick          = 200 // ms
	peerElectionTicks = 4
	// unusedURL is the address of a member without peers. Nothing listens there, but etcd requires one.
	unusedURL = "http://127.0.0.1:0"
	// maxRequest is the largest commit with its keys. The WAL's own limit is 10 MiB an entry.
	maxRequest = store.MaxCommit + 1<<20
	// startTimeout is how long a start may take. A large WAL on a slow card takes seconds.
	startTimeout = 2 * time.Minute
)

// The WAL always has two preallocated segments. etcd's default of 64 MB is too large for small disks.
func init() { wal.SegmentSizeBytes = 8 << 20 }

// serverConfig returns settings for small machines and SD cards. fsync stays on.
func (i *instance) serverConfig() (config.ServerConfig, error) {
	here, err := types.NewURLs([]string{unusedURL})
	if err != nil {
		return config.ServerConfig{}, err
	}
	log := i.zapLogger()
	c := config.ServerConfig{
		Name: i.config.Name, DataDir: i.config.DataDir, PeerURLs: here, Logger: log,
		// The token makes the ids of a new cluster unique. An existing directory has its own.
		NewCluster: true, InitialClusterToken: rand.Text(), InitialPeerURLsMap: types.URLsMap{i.config.Name: here},
		TickMs: tick, ElectionTicks: electionTicks, InitialElectionTickAdvance: true, PreVote: true,
		// A start replays the entries since the last snapshot. Those for slow followers are kept in memory,
		// and each may have a hundred objects.
		SnapshotCount: 2000, SnapshotCatchUpEntries: 200, MaxSnapFiles: 2, MaxWALFiles: 2,
		QuotaBackendBytes: i.config.Quota, MaxRequestBytes: maxRequest, MaxTxnOps: store.MaxUserOps + store.MaxOps, // with events and the fence
		// An entry is in the WAL before a commit is acknowledged; the database may follow later. At ten commits a second this writes 9 KB
		// for each, and 36 KB with etcd's 100 ms.
		BackendBatchInterval: time.Second,
		// No AutoCompaction: see maintenance. No corruption checks: they run by the clock.
		WarningApplyDuration: time.Second, WarningUnaryRequestDuration: 2 * time.Second,
		// With strict checks, etcd waits five seconds between two membership changes. Remove does what they check.
		StrictReconfigCheck: false, MaxLearners: maxLearners, BcryptCost: 10, // there are no users; etcd warns of 0
		V2Deprecation:     config.V2DeprDefault,
		ServerFeatureGate: features.NewDefaultServerFeatureGate(i.config.Name, log),
	}
	if i.config.Peer.enabled() {
		c.TickMs, c.ElectionTicks = peerTick, peerElectionTicks
		c.PeerTLSInfo, c.PeerURLs, err = i.config.Peer.tlsInfo()
		c.InitialPeerURLsMap = types.URLsMap{i.config.Name: c.PeerURLs}
	}
	return c, err
}

// startup starts etcd and waits until it can be used.
type startup struct {
	*instance
	dir            *dataDir
	committedIndex uint64 // what the WAL knew to be committed before
	appliedIndex   uint64 // what the database had before
}

// boot opens the files and starts etcd, in its own goroutine since etcd ends the one in which it fails fatally.
func (st *startup) boot(settings config.ServerConfig) error {
	size, err := st.dir.truncateDatabase()
	if err != nil {
		return err
	}
	st.dir.renameNextSegment(firstSegment)
	opened := func() { st.dir.keepRoom(size) }
	if st.config.loan != nil {
		opened = st.dir.prepareOnFullDisk(&settings, size)
	}
	over := make(chan struct{})
	go func() {
		defer close(over)
		defer func() {
			if r := recover(); r != nil { // while it reads its files
				st.stop(fmt.Errorf("%w: %w: etcd: %v", ErrBroken, ErrCorrupt, r))
			}
		}()
		if err := st.startEtcd(settings, opened); err != nil {
			st.stop(err)
		}
	}()
	<-over
	return markCorrupt(st.err())
}

// startEtcd calls opened between opening the files and the first write to the WAL.
func (st *startup) startEtcd(settings config.ServerConfig, opened func()) error {
	st.dir.removeBrokenLogs()
	server, err := etcdserver.NewServer(settings)
	st.dir.removeBrokenLogs()
	if err != nil {
		return fmt.Errorf("etcd: %w", err)
	}
	if settings.NewCluster && !settings.ForceNewCluster && hasOtherVoters(server) { // compare with the others before taking part
		if err := server.CorruptionChecker().InitialCheck(); err != nil {
			return fmt.Errorf("%w: %w: %w", ErrBroken, ErrCorrupt, err)
		}
	}
	if len(server.Cluster().Members()) > 0 && !hasOtherVoters(server) { // with peers, raftStatus may fail: they already send messages
		if s, ok := st.raftStatus(); ok {
			st.committedIndex = s.GetCommit()
		}
	}
	st.appliedIndex = cindex.NewConsistentIndex(server.Backend()).ConsistentIndex()
	if st.config.Peer.enabled() {
		limitSilence(server, st.config.Peer)
	}
	// raft answers a learner that is ahead of its leader with a snapshot, and panics if there is none.
	leadsLearners := len(server.Cluster().Members()) > 1 && !hasOtherVoters(server)
	if st.config.snapshotAtStart || leadsLearners {
		server.ForceSnapshot() // it takes no lock, so it is not safe once etcd runs
	}
	opened()
	server.Start()
	st.server = server
	return nil
}

// markCorrupt adds ErrCorrupt to errors of etcd that mean damage.
func markCorrupt(err error) error {
	if errors.Is(err, wal.ErrCRCMismatch) || errors.Is(err, walpb.ErrCRCMismatch) || errors.Is(err, wal.ErrFileNotFound) || errors.Is(err, proto.Error) ||
		errors.Is(err, snap.ErrNoDBSnapshot) { // the database is older than the WAL
		return fmt.Errorf("%w: %w", ErrCorrupt, err)
	}
	return err
}

// awaitReady waits until the only voter accepts commits. If there are other voters it returns false at once. That may be in the WAL only,
// since the database may be older.
func (st *startup) awaitReady(ctx context.Context) (alone bool, err error) {
	ctx, cancel := context.WithTimeout(ctx, startTimeout)
	defer cancel()
	others := make(chan struct{})
	go st.campaign(ctx)
	go st.noticeOthers(ctx, others)
	select {
	case <-st.server.ReadyNotify():
		return true, st.dir.clearFirstStart(st.server.Backend())
	case <-others:
		return false, nil
	case <-st.server.StopNotify(): // a learner that has taken over can end it before its election; see awaitRemoval
		return false, st.err()
	case <-st.ended.Done():
		return false, st.err()
	case <-ctx.Done():
		return false, fmt.Errorf("wait for a leader: %w", ctx.Err())
	}
}

// noticeOthers closes others when this member does not lead and cannot do so alone. That can also follow its own
// election, which commits a promotion that was the last entry of the WAL. A follower must not wait to be ready: it may
// need a snapshot for that, which it can receive only once it has started.
func (st *startup) noticeOthers(ctx context.Context, others chan<- struct{}) {
	for ctx.Err() == nil && st.err() == nil {
		if st.server.Leader() != st.server.MemberID() && hasOtherVoters(st.server) {
			close(others)
			return
		}
		st.sleep(ctx, time.Millisecond)
	}
}

// campaign makes the only member the leader at once. raft would wait for up to two election timeouts. The message is the one that transfers
// leadership. It must not come before raft has applied what it found in the WAL: raft would then look for entries that etcd may have
// dropped, and panic. And the WAL may have other members.
func (st *startup) campaign(ctx context.Context) {
	id := uint64(st.server.MemberID())
	for st.server.Leader() == 0 && ctx.Err() == nil && st.err() == nil {
		if hasOtherVoters(st.server) {
			return
		}
		if s, ok := st.raftStatus(); ok && s.ID == id && s.Applied == s.GetCommit() && len(s.Config.Voters.IDs()) == 1 {
			_ = st.server.Process(ctx, &raftpb.Message{Type: raftpb.MsgTimeoutNow.Enum(), From: &id, To: &id})
		}
		st.sleep(ctx, time.Millisecond)
	}
	if hasOtherVoters(st.server) {
		return
	}
	if end, torn := st.detectTruncatedLog(ctx, id); torn {
		st.stop(truncatedLogError{end})
	}
}

// raftStatus returns what etcd publishes for debugging, about the member that was started last in this process. There is no other way to
// get it, and without it a start takes up to two seconds longer. A broken member never answers, and no other one can be started in this
// process then.
func (i *instance) raftStatus() (raft.Status, bool) {
	f, ok := expvar.Get("raft.status").(expvar.Func)
	if !ok {
		return raft.Status{}, false
	}
	answer := make(chan any, 1)
	go func() { answer <- f() }()
	select {
	case a := <-answer:
		s, ok := a.(raft.Status)
		return s, ok
	case <-i.ended.Done():
		return raft.Status{}, false
	}
}

func (i *instance) zapLogger() *zap.Logger {
	return zap.New(&zapCore{log: i.log.WithName("etcd"), server: i},
		zap.WithFatalHook(&fatalHook{i}), zap.WithPanicHook(&fatalHook{i}))
}
