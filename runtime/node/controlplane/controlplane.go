// Package controlplane is what only managers do: they open the cluster, admit changes, and keep its audit log.
package controlplane

import (
	"context"
	"fmt"
	"io"
	"net/netip"
	"path/filepath"
	"slices"
	"strings"

	"warren.io/warren/apis/meta"
	"warren.io/warren/apis/rpc"
	v1 "warren.io/warren/apis/v1"
	"warren.io/warren/runtime/api/server"
	"warren.io/warren/runtime/backup"
	"warren.io/warren/runtime/client"
	"warren.io/warren/runtime/cluster/leader"
	"warren.io/warren/runtime/cluster/membership"
	"warren.io/warren/runtime/control"
	"warren.io/warren/runtime/host/machine/reserve"
	"warren.io/warren/runtime/internal/idle"
	"warren.io/warren/runtime/node/agent"
	"warren.io/warren/runtime/node/cluster"
	"warren.io/warren/runtime/node/hosts"
	"warren.io/warren/runtime/node/machine/nodeops"
	"warren.io/warren/runtime/node/metrics"
	"warren.io/warren/runtime/node/part"
	"warren.io/warren/runtime/store"
	"warren.io/warren/runtime/store/etcd"
)

// ControlPlane is what only managers do. A worker has one, too, which refuses the calls of the API.
type ControlPlane struct {
	membership.Env
	Version, RunDir string
	Networks        Networks

	Link    *cluster.Link
	Events  *cluster.Events
	Service *membership.Service
	Leader  *leader.Leader
	Hosts   *hosts.Hosts
	Metrics *metrics.Metrics

	Audit      nodeops.AuditLog
	conditions *conditions
}

// Connect completes a ControlPlane before its first use.
func (m *ControlPlane) Connect() {
	m.conditions = &conditions{changed: make(chan struct{}, 1), wanted: map[string]meta.Condition{}}
	m.Audit.Log, m.Audit.Others = m.Log, m.others
}

// etcd returns the store of this manager, which has started.
func (m *ControlPlane) etcd() *etcd.Server { return m.Service.Etcd.Load() }

// AuditPart opens the audit log.
func (m *ControlPlane) AuditPart() part.Part {
	open := func(context.Context) { m.Audit.Open(filepath.Join(m.DataDir, "audit"), m.Metrics.AuditLost.Inc) }
	return part.Part{Name: "audit log", Start: part.Infallible(open), Stop: func(context.Context) error { return m.Audit.Close() }}
}

// Beat records the heartbeat of this node, which stays in memory.
func (m *ControlPlane) Beat(applied int64) {
	m.Service.Heartbeats.RecordHeartbeat(m.Name, applied)
	m.Service.SaveManagers()
}

// UnknownTasks are kept after a recovery.
func (m *ControlPlane) UnknownTasks() *agent.UnknownTasks {
	if !m.Identity().Hold {
		return nil
	}
	return &agent.UnknownTasks{Store: m.etcd().Store(), Log: m.Log, Record: m.Events.As("recover"),
		Done: func() error { return m.Update(func(id *membership.Identity) { id.Hold = false }) }}
}

// WatchStoreSpace records an event before the store of this manager is full: then it takes no more events, and clients of another manager do not
// notice.
func (m *ControlPlane) WatchStoreSpace(ctx context.Context) {
	for low := false; idle.Wait(ctx, reserve.MonitorInterval); {
		now := m.etcd().Health().SpaceWarnings
		if len(now) > 0 && !low {
			message := strings.Join(now, "; ")
			m.Log.Info("the store of this manager is nearly full", "cause", message)
			m.Events.As("store")(ctx, control.Event{About: m.Link.NodeKey(), Warning: true, Reason: "StoreNearlyFull", Message: message})
		}
		low = len(now) > 0
	}
}

// CreatesNothing reports whether a commit creates nothing that people write. A full disk need not refuse it, and it may make room.
// So may a Job without an owner, as that of warrenctl run: nothing else deletes files of a volume whose task cannot run.
func CreatesNothing(ops []store.Op) bool {
	return !slices.ContainsFunc(ops, func(op store.Op) bool {
		kind, known := v1.Kinds.ByName(op.Key.Kind)
		if job, ok := op.Object.(*v1.Job); ok && job.Metadata.Owner.UID == 0 {
			return false
		}
		return op.Verb == store.Put && op.Guard == store.Absent && known && kind.UserWrites
	})
}

// Backup returns a backup of the cluster.
func (m *ControlPlane) Backup(ctx context.Context) (*backup.Backup, error) {
	return backup.Take(ctx, m.Service.Store, m.KeysDir(), backup.Header{Warren: m.Version, Cluster: m.Cluster, Node: m.Name})
}

// SendBackup answers the API.
func (m *ControlPlane) SendBackup(ctx context.Context, w io.Writer) error {
	if _, err := m.API.Get(ctx, cluster.Key); err != nil {
		return err
	}
	b, err := m.Backup(ctx)
	if err != nil {
		return err
	}
	return b.Write(w)
}

// others returns how to reach the other managers, by name.
func (m *ControlPlane) others() map[string]func() (*client.Store, error) {
	out := map[string]func() (*client.Store, error){}
	for _, x := range m.Service.OtherMembers() {
		out[x.Name] = func() (*client.Store, error) { return m.Service.Conns.DialNode(x.Name) }
	}
	return out
}

// ReadAudit answers the API: for all managers, unless another one asks.
func (m *ControlPlane) ReadAudit(ctx context.Context, q rpc.AuditQuery, emit func(rpc.Change) error) error {
	if server.TargetNode(ctx) == m.Name {
		return m.Audit.ReadOwn(ctx, q, emit)
	}
	return m.Audit.Read(ctx, q, emit)
}

// LocateMembers finds managers that have moved, with the addresses from which the mesh hears them.
func (m *ControlPlane) LocateMembers(ctx context.Context) {
	m.Service.LocateMembers(ctx, func() map[string]netip.Addr {
		all := map[string]netip.Addr{}
		for _, p := range m.Hosts.MeshPeers() {
			if p.Endpoint.IsValid() && !p.Silent {
				all[p.Name] = p.Endpoint.Addr()
			}
		}
		return all
	})
}

// CheckStalled fails the store's line of /readyz while its disk does not respond.
func (m *ControlPlane) CheckStalled(context.Context) []rpc.Check {
	if err := m.etcd().CheckStalled(); err != nil {
		return []rpc.Check{part.Check("store", err)}
	}
	return nil
}

// CheckHardware warns if the disk of this manager may be a copy. It does no more, since a disk that was moved to a
// replacement machine looks the same.
func (m *ControlPlane) CheckHardware() {
	machine := membership.ReadHardware()
	if err := m.Update(func(id *membership.Identity) { id.RecordHardware(machine) }); err != nil {
		m.Log.Error(err, "cannot record the hardware of this node; a copy of its disk may go unnoticed")
	}
	var warning error
	if id := m.Identity(); id.MayBeCopy(machine) {
		warning = fmt.Errorf("%s; try: %s", membership.CopyWarning, membership.CopyRemedy)
		m.Log.Error(warning, "the hardware of this node has changed; it keeps running")
	}
	m.conditions.set(v1.ConditionSameHardware, "HardwareChanged", warning)
}
