package node

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"time"

	"warren.io/warren/apis/rpc"
	"warren.io/warren/runtime/host"
	"warren.io/warren/runtime/host/backups"
	"warren.io/warren/runtime/host/containerd"
	"warren.io/warren/runtime/internal/backup/restore"
	"warren.io/warren/runtime/internal/backup/restore/staging"
	"warren.io/warren/runtime/internal/delay"
	"warren.io/warren/runtime/server"
)

// restoresOn returns the node that prepares a restore, "" for this one.
func (n *node) restoresOn(ctx context.Context, name string) (server.Restores, error) {
	if _, err := n.hosts.OfNode(ctx, name); err != nil { // which waits for a machine that has just started
		return nil, err
	}
	if name != "" && name != n.id.Name {
		other, err := n.hosts.Dial(name)
		if err != nil {
			return nil, err
		}
		return grantingRestores{other.Host, n.siteBackups.GrantFor}, nil
	}
	h, err := n.hosts.Local()
	if err != nil {
		return nil, err
	}
	local := localRestores{host: h, store: n.newVolumeData().backups(h), open: n.openBackups}
	local.store.OnKept = h.VolumesChanged
	if n.id.IsWorker() {
		return local, nil
	}
	return grantingRestores{local, n.siteBackups.GrantFor}, nil
}

func (n *node) openBackups(grant []byte, volume string) (*restore.Source, error) {
	if len(grant) == 0 {
		return nil, fmt.Errorf("node %s is a worker, and cannot read a BackupTarget by itself; ask a manager", n.id.Name)
	}
	t, key, err := n.siteBackups.OpenGrant(grant)
	if err != nil {
		return nil, err
	}
	return restore.OpenVolume(t, key, n.id.Cluster, volume), nil
}

// grantingRestores gives a node access to the backups of one volume, for one call. It replaces a grant of the caller,
// who could otherwise make the node connect to any address.
type grantingRestores struct {
	server.Restores
	grant func(ctx context.Context, target, volume string) ([]byte, error)
}

// ListRestorable implements server.Restores.
func (g grantingRestores) ListRestorable(ctx context.Context, r *rpc.ListRestorableRequest) (
	_ *rpc.ListRestorableResponse, err error) {
	if r.Grant, err = g.grant(ctx, r.GetTarget(), r.GetVolume()); err != nil {
		return nil, err
	}
	return g.Restores.ListRestorable(ctx, r)
}

// StageRestore implements server.Restores.
func (g grantingRestores) StageRestore(ctx context.Context, r *rpc.StageRestoreRequest, progress func(int64) error) (err error) {
	if r.Grant, err = g.grant(ctx, r.GetTarget(), r.GetVolume()); err != nil {
		return err
	}
	return g.Restores.StageRestore(ctx, r, progress)
}

// localRestores prepares restores on this machine.
type localRestores struct {
	host  *containerd.Host
	store *backups.Store
	open  func(grant []byte, volume string) (*restore.Source, error)
}

// RestoreRoom implements server.Restores.
func (l localRestores) RestoreRoom(_ context.Context, r *rpc.RestoreRoomRequest) (*rpc.RestoreRoomResponse, error) {
	arrived, complete := l.store.Staged(r.GetStaged())
	if complete {
		return &rpc.RestoreRoomResponse{}, nil
	}
	room, err := l.host.RoomFor(r.GetData(), r.GetBytes()-arrived, r.GetDiscard())
	return &rpc.RestoreRoomResponse{Shortage: room.Shortage, Obstacle: room.Obstacle, Current: room.Current}, err
}

// ListRestorable implements server.Restores.
func (l localRestores) ListRestorable(ctx context.Context, r *rpc.ListRestorableRequest) (*rpc.ListRestorableResponse, error) {
	source, err := l.open(r.GetGrant(), r.GetVolume())
	if err != nil {
		return nil, err
	}
	defer source.Close()
	catalog, err := source.List(ctx, "")
	if err != nil {
		return nil, err
	}
	text, err := json.Marshal(catalog)
	return &rpc.ListRestorableResponse{Json: text}, err
}

// StageRestore implements server.Restores.
func (l localRestores) StageRestore(ctx context.Context, r *rpc.StageRestoreRequest, progress func(int64) error) error {
	source, err := l.open(r.GetGrant(), r.GetVolume())
	if err != nil {
		return err
	}
	defer source.Close()
	catalog, err := source.List(ctx, "")
	if err != nil {
		return err
	}
	b, err := catalog.Choose(restore.Choice{ID: r.GetBackup()})
	if err != nil {
		return err
	}
	if r.GetStaged() == "" {
		return source.Rehearse(ctx, b)
	}
	return l.store.Stage(r.GetStaged(), append(b.Ancestors, b.About().Source()), func(dir string) error {
		return staging.Unpack(ctx, source, b, dir, time.Second, progress)
	})
}

// finishRecovery imports the images of a recovered site, which warren recover cannot do without containerd.
// The state has their ImageCopies already.
func (n *node) finishRecovery(ctx context.Context) {
	area := staging.In(n.DataDir)
	if area.Committing() { // tasks are about to use the volumes, which another attempt must not take back
		if err := area.Remove(); err != nil {
			n.Log.Error(err, "cannot clean up after the recovery")
		}
	}
	for wait := time.Minute; ; wait = min(2*wait, time.Hour) {
		err := n.importRecovered(ctx, area.ImageArchive())
		if err == nil || ctx.Err() != nil {
			return
		}
		n.hostEvent(host.Event{Warning: true, Reason: "ImagesRefused",
			Message: fmt.Sprintf("cannot import the recovered images in %s; retrying: %v", area.ImageArchive(), err)})
		if !delay.Sleep(ctx, wait) {
			return
		}
	}
}

func (n *node) importRecovered(ctx context.Context, archive string) error {
	f, err := os.Open(archive)
	if errors.Is(err, fs.ErrNotExist) {
		return nil
	}
	if err != nil {
		return err
	}
	defer f.Close()
	h, err := n.hosts.Local()
	if err != nil {
		return err
	}
	images, err := h.ImportAllPlatforms(ctx, f)
	if err != nil {
		return err
	}
	n.Log.Info("recovered images imported", "images", len(images))
	return os.Remove(archive)
}
