package etcd

import (
	"context"
	"errors"
	"slices"
	"sync"
	"sync/atomic"
	"testing"

	"warren.io/warren/runtime/store"
)

// TestStalledLeader blocks the two parts of etcd that wait for a disk.
func TestStalledLeader(t *testing.T) {
	for name, lockOf := range map[string]func(*node) sync.Locker{
		"log":      func(n *node) sync.Locker { return raftClockOf(n.server).mu },
		"database": func(n *node) sync.Locker { return n.server.Backend().ReadTx().(sync.Locker) },
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			c := newCluster(t, 3)
			sick := c.leader()
			other := c.nodes[(slices.Index(c.nodes, sick)+1)%len(c.nodes)]
			var leading atomic.Bool
			go func(l *Leadership) {
				_ = l.Lead(t.Context(), func(ctx context.Context, _ store.Store) error {
					leading.Store(true)
					<-ctx.Done()
					leading.Store(false)
					return nil
				})
			}(sick.Leadership)
			eventually(t, "a term", leading.Load)
			watch := sick.Store().Watch(t.Context(), c.put(sick, "before"))

			lock := lockOf(sick)
			lock.Lock()
			thaw := sync.OnceFunc(lock.Unlock)
			defer thaw()
			eventually(t, "nodes are sent away", func() bool { return sick.CheckDisk() != nil })
			_, read := sick.Store().Get(t.Context(), service("before").Key())
			eventually(t, "a stall", func() bool { return sick.CheckStalled() != nil })
			_, _, local := sick.Local().List(t.Context())
			failures := map[string]error{"read": read, "local": local, "watch": (<-watch).Err, "health": sick.Health().Err}
			for what, err := range failures {
				if !errors.Is(err, store.ErrUnavailable) {
					t.Errorf("%s = %v, want ErrUnavailable", what, err)
				}
			}
			eventually(t, "the end of the term", func() bool { return !leading.Load() })
			eventually(t, "another leader", func() bool { return other.server.Leader() != sick.server.MemberID() })
			if err := other.Members.CheckRemove(t.Context(), other.config.Name); !errors.Is(err, ErrQuorumLoss) {
				t.Errorf("removing a healthy member = %v, want ErrQuorumLoss", err)
			}
			c.put(other, "during")

			thaw()
			c.has(sick, "during")
			eventually(t, "nodes are accepted again", func() bool { return sick.CheckDisk() == nil })
		})
	}
}

// The only manager waits for a disk that is slow, and its watches go on afterwards.
func TestSlowOnlyManager(t *testing.T) {
	t.Parallel()
	c := newCluster(t, 1)
	only := c.leader()
	watch := only.Store().Watch(t.Context(), c.put(only, "before"))
	lock := raftClockOf(only.server).mu
	lock.Lock()
	thaw := sync.OnceFunc(lock.Unlock)
	defer thaw()
	eventually(t, "a long wait", func() bool {
		waited, _ := only.disk.state()
		return waited > stalledAfter
	})
	if err, age := only.CheckStalled(), only.Leadership.LeaderlessFor(); err != nil || age != 0 {
		t.Errorf("CheckStalled = %v, LeaderlessFor = %s, want neither", err, age)
	}
	thaw()
	c.put(only, "after")
	if err := (<-watch).Err; err != nil {
		t.Errorf("the watch has ended: %v", err)
	}
}
