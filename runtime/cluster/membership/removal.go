package membership

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"time"

	"warren.io/warren/apis/meta"
	v1 "warren.io/warren/apis/v1"
	"warren.io/warren/runtime/api/admission"
	"warren.io/warren/runtime/cluster/removal"
	"warren.io/warren/runtime/internal/delay"
	"warren.io/warren/runtime/store"
	"warren.io/warren/runtime/store/etcd"
)

// GuardRemovals returns a store of this member in which the removal of a node, or of the published page, is final.
func (m *Member) GuardRemovals(s store.Store) store.Store {
	hasRegistered := func(node string) bool { return node == m.Name && m.registered.Load() }
	return removal.Store{Store: admission.Browsers{Store: s}, HasRegistered: hasRegistered, CheckRemove: m.checkRemove}
}

// checkRemove fails if the managers could not go on without some nodes, and without the members that are leaving already.
func (m *Member) checkRemove(ctx context.Context, nodes []string) error {
	if !slices.ContainsFunc(nodes, m.IsManager) {
		return nil
	}
	s := m.Etcd.Load()
	var leaving []string
	for _, x := range m.KnownMembers() {
		o, err := s.Local().Get(ctx, meta.Key{Kind: v1.NodeKind.Name, Name: x.Name})
		if err != nil && !errors.Is(err, store.ErrNotFound) {
			return err
		}
		if err != nil || slices.Contains(nodes, x.Name) || o.(*v1.Node).Spec.Role == v1.RoleWorker {
			leaving = append(leaving, x.Name)
		}
	}
	slices.Sort(leaving) // as the leader removes them
	if err := s.Members.CheckRemoveAll(ctx, leaving); err != nil {
		return fmt.Errorf("%w: %w", store.ErrForbidden, err)
	}
	return nil
}

const (
	// leaveTimeout is how long the leader may take to remove a member.
	leaveTimeout = 30 * time.Second
	// leaveInterval is how often the members are looked at meanwhile. etcd has nothing to watch for them.
	leaveInterval = 50 * time.Millisecond
)

// AwaitLeft returns when a manager whose Node was deleted is no longer a member. Until then it gets all that is written.
func (m *Member) AwaitLeft(ctx context.Context, node string) error {
	ctx, cancel := context.WithTimeout(ctx, leaveTimeout)
	defer cancel()
	for {
		left, err := m.hasLeft(node)
		if left {
			return nil
		}
		if !delay.Sleep(ctx, leaveInterval) {
			return errors.Join(fmt.Errorf("%w: node %s is deleted, but may still be a manager and learn new secrets\n"+
				"try: warrenctl cluster status, until it no longer lists %[2]s", store.ErrUnknown, node), err)
		}
	}
}

func (m *Member) hasLeft(node string) (bool, error) {
	s := m.Etcd.Load()
	isMember := slices.ContainsFunc(s.Members.Last(), func(x etcd.Member) bool { return x.Name == node })
	if node == m.Name {
		return !isMember || errors.Is(s.Err(), etcd.ErrRemoved), s.Err()
	}
	return !isMember, nil
}
