package membership

import (
	"context"
	"sync"

	"warren.io/warren/apis/meta"
	v1 "warren.io/warren/apis/v1"
	"warren.io/warren/runtime/policy"
	"warren.io/warren/runtime/store"
)

// modes knows which managers are witnesses and standbys, also without a majority. It implements etcd.Modes.
type modes struct {
	self   string
	listed context.Context // ends with the first list
	onList context.CancelFunc
	nodes  sync.Map // memberState by the name of the node
}

type memberState struct {
	mode            v1.MemberMode
	healthy, locked bool
	isSuspect       bool // of being too old
}

// FollowModes keeps track of the modes of the managers until ctx ends.
func (m *Member) FollowModes(ctx context.Context) {
	if m.HasPeers() {
		store.Follow(ctx, m.Etcd.Load().Local(), v1.NodeKind.Name, retryInterval, m.modes.set, m.modes.onList)
	}
}

func (m *modes) set(name string, o meta.Object) {
	n, exists := o.(*v1.Node)
	if !exists {
		m.nodes.Delete(name)
		return
	}
	stays := n.Spec.Role != v1.RoleWorker && !n.Status.Stopped
	fault := v1.DiskFaultOf(n)
	canWrite := n.Status.DiskFull == "" && (!fault.PreventsTasks() || fault.Reason == v1.DiskUnfit)
	healthy := n.Status.State == v1.NodeReady && stays && canWrite
	m.nodes.Store(name, memberState{mode: n.Spec.ManagerMode, healthy: healthy, locked: n.Status.Locked,
		isSuspect: policy.MayBeTooOld(n)})
}

func (m *modes) of(name string) memberState {
	value, _ := m.nodes.Load(name)
	state, _ := value.(memberState)
	return state
}

// IsWitness implements etcd.Modes.
func (m *modes) IsWitness() bool { return m.of(m.self).mode == v1.ManagerWitness }

// IsPreferred implements etcd.Modes.
func (m *modes) IsPreferred(name string) bool {
	other := m.of(name)
	if other.locked && !m.of(m.self).locked { // it could deliver no secrets
		return false
	}
	return other.healthy && other.mode != v1.ManagerWitness && other.mode != v1.ManagerStandby
}

// AwaitVote implements etcd.Modes. It reads from a majority, since a member that catches up sees earlier modes.
func (m *modes) AwaitVote(ctx context.Context, s store.Store) {
	ctx, allow := context.WithCancel(ctx)
	defer allow()
	store.Follow(ctx, s, v1.NodeKind.Name, retryInterval, func(name string, o meta.Object) {
		if n, exists := o.(*v1.Node); exists && name == m.self && n.Spec.ManagerMode != v1.ManagerStandby {
			allow()
		}
	}, func() {})
}
