package server

import (
	"context"
	"errors"
	"fmt"
	"io"
	"sync"

	"google.golang.org/grpc"

	"warren.io/warren/apis/meta"
	"warren.io/warren/apis/rpc"
	v1 "warren.io/warren/apis/v1"
	"warren.io/warren/runtime/api/access"
	"warren.io/warren/runtime/host"
	"warren.io/warren/runtime/store"
)

// volumesServer implements the Volumes service.
type volumesServer struct {
	rpc.UnimplementedVolumesServer
	*Server
}

// host returns the machine that has a volume, and what the volume is called there.
func (v volumesServer) host(ctx context.Context, volume string) (context.Context, host.Snapshots, string, error) {
	switch {
	case v.machines.Hosts == nil:
		return ctx, nil, "", notServed("snapshots")
	case volume == "":
		return ctx, nil, "", rpc.Invalid("a volume is required")
	}
	return v.machines.OfVolume(ctx, volume, TargetNode(ctx))
}

// Snapshot implements the API.
func (v volumesServer) Snapshot(r *rpc.SnapshotRequest, out grpc.ServerStreamingServer[rpc.SnapshotResponse]) error {
	return v.snapshot(r, out, host.Snapshots.Snapshot)
}

// RestoreSnapshot implements the API.
func (v volumesServer) RestoreSnapshot(r *rpc.SnapshotRequest, out grpc.ServerStreamingServer[rpc.SnapshotResponse]) error {
	if r.GetName() == "" {
		return rpc.Invalid("a snapshot is required")
	}
	if err := v.checkMajority(out.Context()); err != nil {
		return err
	}
	return v.snapshot(r, out, host.Snapshots.RestoreSnapshot)
}

// snapshot sends the progress, and then the snapshot. It ends when the caller is gone.
func (v volumesServer) snapshot(r *rpc.SnapshotRequest, out grpc.ServerStreamingServer[rpc.SnapshotResponse],
	run func(h host.Snapshots, ctx context.Context, volume, name string, progress func(int64)) (host.Snapshot, error)) error {
	ctx, done := v.life.with(out.Context())
	defer done()
	ctx, h, volume, err := v.host(host.WithAlone(ctx, r.GetAlone()), r.GetVolume())
	if err != nil {
		return err
	}
	made, err := run(h, ctx, volume, r.GetName(), func(n int64) { _ = out.Send(&rpc.SnapshotResponse{Done: n}) })
	if err != nil {
		return err
	}
	return out.Send(&rpc.SnapshotResponse{Snapshot: rpc.ToSnapshot(made)})
}

// ListSnapshots implements the API.
func (v volumesServer) ListSnapshots(ctx context.Context, r *rpc.ListSnapshotsRequest) (*rpc.ListSnapshotsResponse, error) {
	ctx, h, volume, err := v.host(ctx, r.GetVolume())
	if err != nil {
		return nil, err
	}
	all, err := h.ListSnapshots(ctx, volume)
	if err != nil {
		return nil, err
	}
	m := &rpc.ListSnapshotsResponse{}
	for _, one := range all {
		m.Snapshots = append(m.Snapshots, rpc.ToSnapshot(one))
	}
	return m, nil
}

// RemoveSnapshot implements the API.
func (v volumesServer) RemoveSnapshot(ctx context.Context, r *rpc.SnapshotRequest) (*rpc.RemoveSnapshotResponse, error) {
	ctx, h, volume, err := v.host(host.WithAlone(ctx, r.GetAlone()), r.GetVolume())
	if err != nil {
		return nil, err
	}
	return &rpc.RemoveSnapshotResponse{}, h.RemoveSnapshot(ctx, volume, r.GetName())
}

// volumeDataServer implements the VolumeData service.
type volumeDataServer struct {
	rpc.UnimplementedVolumeDataServer
	*Server
}

// HasData implements the API.
func (v volumeDataServer) HasData(ctx context.Context, r *rpc.DataRequest) (*rpc.HasDataResponse, error) {
	h, err := v.machines.ofNode(ctx, "volumes")
	if err != nil {
		return nil, err
	}
	s, err := h.HasData(ctx, r.GetData())
	m := &rpc.HasDataResponse{Exists: s.Exists, StartedEmpty: max(s.StartedEmpty.Unix(), 0), Others: s.Others}
	if s.Root != nil {
		m.Root = &rpc.Ownership{Uid: s.Root.UID, Gid: s.Root.GID, Mode: s.Root.Mode}
	}
	return m, err
}

// RemoveKept implements the API.
func (v volumeDataServer) RemoveKept(ctx context.Context, r *rpc.DataRequest) (*rpc.RemoveKeptResponse, error) {
	h, err := v.machines.ofNode(ctx, "volumes")
	if err != nil {
		return nil, err
	}
	return &rpc.RemoveKeptResponse{}, h.RemoveKept(ctx, r.GetData())
}

// CompareUpload implements the API.
func (v volumeDataServer) CompareUpload(ctx context.Context, r *rpc.CompareUploadRequest) (*rpc.CompareUploadResponse, error) {
	h, err := v.machines.ofNode(ctx, "volumes")
	if err != nil {
		return nil, err
	}
	a, err := h.CompareUpload(ctx, r.GetData(), r.Question())
	return rpc.ToUploadAnswer(a), err
}

// volumeBackupsServer implements the VolumeBackups service.
type volumeBackupsServer struct {
	rpc.UnimplementedVolumeBackupsServer
	*Server
}

// Save implements the API.
func (v volumeBackupsServer) Save(r *rpc.SaveVolumeRequest, out grpc.ServerStreamingServer[rpc.SaveVolumeResponse]) error {
	h, err := v.machines.ofNode(out.Context(), "backups of volumes")
	if err != nil {
		return err
	}
	ctx, done := v.life.with(out.Context())
	defer done()
	wish := host.SaveVolumeRequest{
		Data: r.GetData(), Snapshot: r.GetSnapshot(), Head: r.GetHead(), Key: r.GetKey(), First: r.GetFirst(), Directory: r.GetDirectory(), Node: r.GetNode(),
		Done: r.GetDone(),
	}
	return h.SaveVolume(ctx, wish, func(p host.BackupChunk) error {
		m := &rpc.SaveVolumeResponse{File: p.File, Written: p.Written, Snapshot: p.Snapshot}
		for rest := p.Data; ; {
			n := min(len(rest), rpc.StreamChunk)
			m.Data, rest = rest[:n], rest[n:]
			if err := out.Send(m); err != nil || len(rest) == 0 {
				return err
			}
		}
	})
}

// Put implements the API.
func (v volumeBackupsServer) Put(stream grpc.BidiStreamingServer[rpc.PutBackupRequest, rpc.PutBackupResponse]) error {
	h, err := v.machines.ofNode(stream.Context(), "backups of volumes")
	if err != nil {
		return err
	}
	first, err := stream.Recv()
	if err != nil {
		return err
	}
	s := first.GetStart()
	wish := host.PutBackupRequest{Data: s.GetData(), Head: s.GetHead(), Key: s.GetKey(), Directory: s.GetDirectory(), File: s.GetFile(), Keep: int(s.GetKeep()),
		Ancestors: s.GetAncestors(), Set: s.GetSet(), With: s.GetWith()}
	ctx, done := v.life.with(stream.Context())
	defer done()
	if err := v.checkPut(ctx, wish); err != nil {
		return err
	}
	path, err := h.PutBackup(ctx, wish, func(next uint32) (io.ReadCloser, error) {
		return io.NopCloser(newStreamReader(nil, stream.Recv)), stream.Send(&rpc.PutBackupResponse{Begin: true, Next: next})
	})
	if err != nil {
		return err
	}
	return stream.Send(&rpc.PutBackupResponse{Path: path})
}

// checkPut lets a worker put only backups of its own volumes, and only where another node keeps them.
func (v volumeBackupsServer) checkPut(ctx context.Context, p host.PutBackupRequest) error {
	who := access.CallerOf(ctx)
	if !who.IsNode() || v.access.HasAllRights(who) {
		return nil
	}
	view, err := v.access.View(ctx)
	if err != nil {
		return err
	}
	name, _ := v1.ParseDataID(p.Data)
	o, err := view.Get(ctx, meta.Key{Kind: v1.VolumeKind.Name, Name: name})
	if err != nil && !errors.Is(err, store.ErrNotFound) {
		return err
	}
	volume, is := o.(*v1.Volume)
	if err != nil || !is || volume.Status.Node != who.Name || v1.DataID(name, volume.Metadata.UID) != p.Data || len(p.Key) > 0 || p.Directory != "" {
		return fmt.Errorf("%w: worker %s may only store backups of its own volumes on another node", store.ErrForbidden, who.Name)
	}
	return nil
}

// Read implements the API.
func (v volumeBackupsServer) Read(r *rpc.ReadBackupRequest, out grpc.ServerStreamingServer[rpc.ReadBackupResponse]) error {
	h, err := v.machines.ofNode(out.Context(), "backups of volumes")
	if err != nil {
		return err
	}
	ctx, done := v.life.with(out.Context())
	defer done()
	to := chunkWriter(func(b []byte) error { return out.Send(&rpc.ReadBackupResponse{Data: b}) })
	return h.ReadBackup(ctx, r.GetFile(), r.GetOffset(), to)
}

// VolumeData is the data of volumes, wherever it is.
type VolumeData interface {
	// SendVolume sends the other end of conn what has changed in a volume since its last copy.
	SendVolume(ctx context.Context, volume string, conn io.ReadWriter) error
	// PushVolume does the same over a connection that it opens to the manager that asked for it, with the word that it got from there.
	PushVolume(ctx context.Context, volume, manager, word string) error
}

// movesServer implements the Moves service.
type movesServer struct {
	rpc.UnimplementedMovesServer
	data     VolumeData // may be nil
	callers  callers
	life     *lifetime
	refusals *refusalLog

	mu       sync.Mutex
	expected map[string]expectedConn // connections that nodes were asked to open, by the word that they are to send
}

// Fetch implements the API. A worker gets only volumes that move to it.
func (m *movesServer) Fetch(stream grpc.BidiStreamingServer[rpc.FetchRequest, rpc.FetchResponse]) error {
	if m.data == nil {
		return notServed("volumes")
	}
	first, err := stream.Recv()
	if err != nil {
		return err
	}
	ctx, done := m.life.with(stream.Context())
	defer done()
	if err := m.checkFetch(ctx, first.GetVolume()); err != nil {
		return err
	}
	return m.data.SendVolume(ctx, first.GetVolume(), readWriter{
		newStreamReader(first.GetData(), stream.Recv),
		bulkWriter(func(part []byte) error { return stream.Send(&rpc.FetchResponse{Data: part}) }),
	})
}

// Bring implements the API. The caller is at the other end of a connection that this node has opened.
func (m *movesServer) Bring(ctx context.Context, r *rpc.BringRequest) (*rpc.BringResponse, error) {
	if m.data == nil {
		return nil, notServed("volumes")
	}
	ctx, done := m.life.with(ctx)
	defer done()
	return &rpc.BringResponse{}, m.data.PushVolume(ctx, r.GetVolume(), access.CallerOf(ctx).Address, r.GetWord())
}

type readWriter struct {
	io.Reader
	io.Writer
}

func (m *movesServer) checkFetch(ctx context.Context, volume string) error {
	who := access.CallerOf(ctx)
	if m.callers.access.HasAllRights(who) { // managers call workers as administrators, for a node that they have authorized
		return nil
	}
	view, err := m.callers.access.View(ctx)
	if err != nil {
		return err
	}
	o, err := view.Get(ctx, meta.Key{Kind: v1.VolumeKind.Name, Name: volume})
	if err != nil {
		return err
	}
	if v, ok := o.(*v1.Volume); !ok || v.Status.Move.To != who.Name {
		err := fmt.Errorf("%w: volume %s is not moving to node %s", store.ErrForbidden, volume, who.Name)
		m.refusals.denied(who, err)
		return err
	}
	return nil
}
