package membership

import (
	"cmp"
	"context"
	"errors"
	"fmt"

	"warren.io/warren/apis/meta"
	"warren.io/warren/runtime/internal/delay"
	"warren.io/warren/runtime/pki"
	"warren.io/warren/runtime/store"
	"warren.io/warren/runtime/store/etcd"
)

// What a machine says once another has taken its place.
const (
	ReplacedProblem = "another machine has replaced this one, so it runs no tasks and makes no backups; its data is kept"
	ReplacedRemedy  = "warrenctl help restore, to get at the data; or warren stop and warren reset, which deletes it"
)

// OwnNotice returns the notice for the machine that this one has replaced, or nil.
func (s *Self) OwnNotice() *pki.SuccessionNotice { return s.Identity().Succession }

// SuccessorEpoch returns the epoch in which this machine has replaced another, or 0. A later recovery on this machine
// may be a rehearsal, so it does not count.
func (s *Self) SuccessorEpoch() int64 {
	id := s.Identity()
	hasNotice := id.Succession != nil && id.Succession.Epoch == id.Epoch
	takesOver := id.Origin.Standing == pki.StoreTakesOver && !id.Origin.Restored.IsZero()
	if (hasNotice || takesOver) && !id.IsReplaced() {
		return id.Epoch
	}
	return 0
}

// IsGenuine reports whether a notice comes from this node's cluster.
func (s *Self) IsGenuine(n pki.SuccessionNotice) bool {
	return n.Cluster == s.Identity().Cluster && pki.IsSigned(s.KeysDir(), n.Digest(), n.Signature)
}

// StandDown takes this manager out of service for good if a notice, which anybody may have sent, says that it was
// replaced. The other managers of its store are not meant: they join the successor.
func (m *Member) StandDown(ctx context.Context, n pki.SuccessionNotice) {
	s := m.Etcd.Load()
	if s == nil || n.Node != m.Name || !m.IsGenuine(n) {
		return
	}
	if revision := s.Health().Revision; revision == 0 || !n.Supersedes(max(revision, m.Identity().Epoch)) {
		return
	}
	m.standDown(ctx, n.Epoch, n.Restored)
}

// standDown records that the machine with an epoch has replaced this one. restored is that of its notice, or 0.
func (m *Member) standDown(ctx context.Context, epoch, restored int64) {
	if err := m.Update(func(id *Identity) { id.ReplacedAt, id.SuccessorRestored = epoch, restored }); err != nil {
		// The next process would start the tasks again. This one hears the notice again, and has another try.
		m.Log.Error(err, "another machine has replaced this one, which cannot record that; stopping its tasks")
		m.StopTasks(ctx)
		return
	}
	m.Restart(fmt.Errorf("%w: another machine has replaced this one", ErrRestart))
}

// stayDown ends what a replaced manager still runs, and says why until ctx ends. It serves no store, so no other part
// of the node starts.
func (m *Member) stayDown(ctx context.Context) error {
	reason := errors.New(ReplacedProblem + "\ntry: " + ReplacedRemedy)
	m.Log.Error(reason, "standing down")
	m.SetHealth("store", reason)
	m.API.SetReason(reason.Error())
	if err := m.StopEverything(ctx); err != nil && ctx.Err() == nil {
		m.Log.Error(err, "cannot stop the tasks of this machine; trying again")
		if delay.Sleep(ctx, callTimeout) {
			return ErrRestart // a process can open containerd only once
		}
	}
	if ctx.Err() == nil && m.OnReplaced != nil {
		m.OnReplaced(ctx)
	}
	<-ctx.Done()
	return ctx.Err()
}

// ReadOffline returns what the store of a manager that does not run has. It reads a copy.
func (m *Member) ReadOffline(ctx context.Context) ([]meta.Object, store.Revision, error) {
	return etcd.ReadOffline(ctx, EtcdConfig(m.etcdDir(), m.Name), m.etcdDir()+".copy")
}

// LastUsedBySuccessor returns the Unix time of the newest backup of this machine that its successor has restored, or else
// when the successor began.
func (id Identity) LastUsedBySuccessor() int64 {
	return cmp.Or(id.SuccessorRestored, id.ReplacedAt/maxCommitRate)
}
