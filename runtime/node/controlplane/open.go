package controlplane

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
	"warren.io/warren/runtime/api/admission"
	"warren.io/warren/runtime/api/boundary"
	"warren.io/warren/runtime/cluster/membership"
	"warren.io/warren/runtime/cluster/removal"
	"warren.io/warren/runtime/explain/why"
	"warren.io/warren/runtime/host/network/netif"
	"warren.io/warren/runtime/manifest/customkinds"
	"warren.io/warren/runtime/manifest/unfilled"
	"warren.io/warren/runtime/node/cluster"
	"warren.io/warren/runtime/store"
)

// retryInterval is the wait before the store is tried again.
const retryInterval = time.Second

// Open opens the store to everybody once it is known to be that of this node's cluster. A new store gets a Cluster. A store that was
// emptied or exchanged is not used: its empty list would stop every task.
func (m *ControlPlane) Open(ctx context.Context) error {
	_, ran := os.Stat(filepath.Join(m.RunDir, "containerd"))
	booted := m.Cluster != "" && errors.Is(ran, fs.ErrNotExist)
	m.Leader.Booted = booted
	if err := m.Service.YieldToTakeover(ctx, booted); err != nil {
		return err
	}
	if err := m.Service.AwaitOldWorkers(ctx); err != nil {
		return err
	}
	m.Service.RecordRelease()
	s := store.Encrypt(m.Link.Store, &m.Service.Secrets.Keyring)
	if err := m.awaitStore(ctx); err != nil {
		return err
	}
	c, err := m.cluster(ctx, s)
	if err != nil {
		return err
	}
	m.Networks.logIgnored(m.Log, c.Spec)
	switch id := c.Spec.ID; {
	case m.Cluster == "":
		save := func() error { return m.Update(func(x *membership.Identity) { x.Cluster = id }) }
		for err := save(); err != nil; err = save() { // there may be room on the disk later
			if err := m.pause(ctx, err); err != nil {
				return err
			}
		}
	case m.Cluster != id:
		return m.Link.Refuse(ctx, fmt.Errorf("%w: node %s belongs to %s, the store in %s/etcd belongs to %s; restore the right one, or run warren reset",
			membership.ErrWrongCluster, m.Name, m.Cluster, m.DataDir, id))
	}
	if rev, epoch := m.etcd().Health().Revision, m.Identity().Epoch; rev < epoch {
		return m.Link.Refuse(ctx, fmt.Errorf("%w: node %s was recovered at revision %d, the store in %s/etcd is from before that, at %d; restore the right one, or recover again",
			membership.ErrWrongCluster, m.Name, epoch, m.DataDir, rev))
	}
	// Without a majority a worker asks another manager: it must not get an old answer.
	m.Service.SetStore(m.Service.Secrets.Encrypt(m.Service.GuardRemovals(m.etcd().Store())), m.recorder())
	open := func() {
		m.API.Open(m.admit(s, m.Service.AwaitLeft))
		m.SetHealth("store", nil)
	}
	if !booted {
		open()
		return nil
	}
	// The store is from before this machine was switched off, and says that the node is ready.
	m.API.SetReason("this machine has just started, its containers are not up yet")
	m.Hosts.WhenOpen(open)
	return nil
}

// recorder records who changes what.
func (m *ControlPlane) recorder() why.Recorder {
	return why.Recorder{Trace: &m.Leader.Trace, NewEvent: events.Record, Now: time.Now, OnChange: m.Audit.Append}
}

// RecordExposure records what former managers can learn from a backup of the state to a target.
func (m *ControlPlane) RecordExposure(ctx context.Context, target string) error {
	return removal.Recorder{Sealed: m.Link.Store, Log: m.Log}.RecordBackup(ctx, target)
}

// Admit returns the store as the API serves it. All its wrappers pass raw lists on without decoding them.
func (m *ControlPlane) Admit(s store.Store) store.Store { return m.admit(s, nil) }

// admit takes awaitLeft only for the API, since the leader's controllers would wait for themselves.
func (m *ControlPlane) admit(s store.Store, awaitLeft func(context.Context, string) error) store.Store {
	s = removal.Recorder{Store: s, Sealed: m.Link.Store, Log: m.Log}
	isAPI := awaitLeft != nil
	bounded := boundary.Bounds{Store: m.recorder().Wrap(s), Refuses: isAPI, Tracker: &boundary.Tracker{Store: s}}
	people := store.Admit(customkinds.Guard(boundary.Recorder{Store: bounded}), v1.Kinds, time.Now)
	people = boundary.Confiner{Store: people}
	if isAPI { // a rollback may bring back a variable, so sets check only their new revisions
		people = unfilled.Guard{Store: people}
	}
	return store.Redact(admission.Guard{
		Store: people, Node: m.Name, IsManager: m.Service.IsManager, OpenSecrets: m.Service.Secrets.Prepare, AwaitLeft: awaitLeft,
		CheckRemove: func(ctx context.Context, node string) error { return m.etcd().Members.CheckRemove(ctx, node) },
	}, v1.Kinds)
}

// awaitStore waits until a manager that joins has the Cluster from the others. One that was a member before has it, though it may be outdated.
func (m *ControlPlane) awaitStore(ctx context.Context) error {
	if !m.HasPeers() {
		return nil
	}
	if _, err := m.etcd().Local().Get(ctx, cluster.Key); err == nil || m.Cluster == "" {
		return nil
	}
	m.SetHealth("store", errors.New("is being received from the other managers"))
	m.API.SetReason("the store is being received from the other managers")
	return m.Link.Wait(ctx, m.etcd().Ready())
}

// cluster returns the Cluster, which it makes for a new node.
func (m *ControlPlane) cluster(ctx context.Context, s store.Store) (*v1.Cluster, error) {
	for {
		o, err := s.Get(ctx, cluster.Key)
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
		case m.Cluster != "":
			return nil, m.Link.Refuse(ctx, fmt.Errorf("%w: node %s belongs to %s, the store in %s/etcd is empty; restore it, or warren stop and warren recover --from BACKUP --force, or run warren reset",
				membership.ErrWrongCluster, m.Name, m.Cluster, m.DataDir))
		}
		if left, _ := os.ReadDir(filepath.Join(m.RunDir, "tasks")); len(left) > 0 {
			return nil, m.Link.Refuse(ctx, fmt.Errorf("%w: tasks of an earlier node are running under %s, but %s is new; restore its previous content, or run warren reset",
				membership.ErrWrongCluster, m.RunDir, m.DataDir))
		}
		if m.Networks.Tasks == "" || m.Networks.Services == "" {
			netif.AwaitNodeAddress(ctx, m.Log)
		}
		networks, err := m.Networks.choose()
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
func (m *ControlPlane) pause(ctx context.Context, problem error) error {
	m.SetHealth("store", problem)
	m.API.SetReason(problem.Error())
	over := make(chan struct{})
	t := time.AfterFunc(retryInterval, func() { close(over) })
	defer t.Stop()
	return m.Link.Wait(ctx, over)
}
