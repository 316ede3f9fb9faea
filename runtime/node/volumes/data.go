package volumes

import (
	"context"
	"fmt"
	"io"

	"warren.io/warren/apis/meta"
	v1 "warren.io/warren/apis/v1"
	"warren.io/warren/runtime/client"
	"warren.io/warren/runtime/host"
	"warren.io/warren/runtime/node/api"
	"warren.io/warren/runtime/node/cluster"
	"warren.io/warren/runtime/node/hosts"
	"warren.io/warren/runtime/store"
)

// Data moves the data of volumes between nodes. It implements server.VolumeData.
type Data struct {
	Link  *cluster.Link
	Hosts *hosts.Hosts
	Store store.Store // as people see it
	API   *api.API    // for its server, which is made later
}

// SendVolume implements server.VolumeData. A manager passes on what another node has.
func (d Data) SendVolume(ctx context.Context, volume string, conn io.ReadWriter) error {
	o, err := d.Store.Get(ctx, meta.Key{Kind: v1.VolumeKind.Name, Name: volume})
	if err != nil {
		return err
	}
	v := o.(*v1.Volume)
	if v.Status.Node == d.Link.Name {
		h, err := d.Hosts.Local()
		if err != nil {
			return err
		}
		return h.SendVolume(ctx, host.Volume{Name: volume, UID: v.Metadata.UID, Made: v.Status.Made}, conn)
	}
	if d.Link.IsWorker() {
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
func (d Data) PushVolume(ctx context.Context, volume, manager, token string) error {
	if !d.Link.IsWorker() {
		return fmt.Errorf("node %s is a manager, so other nodes fetch from it: %w", d.Link.Name, store.ErrNotFound)
	}
	to, err := d.Link.Uplink.Dial(manager)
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

// Fetch connects to the node that has the data of a volume. A worker knows only managers, which pass it on.
func (d Data) Fetch(ctx context.Context, volume string) (io.ReadWriteCloser, error) {
	if d.Link.IsWorker() {
		return d.Link.Uplink.Conn.Volumes.Fetch(ctx, volume)
	}
	o, err := d.Store.Get(ctx, meta.Key{Kind: v1.VolumeKind.Name, Name: volume})
	if err != nil {
		return nil, err
	}
	node := o.(*v1.Volume).Status.Node
	if node == d.Link.Name {
		return nil, fmt.Errorf("volume %s is already on this node", volume)
	}
	return d.fetchFrom(ctx, volume, node)
}

// fetchFrom connects a manager to another node. Nobody can connect to a worker, so it is asked to open a connection.
func (d Data) fetchFrom(ctx context.Context, volume, node string) (io.ReadWriteCloser, error) {
	if worker := d.Link.Conns.Tunnel(node); worker != nil {
		if conn := d.awaitPush(ctx, worker, volume, node); conn != nil {
			return conn, nil
		}
	}
	other, err := d.Link.Conns.DialNode(node)
	if err != nil {
		return nil, err
	}
	return other.Volumes.Fetch(ctx, volume)
}

// awaitPush returns the connection that a worker opens, or nil.
func (d Data) awaitPush(ctx context.Context, worker *client.Store, volume, node string) io.ReadWriteCloser {
	token, conns, done := d.API.ExpectConn(node)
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
