package node

import (
	"context"
	"crypto/rand"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"time"

	"warren.io/warren/apis/meta"
	v1 "warren.io/warren/apis/v1"
	"warren.io/warren/controllers/events"
	"warren.io/warren/runtime/apistore"
	"warren.io/warren/runtime/membership"
	"warren.io/warren/runtime/node/nodeaddr"
	"warren.io/warren/runtime/store"
	"warren.io/warren/runtime/why"
)

// openCluster opens the store to everybody once it is known to be that of this node's cluster. A new store gets a Cluster. A store that was
// emptied or exchanged is not used: its empty list would stop every task.
func (m *controlPlane) openCluster(ctx context.Context) error {
	_, ran := os.Stat(filepath.Join(m.runDir, "containerd"))
	booted := m.id.Cluster != "" && errors.Is(ran, fs.ErrNotExist)
	m.leader.Booted = booted
	if err := m.member.YieldToTakeover(ctx, booted); err != nil {
		return err
	}
	s := store.Encrypt(m.store(), &m.secrets.Keyring)
	if err := m.awaitStore(ctx); err != nil {
		return err
	}
	cluster, err := m.cluster(ctx, s)
	if err != nil {
		return err
	}
	m.networks.logIgnored(m.log, cluster.Spec)
	switch id := cluster.Spec.ID; {
	case m.id.Cluster == "":
		save := func() error { return m.id.Update(func(x *membership.Identity) { x.Cluster = id }) }
		for err := save(); err != nil; err = save() { // there may be room on the disk later
			if err := m.pause(ctx, err); err != nil {
				return err
			}
		}
	case m.id.Cluster != id:
		return m.refuse(ctx, fmt.Errorf("%w: node %s belongs to %s, the store in %s/etcd belongs to %s; restore the right one, or run warren reset",
			membership.ErrWrongCluster, m.id.Name, m.id.Cluster, m.dataDir, id))
	}
	if rev, epoch := m.etcd().Health().Revision, m.id.Identity().Epoch; rev < epoch {
		return m.refuse(ctx, fmt.Errorf("%w: node %s was recovered at revision %d, the store in %s/etcd is from before that, at %d; restore the right one, or recover again",
			membership.ErrWrongCluster, m.id.Name, epoch, m.dataDir, rev))
	}
	// Without a majority a worker asks another manager: it must not get an old answer.
	m.service.SetStore(store.Encrypt(m.etcd().Store(), &m.secrets.Keyring), m.recorder())
	open := func() {
		m.apiStore.Open(m.admit(s))
		m.health.set("store", nil)
	}
	if !booted {
		open()
		return nil
	}
	// The store is from before this machine was switched off, and says that the node is ready.
	m.apiStore.SetReason("this machine has just started, its containers are not up yet")
	m.hosts.WhenOpen(open)
	return nil
}

// recorder records who changes what.
func (m *controlPlane) recorder() why.Recorder {
	return why.Recorder{Trace: &m.leader.Trace, NewEvent: events.Record, Now: time.Now, OnChange: m.audit.Append}
}

// admit returns the store as the API serves it. All its wrappers pass raw lists on without decoding them.
func (m *controlPlane) admit(s store.Store) store.Store {
	people := store.Admit(m.recorder().Wrap(s), v1.Kinds, time.Now)
	return store.Redact(apistore.Guard{
		Store: people, Node: m.id.Name, IsManager: m.service.IsManager, OpenSecrets: m.secrets.Prepare,
		CheckRemove: func(ctx context.Context, node string) error { return m.etcd().Members.CheckRemove(ctx, node) },
	}, v1.Kinds)
}

// awaitStore waits until a manager that joins has the Cluster from the others. One that was a member before has it, though it may be outdated.
func (m *controlPlane) awaitStore(ctx context.Context) error {
	if !m.id.HasPeers() {
		return nil
	}
	if _, err := m.etcd().Local().Get(ctx, clusterKey); err == nil || m.id.Cluster == "" {
		return nil
	}
	m.health.set("store", errors.New("is being received from the other managers"))
	m.apiStore.SetReason("the store is being received from the other managers")
	return m.wait(ctx, m.etcd().Ready())
}

// wait returns nil when done is closed, and an error if the node or its store ends first.
func (m *controlPlane) wait(ctx context.Context, done <-chan struct{}) error {
	select {
	case <-done:
		return nil
	case <-m.etcd().Done():
		return m.member.Ended(ctx, m.etcd().Err())
	case <-ctx.Done():
		return ctx.Err()
	}
}

// cluster returns the Cluster, which it makes for a new node.
func (m *controlPlane) cluster(ctx context.Context, s store.Store) (*v1.Cluster, error) {
	for {
		o, err := s.Get(ctx, clusterKey)
		switch {
		case err == nil:
			return o.(*v1.Cluster), nil
		case errors.Is(err, store.ErrUnavailable): // for now, or this manager learns just now that it was removed
			if err := m.pause(ctx, err); err != nil {
				return nil, err
			}
			continue
		case !errors.Is(err, store.ErrNotFound):
			return nil, err
		case m.id.Cluster != "":
			return nil, m.refuse(ctx, fmt.Errorf("%w: node %s belongs to %s, the store in %s/etcd is empty; restore it, or warren stop and warren recover --from BACKUP --force, or run warren reset",
				membership.ErrWrongCluster, m.id.Name, m.id.Cluster, m.dataDir))
		}
		if left, _ := os.ReadDir(filepath.Join(m.runDir, "tasks")); len(left) > 0 {
			return nil, m.refuse(ctx, fmt.Errorf("%w: tasks of an earlier node are running under %s, but %s is new; restore its previous content, or run warren reset",
				membership.ErrWrongCluster, m.runDir, m.dataDir))
		}
		if m.networks.Tasks == "" || m.networks.Services == "" {
			nodeaddr.Await(ctx, m.log)
		}
		networks, err := m.networks.choose()
		if err != nil {
			return nil, err
		}
		c := meta.New[v1.Cluster](v1.ClusterName)
		c.Spec.ID, c.Spec.TaskNetwork, c.Spec.ServiceNetwork = rand.Text()[:16], networks.Tasks, networks.Services
		c.Spec.DefaultNew()
		c.SetDefaults()
		c.Metadata.Created, c.Metadata.Generation = time.Now().UTC(), 1
		_, err = s.Commit(ctx, store.CreateOp(c))
		if errors.Is(err, store.ErrUnavailable) || errors.Is(err, store.ErrUnknown) || errors.Is(err, store.ErrNoSpace) { // a slow or full disk; it may be written all the same
			err = m.pause(ctx, err)
		}
		if err != nil && !errors.Is(err, store.ErrConflict) {
			return nil, err
		}
	}
}

// pause reports a problem and waits a moment. It fails if the store has ended.
func (m *controlPlane) pause(ctx context.Context, problem error) error {
	m.health.set("store", problem)
	m.apiStore.SetReason(problem.Error())
	over := make(chan struct{})
	t := time.AfterFunc(retryInterval, func() { close(over) })
	defer t.Stop()
	return m.wait(ctx, over)
}
