package node

import (
	"context"

	"warren.io/warren/apis/rpc"
	"warren.io/warren/runtime/backup"
	"warren.io/warren/runtime/internal/backup/sitebackups"
	"warren.io/warren/runtime/store"
)

func (n *node) newSiteBackups() *sitebackups.Node {
	return &sitebackups.Node{
		Version: Version, DataDir: n.DataDir, HostPaths: n.HostPaths, Log: n.Log.WithName("backups"),
		Name:      func() string { return n.id.Identity().Name },
		Cluster:   func() string { return n.id.Identity().Cluster },
		Machine:   func() (sitebackups.Machine, error) { return n.hosts.Local() },
		Dial:      n.dialBackupObjects,
		OnBackup:  n.metrics.CountBackups(),
		Store:     func() (store.Store, error) { return n.service.Store, n.link.CheckManager() },
		State:     func(ctx context.Context) (*backup.Backup, error) { return n.controlPlane.Backup(ctx) },
		IsManager: n.service.IsManager,
	}
}

// dialBackupObjects reaches the node that stores backups. A worker knows only managers, which pass its calls on.
func (n *node) dialBackupObjects(node string) (rpc.BackupObjectsClient, error) {
	if n.id.IsWorker() {
		return n.link.Uplink.Conn.Host.BackupObjects(), nil
	}
	other, err := n.service.Conns.DialNode(node)
	if err != nil {
		return nil, err
	}
	return other.Host.BackupObjects(), nil
}
