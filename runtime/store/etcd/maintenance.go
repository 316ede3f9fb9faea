package etcd

import (
	"context"
	"fmt"
	"io"
	"net/http"
	"slices"
	"strconv"
	"sync"
	"time"

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"
	clientv3 "go.etcd.io/etcd/client/v3"

	"warren.io/warren/runtime/internal/idle"
	"warren.io/warren/runtime/store"
)

const (
	// compactInterval is how often to look for something to do, in memory only.
	compactInterval = 5 * time.Second
	// minHistory is the history that is kept when the database is more than half full, or the disk is full.
	minHistory = 100
	// historyStep is by how many bytes the database may grow before the history from before the previous such step goes.
	// The file is mapped into memory, and a commit may have a hundred objects.
	historyStep = 4 << 20
	// minReclaim is how many unused bytes justify a defragmentation while nobody writes. They cost memory, too.
	minReclaim = 32 << 20
)

// maintenance keeps the database small.
type maintenance struct {
	*instance
	dir          *dataDir
	peers        *peers
	reclaimedRev store.Revision // of the last reclaimSpace or defragmentAll
	lastRev      store.Revision // last seen by canShrink
	lastRevAt    time.Time      // when that was new
	roomFor      int64          // the size of the database at the last keepRoom
	stepRev      store.Revision // when the database had last grown by historyStep
	leastUsed    int64          // bytes, since then
	serving      sync.Mutex     // held while a request of the leader uses the database, which must not be closed then
}

// run compacts history and makes room when the database is full. It writes only after somebody else has written: while nothing is
// written, the disk is left alone.
func (m *maintenance) run() {
	for idle.Wait(m.ended, compactInterval) {
		if err := m.runOnce(context.Background()); err != nil && m.err() == nil {
			m.log.Error(err, "Cannot compact the store")
		}
	}
}

func (m *maintenance) runOnce(ctx context.Context) error {
	if m.checkResponsive() != nil {
		return nil
	}
	isLow := m.dir.checkFree(m.config.MinFree) != nil
	if size := m.server.Backend().Size(); isLow {
		m.roomFor = 0
	} else if size != m.roomFor {
		m.roomFor = size
		m.dir.keepRoom(size)
	}
	unwritable := m.dir.checkCommit(nil)
	m.disk.setUnwritable(unwritable)
	if unwritable != nil || !m.leads() {
		return nil
	}
	if m.nearQuota() {
		return m.reclaimSpace(ctx)
	}
	if m.canShrink() {
		return m.defragmentAll(ctx)
	}
	keep := m.config.History
	if isLow || m.server.Backend().SizeInUse() > m.config.Quota/2 {
		keep = min(keep, minHistory)
	}
	kv := m.server.KV()
	if rev := kv.Rev(); rev-kv.FirstRev() >= 2*keep {
		return m.compact(ctx, rev-keep)
	}
	if rev := m.outgrown(kv.Rev(), m.server.Backend().SizeInUse()); rev > max(kv.FirstRev(), 0) {
		return m.compact(ctx, rev)
	}
	return nil
}

// outgrown takes the present revision and size of the database. It returns the revision before which history takes too
// much room, or 0.
func (m *maintenance) outgrown(rev store.Revision, used int64) store.Revision {
	m.leastUsed = min(m.leastUsed, used)
	if used-m.leastUsed < historyStep {
		return 0
	}
	previous := m.stepRev
	m.stepRev, m.leastUsed = rev, used
	return max(min(previous, rev-minHistory), 0)
}

func (m *maintenance) compact(ctx context.Context, rev store.Revision) error {
	if _, err := m.client.Compact(ctx, rev, clientv3.WithCompactPhysical()); err != nil {
		return fmt.Errorf("compact to revision %d: %w", rev, err)
	}
	return nil
}

// nearQuota reports whether commits are refused, or soon will be although much of the file is unused.
func (m *maintenance) nearQuota() bool {
	size, used := m.server.Backend().Size(), m.server.Backend().SizeInUse()
	return m.noSpaceAlarm() || size > m.config.Quota*8/10 && used < size/2
}

// canShrink reports whether the database file is much larger than its contents, and nobody has written for a while.
func (m *maintenance) canShrink() bool {
	if rev := m.server.KV().Rev(); rev != m.lastRev {
		m.lastRev, m.lastRevAt = rev, time.Now()
	}
	size, used := m.server.Backend().Size(), m.server.Backend().SizeInUse()
	return size > 2*used+minReclaim && m.lastRev != m.reclaimedRev && time.Since(m.lastRevAt) >= m.config.DefragAfter
}

// defragmentAll returns unused pages to the disk, one member after the other, this one last. It does so once for each revision, as
// reclaimSpace does.
func (m *maintenance) defragmentAll(ctx context.Context) error {
	m.reclaimedRev = m.lastRev
	before := m.server.Backend().Size()
	m.defragmentPeers(ctx, 0)
	if err := m.defragment(); err != nil {
		return fmt.Errorf("defragment: %w", err)
	}
	m.log.Info("Returned unused space of the store to the disk", "size", m.server.Backend().Size(), "before", before)
	return nil
}

func (m *maintenance) noSpaceAlarm() bool {
	return slices.ContainsFunc(m.server.Alarms(), func(a *pb.AlarmMember) bool { return a.Alarm == pb.AlarmType_NOSPACE })
}

// reclaimSpace removes all history, returns unused pages to the disk, and ends the alarm if that has helped. It does so once for each
// revision: as long as nobody deletes anything, another attempt cannot help.
func (m *maintenance) reclaimSpace(ctx context.Context) error {
	rev := m.server.KV().Rev()
	if rev == m.reclaimedRev {
		return nil
	}
	m.reclaimedRev = rev
	if rev > m.server.KV().FirstRev() {
		if err := m.compact(ctx, rev); err != nil {
			return err
		}
	}
	m.defragmentPeers(ctx, rev)
	if err := m.defragment(); err != nil {
		return fmt.Errorf("reclaim space: %w", err)
	}
	used := m.server.Backend().SizeInUse() // before the defragmentation, this counted what was just freed
	if used > m.config.Quota*3/4 {
		return fmt.Errorf("reclaim space: %w: %d of %d MiB are in use; delete what is not needed", store.ErrNoSpace, used>>20, m.config.Quota>>20)
	}
	if _, err := m.client.AlarmDisarm(ctx, &clientv3.AlarmMember{}); err != nil {
		return fmt.Errorf("reclaim space: clear the alarm: %w", err)
	}
	m.log.Info("Reclaimed space in the store", "used", used, "size", m.server.Backend().Size())
	return nil
}

// defragTimeout is how long another member may take to defragment: its database may be large and its card slow.
const defragTimeout = 2 * time.Minute

// serveDefrag defragments the database of this member. Only the leader asks for it, one member at a time: the member cannot commit
// meanwhile.
func (m *maintenance) serveDefrag(w http.ResponseWriter, r *http.Request) {
	rev, _ := strconv.ParseInt(r.URL.Query().Get("rev"), 10, 64)
	m.serving.Lock()
	defer m.serving.Unlock()
	m.awaitCompaction(r.Context(), rev)
	if err := m.checkRunning(); err != nil {
		http.Error(w, err.Error(), http.StatusServiceUnavailable)
		return
	}
	if err := m.defragment(); err != nil {
		http.Error(w, err.Error(), http.StatusInsufficientStorage)
	}
}

// compactionTimeout is how long a member waits for its own compaction before it defragments. The entry with the compaction reaches it later
// than the leader, and the removal runs in the background.
const compactionTimeout = 5 * time.Second

func (m *maintenance) awaitCompaction(ctx context.Context, rev store.Revision) {
	ctx, cancel := context.WithTimeout(ctx, compactionTimeout)
	defer cancel()
	for ctx.Err() == nil && m.checkRunning() == nil {
		m.server.Backend().ForceCommit()
		if m.server.KV().FirstRev() >= rev && m.server.Backend().SizeInUse() < m.server.Backend().Size()/2 {
			return
		}
		m.sleep(ctx, retryInterval/4)
	}
}

// defragment rewrites the database without its unused pages.
func (m *maintenance) defragment() error {
	m.server.Backend().ForceCommit()
	used := m.server.Backend().SizeInUse()
	if err := m.dir.checkFree(used + m.config.MinFree); err != nil { // the new file is written beside the old one
		return err
	}
	m.disk.defragmenting.Store(true)
	defer m.disk.defragmenting.Store(false)
	return m.server.Defragment()
}

// defragmentPeers defragments the databases of all other members, one after the other. It skips one that is away: when that is back and
// full, it raises an alarm.
func (m *maintenance) defragmentPeers(ctx context.Context, rev store.Revision) {
	for _, peer := range m.peers.others() {
		if err := m.defragmentPeer(ctx, peer, rev); err != nil {
			m.log.Info("Another manager could not reclaim space", "name", peer.Name, "cause", err.Error())
		}
	}
}

func (m *maintenance) defragmentPeer(ctx context.Context, peer Member, rev store.Revision) error {
	ctx, cancel := context.WithTimeout(ctx, defragTimeout)
	defer cancel()
	resp, err := m.peers.call(ctx, http.MethodPost, fmt.Sprintf("%s/tidy?rev=%d", peer.URL, rev))
	if err != nil {
		return err
	}
	defer resp.Body.Close()
	if resp.StatusCode != http.StatusOK {
		why, _ := io.ReadAll(io.LimitReader(resp.Body, 1000))
		return fmt.Errorf("%w: %s", store.ErrUnavailable, why)
	}
	return nil
}
