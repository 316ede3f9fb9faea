package addons

import (
	"context"
	"io"

	"warren.io/warren/apis/meta"
	v1 "warren.io/warren/apis/v1"
	controllers "warren.io/warren/controllers/addons/backups"
	"warren.io/warren/controllers/addons/backups/backupseries"
	"warren.io/warren/runtime/addons/backups"
	"warren.io/warren/runtime/addons/backups/sitebackups"
	"warren.io/warren/runtime/addons/backups/volumefiles"
	"warren.io/warren/runtime/api/server"
	"warren.io/warren/runtime/client"
	"warren.io/warren/runtime/cluster/leader"
	"warren.io/warren/runtime/control"
	"warren.io/warren/runtime/encryption"
	"warren.io/warren/runtime/host"
	"warren.io/warren/runtime/host/containers"
	"warren.io/warren/runtime/node"
	"warren.io/warren/runtime/node/agent"
	"warren.io/warren/runtime/node/metrics"
	"warren.io/warren/runtime/node/part"
	"warren.io/warren/runtime/store"
)

// newBackups backs up a site to its BackupTargets, and the state and single volumes to files. It also restores volumes.
func newBackups(n *node.Node) node.Addon {
	b := &backupParts{Node: n, targets: newSiteBackups(n)}
	b.restores = backups.Restores{Log: n.Log, Link: n.Link, Hosts: &n.Hosts, Events: n.Events, Files: b.volumeFiles, Targets: b.targets}
	b.stateFiles = backups.FileScheduler{Schedule: n.Backups, Log: n.Log, Backup: n.ControlPlane.Backup, Record: n.Events.As("backup"),
		SetHealth: func(err error) { n.ControlPlane.SetCondition(v1.ConditionBackedUp, "BackupFailed", err) }}
	n.Metrics.Registry.MustRegister(metrics.BackupAge(b.stateFiles.Current))
	n.ImportsRecovered = b.restores.ImportsRecovered
	n.VolumeBackups = func(h *containers.Host) host.VolumeBackups {
		files := b.volumeFiles(h)
		files.OnKept = h.VolumesChanged
		return files
	}
	return node.Addon{
		Contracts: control.ContractsOf(controllers.Targets{}, &controllers.Files{}, &backupseries.Controller{}),
		Leader: func(leader.Term) []control.Controller {
			return []control.Controller{controllers.Targets{Unlock: sitebackups.Unlock, Epoch: n.Self.Identity().BackupEpoch(),
				Seal: encryption.SealForNode, Intact: encryption.Intact}}
		},
		Agent: agent.Addon{Controllers: b.controllers},
		Parts: b.parts,
		API:   func(c *server.Config) { c.BackupObjects, c.Restores = b.targets.Objects(), b.restores.On },
	}
}

type backupParts struct {
	*node.Node
	targets    *sitebackups.Node
	restores   backups.Restores
	stateFiles backups.FileScheduler
}

func newSiteBackups(n *node.Node) *sitebackups.Node {
	return &sitebackups.Node{
		Version: node.Version, DataDir: n.DataDir, HostPaths: n.HostPaths, AllowedPaths: &n.Settings.HostPaths, Log: n.Log.WithName("backups"),
		Name:        func() string { return n.Self.Identity().Name },
		Cluster:     func() string { return n.Self.Identity().Cluster },
		Machine:     func() (sitebackups.Machine, error) { return n.Hosts.Local() },
		Dial:        n.Link.DialBackupObjects,
		Decrypt:     n.Agent.Decrypt,
		OnBackup:    n.Metrics.CountBackups(),
		Store:       func() (store.Store, error) { return n.Service.Store, n.Link.CheckManager() },
		State:       n.ControlPlane.Backup,
		BeforeState: n.ControlPlane.RecordExposure,
		Succession:  n.Member,
		IsManager:   n.Service.IsManager,
		Recovered:   make(chan struct{}),
	}
}

func (b *backupParts) parts() []part.Part {
	all := []part.Part{part.Loop("recovery", b.restores.FinishRecovery)}
	if b.Self.IsWorker() || b.Self.IsRehearsal() {
		return all
	}
	s := &b.stateFiles
	s.Cluster, s.Revision = b.Self.Cluster, func() store.Revision { return b.Member.Etcd.Load().Health().Revision }
	return append(all, part.Part{Name: "backup", Run: s.Run, Checks: s.Checks})
}

func (b *backupParts) controllers(ctx context.Context, a *agent.Agent) []control.Controller {
	own := b.volumeFiles(a.Host())
	scheduler := &volumefiles.Scheduler{
		Store: *own, Log: b.Log.WithName("backups"), OpenSecret: a.Decrypt, OnChange: a.Waker(controllers.FilesName),
		Background: func(do func(context.Context)) { a.Go(func() { do(ctx) }) },
	}
	b.Metrics.Registry.MustRegister(metrics.VolumeBackupFailures(scheduler.Failures))
	a.Go(func() {
		if err := own.CleanUp(ctx, func(data string) bool { return b.mayHaveBackups(ctx, data) }); err != nil {
			b.Log.Error(err, "cannot remove the leftovers of volume backups")
		}
	})
	all := []control.Controller{&backupseries.Controller{Node: b.Self.Name, Host: b.targets}}
	if b.Self.IsRehearsal() { // the directory of a volume's backup files may be on a server, and a schedule prunes it
		return all
	}
	return append(all, &controllers.Files{Node: b.Self.Name, Host: scheduler})
}

// mayHaveBackups reports whether data belongs to a volume with scheduled backups. A worker without a manager does not
// know all volumes: then it may.
func (b *backupParts) mayHaveBackups(ctx context.Context, data string) bool {
	name, uid := v1.ParseDataID(data)
	o, err := b.Link.Store.Get(ctx, meta.Key{Kind: v1.VolumeKind.Name, Name: name})
	if err != nil {
		return true
	}
	v := o.(*v1.Volume)
	_, scheduled := v.Spec.Backup.Source()
	return scheduled && v.Metadata.UID == uid
}

// volumeFiles returns the backup files of the volumes on this node.
func (b *backupParts) volumeFiles(h host.Snapshots) *volumefiles.Store {
	return &volumefiles.Store{Node: b.Self.Name, Cluster: b.Self.Cluster, Version: node.Version, DataDir: b.DataDir,
		HostPaths: b.HostPaths, AllowedPaths: &b.Settings.HostPaths, Send: b.sendBackup, Snapshots: h}
}

// sendBackup has another node keep a backup. A worker reaches it through its managers.
func (b *backupParts) sendBackup(ctx context.Context, to string, p host.PutBackupRequest, from func(uint32) (io.ReadCloser, error)) (string, error) {
	if b.Link.IsWorker() {
		return b.Link.Uplink.Conn.Host.PutBackup(client.WithNode(ctx, to), p, from)
	}
	other, err := b.Link.Conns.DialNode(to)
	if err != nil {
		return "", err
	}
	return other.Host.PutBackup(ctx, p, from)
}
