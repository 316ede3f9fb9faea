package client

import (
	"context"
	"errors"
	"io"
	"math"
	"time"

	"google.golang.org/grpc"

	"warren.io/warren/apis/rpc"
	"warren.io/warren/runtime/compose/upload"
	"warren.io/warren/runtime/host"
)

// Snapshot implements host.Snapshots.
func (h Host) Snapshot(ctx context.Context, volume, name string, progress func(int64)) (host.Snapshot, error) {
	return h.snapshotCall(ctx, rpc.NewVolumesClient(h.conn).Snapshot, snapshotRequest(ctx, volume, name), progress)
}

// RestoreSnapshot implements host.Snapshots.
func (h Host) RestoreSnapshot(ctx context.Context, volume, name string, progress func(int64)) (host.Snapshot, error) {
	return h.snapshotCall(ctx, rpc.NewVolumesClient(h.conn).RestoreSnapshot, snapshotRequest(ctx, volume, name), progress)
}

func snapshotRequest(ctx context.Context, volume, name string) *rpc.SnapshotRequest {
	return &rpc.SnapshotRequest{Volume: volume, Name: name, Alone: host.IsAlone(ctx)}
}

func (h Host) snapshotCall(ctx context.Context, call func(context.Context, *rpc.SnapshotRequest, ...grpc.CallOption) (grpc.ServerStreamingClient[rpc.SnapshotResponse], error),
	r *rpc.SnapshotRequest, progress func(int64)) (host.Snapshot, error) {
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	in, err := call(ctx, r)
	for err == nil {
		var m *rpc.SnapshotResponse
		if m, err = in.Recv(); err != nil {
			break
		}
		if m.GetSnapshot() != nil {
			return m.GetSnapshot().Host(), nil
		}
		if progress != nil {
			progress(m.GetDone())
		}
	}
	return host.Snapshot{}, h.conn.explain(ctx, err)
}

// ListSnapshots implements host.Snapshots.
func (h Host) ListSnapshots(ctx context.Context, volume string) ([]host.Snapshot, error) {
	m, err := rpc.NewVolumesClient(h.conn).ListSnapshots(ctx, &rpc.ListSnapshotsRequest{Volume: volume})
	if err != nil {
		return nil, err
	}
	all := []host.Snapshot{}
	for _, s := range m.GetSnapshots() {
		all = append(all, s.Host())
	}
	return all, nil
}

// RemoveSnapshot implements host.Snapshots.
func (h Host) RemoveSnapshot(ctx context.Context, volume, name string) error {
	_, err := rpc.NewVolumesClient(h.conn).RemoveSnapshot(ctx, snapshotRequest(ctx, volume, name))
	return err
}

// HasData implements host.VolumeData.
func (h Host) HasData(ctx context.Context, id string) (host.DataState, error) {
	m, err := rpc.NewVolumeDataClient(h.conn).HasData(ctx, &rpc.DataRequest{Data: id})
	s := host.DataState{Exists: m.GetExists(), Others: m.GetOthers()}
	if r := m.GetRoot(); r != nil {
		s.Root = &host.Ownership{UID: r.GetUid(), GID: r.GetGid(), Mode: r.GetMode()}
	}
	if at := m.GetStartedEmpty(); at != 0 {
		s.StartedEmpty = time.Unix(at, 0)
	}
	return s, err
}

// RemoveKept implements host.VolumeData.
func (h Host) RemoveKept(ctx context.Context, id string) error {
	_, err := rpc.NewVolumeDataClient(h.conn).RemoveKept(ctx, &rpc.DataRequest{Data: id})
	return err
}

// CompareUpload implements host.VolumeData.
func (h Host) CompareUpload(ctx context.Context, id string, q upload.Question) (upload.Answer, error) {
	m, err := rpc.NewVolumeDataClient(h.conn).CompareUpload(ctx, rpc.ToCompareUpload(id, q))
	return m.Answer(), err
}

// SaveVolume implements host.VolumeBackups.
func (h Host) SaveVolume(ctx context.Context, s host.SaveVolumeRequest, emit func(host.BackupChunk) error) error {
	return receive(ctx, h.conn, rpc.NewVolumeBackupsClient(h.conn).Save, &rpc.SaveVolumeRequest{
		Data: s.Data, Snapshot: s.Snapshot, Head: s.Head, Key: s.Key, First: s.First, Directory: s.Directory, Node: s.Node, Done: s.Done,
	}, func(m *rpc.SaveVolumeResponse) error {
		return emit(host.BackupChunk{Snapshot: m.GetSnapshot(), Data: m.GetData(), Written: m.GetWritten(), File: m.GetFile()})
	})
}

// PutBackup implements host.VolumeBackups.
func (h Host) PutBackup(ctx context.Context, p host.PutBackupRequest, from func(next uint32) (io.ReadCloser, error)) (string, error) {
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	stream, err := rpc.NewVolumeBackupsClient(h.conn).Put(ctx)
	if err != nil {
		return "", h.conn.explain(ctx, err)
	}
	_ = stream.Send(&rpc.PutBackupRequest{Start: &rpc.PutBackupStart{Data: p.Data, Head: p.Head, Key: p.Key, Directory: p.Directory,
		File: p.File, Keep: int32(min(p.Keep, math.MaxInt32)), Ancestors: p.Ancestors, Set: p.Set, With: p.With}})
	m, err := stream.Recv() // an error about the first message, too
	if err == nil && m.GetBegin() {
		if err := sendBackup(m.GetNext(), from, stream.Send); err != nil {
			return "", err
		}
		_ = stream.CloseSend() // never fails
		m, err = stream.Recv()
	}
	return m.GetPath(), h.conn.explain(ctx, err)
}

// sendBackup returns only errors of the reader: the answer has those of the other side.
func sendBackup(next uint32, from func(uint32) (io.ReadCloser, error), send func(*rpc.PutBackupRequest) error) error {
	in, err := from(next)
	if err != nil {
		return err
	}
	defer in.Close()
	buf := make([]byte, rpc.StreamChunk)
	for {
		n, err := io.ReadFull(in, buf)
		if n > 0 && send(&rpc.PutBackupRequest{Data: buf[:n]}) != nil {
			return nil
		}
		if errors.Is(err, io.EOF) || errors.Is(err, io.ErrUnexpectedEOF) {
			return nil
		}
		if err != nil {
			return err
		}
	}
}

// ReadBackup implements host.VolumeBackups.
func (h Host) ReadBackup(ctx context.Context, file string, offset int64, to io.Writer) error {
	return receive(ctx, h.conn, rpc.NewVolumeBackupsClient(h.conn).Read, &rpc.ReadBackupRequest{File: file, Offset: offset}, writeData[*rpc.ReadBackupResponse](to))
}
