// Package backups writes the backup files of the cluster's state, and restores volumes from a target.
package backups

import (
	"context"
	"encoding/json"
	"fmt"
	"os"
	"time"

	"github.com/go-logr/logr"

	"warren.io/warren/apis/rpc"
	"warren.io/warren/runtime/addons/backups/restore"
	"warren.io/warren/runtime/addons/backups/restore/staging"
	"warren.io/warren/runtime/addons/backups/sitebackups"
	"warren.io/warren/runtime/addons/backups/volumefiles"
	"warren.io/warren/runtime/api/server"
	"warren.io/warren/runtime/host"
	"warren.io/warren/runtime/host/containers"
	"warren.io/warren/runtime/internal/chans"
	"warren.io/warren/runtime/internal/delay"
	"warren.io/warren/runtime/internal/osfile"
	"warren.io/warren/runtime/node/cluster"
	"warren.io/warren/runtime/node/hosts"
)

// Restores prepares the restores of volumes, and finishes the recovery of a site.
type Restores struct {
	Log     logr.Logger
	Link    *cluster.Link
	Hosts   *hosts.Hosts
	Events  *cluster.Events
	Files   func(host.Snapshots) *volumefiles.Store
	Targets *sitebackups.Node
}

// On returns the node that prepares a restore, "" for this one.
func (x Restores) On(ctx context.Context, name string) (server.Restores, error) {
	if _, err := x.Hosts.OfNode(ctx, name); err != nil { // which waits for a machine that has just started
		return nil, err
	}
	if name != "" && name != x.Link.Name {
		other, err := x.Hosts.Dial(name)
		if err != nil {
			return nil, err
		}
		return grantingRestores{other.Host, x.Targets}, nil
	}
	h, err := x.Hosts.Local()
	if err != nil {
		return nil, err
	}
	local := localRestores{host: h, store: x.Files(h), open: x.openBackups}
	local.store.OnKept = h.VolumesChanged
	if x.Link.IsWorker() {
		return local, nil
	}
	return grantingRestores{local, x.Targets}, nil
}

func (x Restores) openBackups(grant []byte, volume string) (*restore.Source, error) {
	if len(grant) == 0 {
		return nil, fmt.Errorf("node %s is a worker, and cannot read a BackupTarget by itself; ask a manager", x.Link.Name)
	}
	t, key, err := x.Targets.OpenGrant(grant)
	if err != nil {
		return nil, err
	}
	return restore.OpenVolume(t, key, x.Link.Cluster, volume), nil
}

// grantingRestores gives a node access to the backups of one volume, for one call. It replaces a grant of the caller,
// who could otherwise make the node connect to any address.
type grantingRestores struct {
	server.Restores
	targets *sitebackups.Node
}

// ListRestorable implements server.Restores.
func (g grantingRestores) ListRestorable(ctx context.Context, r *rpc.ListRestorableRequest) (
	_ *rpc.ListRestorableResponse, err error) {
	if r.Grant, err = g.targets.GrantFor(ctx, r.GetTarget(), r.GetVolume()); err != nil {
		return nil, err
	}
	list, err := g.Restores.ListRestorable(ctx, r)
	var found restore.Catalog
	isEmpty := err == nil && json.Unmarshal(list.GetJson(), &found) == nil && len(found.Backups)+len(found.Unreadable) == 0
	if isEmpty { // a manager looks, since a worker may see only its own series
		err = g.targets.CheckNamesakes(ctx, r.GetGrant())
	}
	return list, err
}

// StageRestore implements server.Restores.
func (g grantingRestores) StageRestore(ctx context.Context, r *rpc.StageRestoreRequest, progress func(int64) error) (err error) {
	if r.Grant, err = g.targets.GrantFor(ctx, r.GetTarget(), r.GetVolume()); err != nil {
		return err
	}
	return g.Restores.StageRestore(ctx, r, progress)
}

// localRestores prepares restores on this machine.
type localRestores struct {
	host  *containers.Host
	store *volumefiles.Store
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
	_ = source.Hold(ctx, b) // for other nodes that write the series; this one knows of its restores
	if r.GetStaged() == "" {
		return source.Rehearse(ctx, b)
	}
	return l.store.Stage(r.GetStaged(), append(b.Ancestors, b.About().Source()), func(dir string) error {
		return staging.Unpack(ctx, source, b, dir, time.Second, progress)
	})
}

// FinishRecovery imports the images of a recovered site, which warren recover cannot do without containerd.
// The state has their ImageCopies already.
func (x Restores) FinishRecovery(ctx context.Context) {
	area := staging.In(x.Link.DataDir)
	if area.Committing() { // tasks are about to use the volumes, which another attempt must not take back
		if err := area.Remove(); err != nil {
			x.Log.Error(err, "cannot clean up after the recovery")
		}
	}
	for wait := time.Minute; ; wait = min(2*wait, time.Hour) {
		err := x.importRecovered(ctx, area.ImageArchive())
		if !chans.IsClosed(x.Targets.Recovered) { // also after a failure, which backups have to report
			close(x.Targets.Recovered)
		}
		if err == nil || ctx.Err() != nil {
			return
		}
		x.Events.Enqueue(host.Event{Warning: true, Reason: "ImagesRefused",
			Message: fmt.Sprintf("cannot import the recovered images in %s; retrying: %v", area.ImageArchive(), err)})
		if !delay.Sleep(ctx, wait) {
			return
		}
	}
}

// ImportsRecovered reports whether the first attempt to import the images of a recovered site is still to end.
func (x Restores) ImportsRecovered() bool {
	_, err := os.Stat(staging.In(x.Link.DataDir).ImageArchive())
	return err == nil && !chans.IsClosed(x.Targets.Recovered)
}

func (x Restores) importRecovered(ctx context.Context, archive string) error {
	f, err := os.Open(archive)
	if err != nil {
		return osfile.IgnoreMissing(err)
	}
	defer f.Close()
	h, err := x.Hosts.Local()
	if err != nil {
		return err
	}
	images, err := h.ImportAllPlatforms(ctx, f)
	if err != nil {
		return err
	}
	x.Log.Info("recovered images imported", "images", len(images))
	return os.Remove(archive)
}
