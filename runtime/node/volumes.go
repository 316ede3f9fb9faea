package node

import (
	"context"
	"fmt"
	"io"

	"warren.io/warren/apis/meta"
	v1 "warren.io/warren/apis/v1"
	"warren.io/warren/runtime/client"
	"warren.io/warren/runtime/host"
	"warren.io/warren/runtime/host/backups"
	"warren.io/warren/runtime/internal/api"
	"warren.io/warren/runtime/internal/cluster"
	"warren.io/warren/runtime/membership"
	"warren.io/warren/runtime/node/hosts"
	"warren.io/warren/runtime/store"
)

// volumeData moves the data of volumes between nodes. It implements server.VolumeData.
type volumeData struct {
	dataDir   string
	hostPaths []string
	id        *membership.Self
	conns     *membership.Connections
	hosts     *hosts.Hosts
	apiStore  store.Store
	api       *api.API      // for its server, which is made later
	link      *cluster.Link // for its uplink, which is opened later
}

func (n *node) newVolumeData() volumeData {
	return volumeData{dataDir: n.DataDir, hostPaths: n.HostPaths, id: &n.id, conns: n.service.Conns, hosts: &n.hosts, apiStore: n.apiStore,
		api: n.api, link: n.link}
}

// SendVolume implements server.VolumeData. A manager passes on what another node has.
func (d volumeData) SendVolume(ctx context.Context, volume string, conn io.ReadWriter) error {
	o, err := d.apiStore.Get(ctx, meta.Key{Kind: v1.VolumeKind.Name, Name: volume})
	if err != nil {
		return err
	}
	v := o.(*v1.Volume)
	if v.Status.Node == d.id.Name {
		h, err := d.hosts.Local()
		if err != nil {
			return err
		}
		return h.SendVolume(ctx, host.Volume{Name: volume, UID: v.Metadata.UID, Made: v.Status.Made}, conn)
	}
	if d.id.IsWorker() {
		return fmt.Errorf("volume %s is on node %s: %w", volume, v.Status.Node, store.ErrNotFound)
	}
	other, err := d.fetchFrom(ctx, volume, v.Status.Node)
	if err != nil {
		return err
	}
	defer other.Close()
	go func() {
		_, _ = io.Copy(other, conn) // ends with the answer, or when the caller is gone
		_ = other.Close()
	}()
	_, err = io.Copy(conn, other)
	return err
}

// PushVolume implements server.VolumeData. A worker sends its own data over a connection that it opens.
func (d volumeData) PushVolume(ctx context.Context, volume, manager, token string) error {
	if !d.id.IsWorker() {
		return fmt.Errorf("node %s is a manager, so other nodes fetch from it: %w", d.id.Name, store.ErrNotFound)
	}
	to, err := d.link.Uplink.Dial(manager)
	if err != nil {
		return err
	}
	defer to.Close()
	conn, err := to.Volumes.DialPush(ctx, token)
	if err != nil {
		return err
	}
	err = d.SendVolume(ctx, volume, conn)
	conn.CloseWithError(err)
	return err
}

// fetch connects to the node that has the data of a volume. A worker knows only managers, which pass it on.
func (d volumeData) fetch(ctx context.Context, volume string) (io.ReadWriteCloser, error) {
	if d.id.IsWorker() {
		return d.link.Uplink.Conn.Volumes.Fetch(ctx, volume)
	}
	o, err := d.apiStore.Get(ctx, meta.Key{Kind: v1.VolumeKind.Name, Name: volume})
	if err != nil {
		return nil, err
	}
	node := o.(*v1.Volume).Status.Node
	if node == d.id.Name {
		return nil, fmt.Errorf("volume %s is already on this node", volume)
	}
	return d.fetchFrom(ctx, volume, node)
}

// fetchFrom connects a manager to another node. Nobody can connect to a worker, so it is asked to open a connection. One of an earlier release
// cannot do that.
func (d volumeData) fetchFrom(ctx context.Context, volume, node string) (io.ReadWriteCloser, error) {
	if worker := d.conns.Tunnel(node); worker != nil {
		if conn := d.awaitPush(ctx, worker, volume, node); conn != nil {
			return conn, nil
		}
	}
	other, err := d.conns.DialNode(node)
	if err != nil {
		return nil, err
	}
	return other.Volumes.Fetch(ctx, volume)
}

// awaitPush returns the connection that a worker opens, or nil.
func (d volumeData) awaitPush(ctx context.Context, worker *client.Store, volume, node string) io.ReadWriteCloser {
	token, conns, done := d.api.ExpectConn(node)
	defer done()
	ended := make(chan struct{})
	go func() {
		defer close(ended)
		_ = worker.Volumes.Push(ctx, volume, token) // errors arrive on the connection, or with the call that follows
	}()
	select {
	case conn := <-conns:
		return conn
	case <-ended:
		return nil
	}
}

// backups returns the backups of volumes on this node.
func (d volumeData) backups(h host.Snapshots) *backups.Store {
	return &backups.Store{Node: d.id.Name, Cluster: d.id.Cluster, Version: Version, DataDir: d.dataDir, HostPaths: d.hostPaths,
		Send: d.sendBackup, Snapshots: h}
}

// sendBackup has another node keep a backup. A worker reaches it through its managers.
func (d volumeData) sendBackup(ctx context.Context, node string, p host.PutBackupRequest, from func(uint32) (io.ReadCloser, error)) (string, error) {
	if d.id.IsWorker() {
		return d.link.Uplink.Conn.Host.PutBackup(client.WithNode(ctx, node), p, from)
	}
	other, err := d.conns.DialNode(node)
	if err != nil {
		return "", err
	}
	return other.Host.PutBackup(ctx, p, from)
}
