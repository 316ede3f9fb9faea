package etcd

import (
	"context"
	"errors"
	"slices"
	"sync/atomic"
	"testing"

	"warren.io/warren/apis/meta"
	v1 "warren.io/warren/apis/v1"
	"warren.io/warren/runtime/store"
)

func TestMemberThatIsNotAdmittedIsCutOff(t *testing.T) {
	c := newCluster(t, 3)
	old, refusal := c.nodes[2], errors.New("it is too old")
	var isUpgraded atomic.Bool
	for _, n := range c.nodes {
		n.close()
	}
	for _, n := range c.nodes[:2] {
		n.config.Peer.Admit = func(_ context.Context, address string) error {
			if address == old.config.Peer.Advertise && !isUpgraded.Load() {
				return refusal
			}
			return nil
		}
	}
	for _, n := range slices.Backward(c.nodes) {
		c.start(n)
	}
	create := func(at *node, name string) error {
		_, err := at.Store().Commit(t.Context(), store.Op{Verb: store.Put, Key: meta.Key{Kind: "Service", Name: name},
			Object: meta.New[v1.Service](name), Guard: store.Any})
		return err
	}
	eventually(t, "the others commit", func() bool { return create(c.nodes[0], "web") == nil })
	if err := create(old, "db"); err == nil {
		t.Error("it has written")
	}
	_, err := old.Local().Get(t.Context(), meta.Key{Kind: "Service", Name: "web"})
	if !errors.Is(err, store.ErrNotFound) || old.server.Leader() != 0 || old.Err() != nil {
		t.Errorf("it has the new object (%v), knows a leader (%d), or has ended (%v)", err, old.server.Leader(), old.Err())
	}
	eventually(t, "the others say why it is missing", func() bool {
		members, _ := c.nodes[0].Members.List(t.Context())
		return slices.ContainsFunc(members, func(m Member) bool { return !m.Reachable && m.Fault == refusal.Error() })
	})
	isUpgraded.Store(true)
	eventually(t, "it takes part again", func() bool { return create(old, "db") == nil })
}
