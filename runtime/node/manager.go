package node

import (
	"context"
	"io"
	"net/http"
	"path/filepath"
	"slices"
	"strings"
	"time"

	"warren.io/warren/apis/meta"
	v1 "warren.io/warren/apis/v1"
	"warren.io/warren/runtime/backup"
	"warren.io/warren/runtime/client"
	"warren.io/warren/runtime/control"
	"warren.io/warren/runtime/etcd"
	"warren.io/warren/runtime/gitops"
	"warren.io/warren/runtime/host"
	"warren.io/warren/runtime/internal/delay"
	"warren.io/warren/runtime/membership"
	"warren.io/warren/runtime/node/agent"
	"warren.io/warren/runtime/node/auditlog"
	"warren.io/warren/runtime/node/bundles"
	"warren.io/warren/runtime/node/clusterbackup"
	"warren.io/warren/runtime/node/diskspace"
	"warren.io/warren/runtime/node/imagecopies"
	"warren.io/warren/runtime/node/kiosk"
	"warren.io/warren/runtime/server"
	"warren.io/warren/runtime/sets"
	"warren.io/warren/runtime/store"
)

// controlPlane has the parts that only managers run.
type controlPlane struct {
	*node
	audit   auditlog.Log
	backups clusterbackup.Scheduler
	copies  imagecopies.Copies
}

func (n *node) newControlPlane() *controlPlane {
	m := &controlPlane{node: n}
	m.audit.Log, m.audit.Others = n.Log, m.others
	m.copies.Log, m.copies.DiskFull, m.copies.OnEvent = n.Log.WithName("images"), n.disk.Full, n.events.enqueue
	m.copies.Images = func() (host.Images, error) { return n.hosts.Local() }
	m.backups = clusterbackup.Scheduler{Config: n.Backups, Log: n.Log, Backup: m.backup, Record: n.events.as("backup")}
	return m
}

// etcd returns the store of this manager, which has started.
func (m *controlPlane) etcd() *etcd.Server { return m.member.Etcd.Load() }

// parts returns the parts of a manager, which runs tasks, too.
func (m *controlPlane) parts() []part {
	parts := []part{
		{name: "listen", start: m.api.listen},
		{name: "audit log", start: m.openAudit, stop: func(context.Context) error { return m.audit.Close() }},
		{name: "member address", run: loop(m.member.AnnounceAddress)},
		{name: "missing managers", run: loop(m.service.SearchManagers)},
		{name: "address", run: loop(m.followAddress)},
		{name: "cluster", start: m.openCluster},
		{name: "leases", start: m.openLeases},
		{name: "nodes", run: loop(func(ctx context.Context) { m.service.FollowNodes(ctx, m.api.Server) })},
		{name: "authority", run: loop(m.secrets.Run)},
	}
	parts = append(parts, m.agentParts(m.unknownTasks())...)
	parts = append(parts,
		part{name: "leader", run: m.leader.Run},
		part{name: "heartbeat", run: loop(func(ctx context.Context) { m.heartbeat.run(ctx, m.beat) })},
		part{name: "image copies", run: loop(m.copies.Run)},
		part{name: "relay", run: loop(m.service.Heartbeats.Relay)},
		part{name: "certificate", run: loop(m.member.RenewCertificate)},
		part{name: "identity", run: loop(func(ctx context.Context) { m.member.RegisterKey(ctx, m.store) })},
		part{name: "backup", start: m.openBackups, run: m.backups.Run, checks: m.backups.Checks},
		part{name: "store space", run: loop(m.watchStoreSpace)},
	)
	if m.BundlesDir != "" {
		parts = append(parts, part{name: "bundles", run: func(ctx context.Context) error {
			d := bundles.Dir{Applier: m.bundleApplier(), Path: m.BundlesDir}
			return d.Run(ctx)
		}})
	}
	if m.ManifestsDir != "" {
		parts = append(parts, part{name: "manifests", run: m.followManifests})
	}
	return parts
}

// beat records the heartbeat of this node, which stays in memory.
func (m *controlPlane) beat(applied int64) {
	m.service.Heartbeats.RecordHeartbeat(m.id.Name, applied)
	m.member.SaveManagers()
}

func (m *controlPlane) openAudit(context.Context) error {
	m.audit.Open(filepath.Join(m.DataDir, "audit"), m.metrics.AuditLost.Inc)
	return nil
}

func (m *controlPlane) openBackups(context.Context) error {
	m.backups.Cluster, m.backups.Revision = m.id.Cluster, func() store.Revision { return m.etcd().Health().Revision }
	return nil
}

// openLeases lets tasks go on that are the only writers of remote volumes. After a recovery, new ones wait until those that this store does not
// know have lost their leases.
func (m *controlPlane) openLeases(ctx context.Context) error {
	m.keepLeases(ctx, m.store, func() {})
	lease := m.id.Identity().Leases
	if lease == 0 {
		return nil
	}
	wait := v1.LeaseWait(time.Duration(lease))
	m.leader.WritersFrom = time.Now().Add(wait)
	m.Go(func() {
		if !delay.Sleep(ctx, wait) {
			return
		}
		if err := m.id.Update(func(id *membership.Identity) { id.Leases = 0 }); err != nil {
			m.Log.Error(err, "cannot save that the leases from before the recovery are over; the next start waits for them again")
		}
	})
	return nil
}

// unknownTasks are kept after a recovery.
func (m *controlPlane) unknownTasks() *agent.UnknownTasks {
	if !m.id.Identity().Hold {
		return nil
	}
	return &agent.UnknownTasks{Store: m.etcd().Store(), Log: m.Log, Record: m.events.as("recover"),
		Done: func() error { return m.id.Update(func(id *membership.Identity) { id.Hold = false }) }}
}

// watchStoreSpace records an event before the store of this manager is full: then it takes no more events, and clients of another manager do not
// notice.
func (m *controlPlane) watchStoreSpace(ctx context.Context) {
	for low := false; delay.Sleep(ctx, diskspace.Interval); {
		now := m.etcd().Health().SpaceWarnings
		if len(now) > 0 && !low {
			message := strings.Join(now, "; ")
			m.Log.Info("the store of this manager is nearly full", "cause", message)
			m.events.record(ctx, "store", control.Event{About: meta.Key{Kind: v1.NodeKind.Name, Name: m.id.Name}, Warning: true, Reason: "StoreNearlyFull", Message: message})
		}
		low = len(now) > 0
	}
}

// createsNothing reports whether a commit creates nothing that people write. A full disk need not refuse it, and it may make room.
func createsNothing(ops []store.Op) bool {
	return !slices.ContainsFunc(ops, func(op store.Op) bool {
		kind, known := v1.Kinds.ByName(op.Key.Kind)
		return op.Verb == store.Put && op.Guard == store.Absent && known && kind.UserWrites
	})
}

func (m *controlPlane) backup(ctx context.Context) (*backup.Backup, error) {
	return clusterbackup.New(ctx, m.service.Store, m.id.KeysDir(), backup.Header{Warren: Version, Cluster: m.id.Cluster, Node: m.id.Name})
}

// sendBackup answers the API.
func (m *controlPlane) sendBackup(ctx context.Context, w io.Writer) error {
	if _, err := m.apiStore.Get(ctx, clusterKey); err != nil {
		return err
	}
	b, err := m.backup(ctx)
	if err != nil {
		return err
	}
	return b.Write(w)
}

// others returns how to reach the other managers, by name.
func (m *controlPlane) others() map[string]func() (*client.Store, error) {
	out := map[string]func() (*client.Store, error){}
	for _, x := range m.member.OtherMembers() {
		out[x.Name] = func() (*client.Store, error) { return m.service.Conns.DialNode(x.Name) }
	}
	return out
}

// readAudit answers the API: for all managers, unless another one asks.
func (m *controlPlane) readAudit(ctx context.Context, q server.AuditQuery, emit func(server.Change) error) error {
	if server.TargetNode(ctx) == m.id.Name {
		return m.audit.ReadOwn(ctx, q, emit)
	}
	return m.audit.Read(ctx, q, emit)
}

func (m *controlPlane) bundleApplier() bundles.Applier {
	return bundles.Applier{
		Node: m.id.Name, Cluster: m.id.Cluster, KeysDir: m.id.KeysDir(), Log: m.Log, Store: m.service.Store, Sets: m.sets(),
		Images: func() (host.ContentStore, error) {
			h, err := m.hosts.Local()
			return importingHost{h, m.hosts.ImageRecords}, err
		}, Dial: m.service.Conns.DialNode, Record: m.events.as("bundles"),
	}
}

// sets returns where the sources of this manager submit their revisions.
func (m *controlPlane) sets() sets.Store {
	return sets.Store{Store: m.service.Store, Admit: m.admit, OpenSecrets: m.secrets.Prepare, Node: m.id.Name, Now: time.Now}
}

// followManifests submits what --manifests says, after the first look at the images.
func (m *controlPlane) followManifests(ctx context.Context) error {
	m.imageDir.Wait(ctx)
	d := kiosk.Directory{Path: m.ManifestsDir, OnFailure: m.ManifestsOnFailure, HealthTimeout: m.ManifestsHealthTimeout, Sets: m.sets(), Log: m.Log,
		SetHealth: func(err error) { m.health.set("manifests", err) }, Record: m.events.as("manifests")}
	return d.Run(ctx)
}

// gitHook takes the webhook of a git server for a GitSource.
func (m *controlPlane) gitHook(ctx context.Context, name string, header http.Header, body io.Reader) error {
	if err := m.checkManager(); err != nil {
		return err
	}
	return gitops.HandleWebhook(ctx, store.Encrypt(m.store, &m.secrets.Keyring), m.apiStore, name, header, body)
}

// bundleAPI implements server.Bundles.
type bundleAPI struct{ *controlPlane }

// ApplyBundle implements server.Bundles.
func (b bundleAPI) ApplyBundle(ctx context.Context, from io.Reader) (server.AppliedBundle, error) {
	if err := b.controlPlane.checkManager(); err != nil {
		return server.AppliedBundle{}, err
	}
	a := b.controlPlane.bundleApplier()
	return a.Apply(ctx, from)
}

// ExportImages implements server.Bundles.
func (b bundleAPI) ExportImages(ctx context.Context, w io.Writer, images, without []string) error {
	h, err := b.controlPlane.hosts.Local()
	if err != nil {
		return err
	}
	return h.ExportImages(ctx, w, images, without)
}
