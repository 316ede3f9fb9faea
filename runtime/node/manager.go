package node

import (
	"context"
	"io"
	"net/http"
	"path/filepath"
	"slices"
	"strings"
	"time"

	"github.com/go-logr/logr"

	"warren.io/warren/apis/meta"
	v1 "warren.io/warren/apis/v1"
	"warren.io/warren/runtime/backup"
	"warren.io/warren/runtime/client"
	"warren.io/warren/runtime/control"
	"warren.io/warren/runtime/etcd"
	"warren.io/warren/runtime/gitops"
	"warren.io/warren/runtime/host"
	"warren.io/warren/runtime/internal/delay"
	"warren.io/warren/runtime/internal/machine/idle"
	"warren.io/warren/runtime/membership"
	"warren.io/warren/runtime/node/agent"
	"warren.io/warren/runtime/node/auditlog"
	"warren.io/warren/runtime/node/bundles"
	"warren.io/warren/runtime/node/clusterbackup"
	"warren.io/warren/runtime/node/diskspace"
	"warren.io/warren/runtime/node/hosts"
	"warren.io/warren/runtime/node/imagecopies"
	"warren.io/warren/runtime/node/kiosk"
	"warren.io/warren/runtime/node/leader"
	"warren.io/warren/runtime/node/metrics"
	"warren.io/warren/runtime/server"
	"warren.io/warren/runtime/sets"
	"warren.io/warren/runtime/store"
)

// controlPlane is what only managers do.
type controlPlane struct {
	log             logr.Logger
	dataDir, runDir string
	networks        Networks
	id              *membership.Self
	member          *membership.Member
	secrets         *membership.Secrets
	service         *membership.Service
	leader          *leader.Leader
	hosts           *hosts.Hosts
	apiStore        *store.Deferred
	store           func() store.Store // returns nil until the data directory is open
	events          *eventRecorder
	metrics         *metrics.Metrics
	health          *healthBoard
	background      func(func())
	checkManager    func() error
	refuse          func(ctx context.Context, reason error) error

	audit   auditlog.Log
	backups clusterbackup.Scheduler
	copies  imagecopies.Copies

	conditions *conditions
}

func (n *node) newControlPlane() *controlPlane {
	m := &controlPlane{
		log: n.Log, dataDir: n.DataDir, runDir: n.RunDir, networks: n.Networks,
		id: &n.id, member: n.member, secrets: n.secrets, service: n.service, leader: n.leader, hosts: &n.hosts,
		apiStore: n.apiStore, store: func() store.Store { return n.store }, events: &n.events, metrics: n.metrics,
		health: &n.health, background: n.Go, checkManager: n.checkManager, refuse: n.refuse, conditions: newConditions(),
	}
	m.audit.Log, m.audit.Others = n.Log, m.others
	m.copies.Log, m.copies.DiskFull, m.copies.OnEvent = n.Log.WithName("images"), n.disk.Full, n.events.enqueue
	m.copies.Images, m.copies.Source = n.hosts.LocalImages, n.hosts.CopySource
	m.backups = clusterbackup.Scheduler{Config: n.Backups, Log: n.Log, Backup: m.backup, Record: n.events.as("backup"),
		SetHealth: m.conditions.setBackedUp}
	return m
}

// etcd returns the store of this manager, which has started.
func (m *controlPlane) etcd() *etcd.Server { return m.member.Etcd.Load() }

// managerParts returns the parts of a manager, which runs tasks, too.
func (n *node) managerParts() []part {
	m := n.controlPlane
	parts := []part{
		{name: "listen", start: n.api.listen},
		{name: "audit log", start: m.openAudit, stop: func(context.Context) error { return m.audit.Close() }},
		{name: "manager modes", run: loop(n.member.FollowModes)},
		{name: "primary volumes", run: loop(n.member.FollowVolumes)},
		{name: "member address", run: loop(n.member.AnnounceAddress)},
		{name: "missing managers", run: loop(n.service.SearchManagers)},
		{name: "moved managers", run: loop(m.locateMembers)},
		{name: "store disk", checks: m.checkStalled},
		{name: "address", run: loop(n.followAddress)},
		{name: "carrier", run: loop(n.followCarrier)},
		{name: "cluster", start: m.openCluster},
		{name: "leases", start: loop(func(ctx context.Context) {
			n.keepLeases(ctx, n.store, func() {})
			m.delayWriters(ctx)
		})},
		{name: "nodes", run: loop(func(ctx context.Context) { n.service.FollowNodes(ctx, n.api.Server) })},
		{name: "authority", run: loop(n.secrets.Run)},
		{name: "relay link", run: loop(n.followRelay)},
		{name: "relay token", run: n.applyRelayToken},
	}
	parts = append(parts, n.agentParts(m.unknownTasks())...)
	parts = append(parts,
		part{name: "leader", run: n.leader.Run},
		part{name: "heartbeat", run: loop(func(ctx context.Context) { n.heartbeat.run(ctx, m.beat) })},
		part{name: "image copies", run: loop(m.copies.Run)},
		part{name: "relay", run: loop(n.service.Heartbeats.Relay)},
		part{name: "certificate", run: loop(n.member.RenewCertificate)},
		part{name: "identity", run: loop(func(ctx context.Context) { n.member.RegisterKey(ctx, n.store) })},
		part{name: "backup", start: m.openBackups, run: m.backups.Run, checks: m.backups.Checks},
		part{name: "conditions", run: loop(func(ctx context.Context) { m.conditions.run(ctx, n.store, n.id.Name) })},
		part{name: "store space", run: loop(m.watchStoreSpace)},
	)
	if n.BundlesDir != "" {
		parts = append(parts, part{name: "bundles", run: func(ctx context.Context) error {
			d := bundles.Dir{Applier: m.bundleApplier(), Path: n.BundlesDir}
			return d.Run(ctx)
		}})
	}
	if n.ManifestsDir != "" {
		parts = append(parts, part{name: "manifests", run: n.followManifests})
	} else {
		m.conditions.setManifestsApplied(nil) // it may have had a directory before
	}
	return parts
}

// beat records the heartbeat of this node, which stays in memory.
func (m *controlPlane) beat(applied int64) {
	m.service.Heartbeats.RecordHeartbeat(m.id.Name, applied)
	m.member.SaveManagers()
}

func (m *controlPlane) openAudit(context.Context) error {
	m.audit.Open(filepath.Join(m.dataDir, "audit"), m.metrics.AuditLost.Inc)
	return nil
}

func (m *controlPlane) openBackups(context.Context) error {
	m.backups.Cluster, m.backups.Revision = m.id.Cluster, func() store.Revision { return m.etcd().Health().Revision }
	return nil
}

// delayWriters makes new writers of remote volumes wait after a recovery, until those that this store does not know have lost their
// leases. It returns at once.
func (m *controlPlane) delayWriters(ctx context.Context) {
	lease := m.id.Identity().Leases
	if lease == 0 {
		return
	}
	wait := v1.LeaseWait(time.Duration(lease))
	m.leader.WritersFrom = time.Now().Add(wait)
	m.background(func() {
		if !delay.Sleep(ctx, wait) {
			return
		}
		if err := m.id.Update(func(id *membership.Identity) { id.Leases = 0 }); err != nil {
			m.log.Error(err, "cannot record that the leases from before the recovery have expired; the next start waits for them again")
		}
	})
}

// unknownTasks are kept after a recovery.
func (m *controlPlane) unknownTasks() *agent.UnknownTasks {
	if !m.id.Identity().Hold {
		return nil
	}
	return &agent.UnknownTasks{Store: m.etcd().Store(), Log: m.log, Record: m.events.as("recover"),
		Done: func() error { return m.id.Update(func(id *membership.Identity) { id.Hold = false }) }}
}

// watchStoreSpace records an event before the store of this manager is full: then it takes no more events, and clients of another manager do not
// notice.
func (m *controlPlane) watchStoreSpace(ctx context.Context) {
	for low := false; idle.Wait(ctx, diskspace.Interval); {
		now := m.etcd().Health().SpaceWarnings
		if len(now) > 0 && !low {
			message := strings.Join(now, "; ")
			m.log.Info("the store of this manager is nearly full", "cause", message)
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
		Node: m.id.Name, Cluster: m.id.Cluster, KeysDir: m.id.KeysDir(), Log: m.log, Store: m.service.Store, Sets: m.sets(),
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
func (n *node) followManifests(ctx context.Context) error {
	n.imageDir.Wait(ctx)
	d := kiosk.Directory{Path: n.ManifestsDir, OnFailure: n.ManifestsOnFailure, HealthTimeout: n.ManifestsHealthTimeout,
		Decryption: n.ManifestsDecryption, Sets: n.controlPlane.sets(), Log: n.Log, Record: n.events.as("manifests"),
		FollowsImages: n.ImagesDir != "",
		SetHealth: func(err error) {
			n.health.set("manifests", err)
			n.controlPlane.conditions.setManifestsApplied(err)
		}}
	return d.Run(ctx)
}

// gitHook takes the webhook of a git server for a GitSource.
func (m *controlPlane) gitHook(ctx context.Context, name string, header http.Header, body io.Reader) error {
	if err := m.checkManager(); err != nil {
		return err
	}
	if _, err := m.apiStore.Get(ctx, clusterKey); err != nil { // the API answers before there is a store
		return err
	}
	return gitops.HandleWebhook(ctx, store.Encrypt(m.store(), &m.secrets.Keyring), m.apiStore, name, header, body)
}

// bundleAPI implements server.Bundles.
type bundleAPI struct{ controlPlane *controlPlane }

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
