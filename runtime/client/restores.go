package client

import (
	"context"

	"warren.io/warren/apis/rpc"
)

// RestoreRoom says whether restored data fits on a node, and makes room for it on request.
func (h Host) RestoreRoom(ctx context.Context, r *rpc.RestoreRoomRequest) (*rpc.RestoreRoomResponse, error) {
	return rpc.NewVolumeRestoresClient(h.conn).Room(ctx, r)
}

// ListRestorable returns the backups of a volume that a node finds on a BackupTarget.
func (h Host) ListRestorable(ctx context.Context, r *rpc.ListRestorableRequest) (*rpc.ListRestorableResponse, error) {
	return rpc.NewVolumeRestoresClient(h.conn).List(ctx, r)
}

// StageRestore has a node fetch a backup from a BackupTarget, as kept data.
func (h Host) StageRestore(ctx context.Context, r *rpc.StageRestoreRequest, progress func(bytes int64) error) error {
	return receive(ctx, h.conn, rpc.NewVolumeRestoresClient(h.conn).Stage, r,
		func(m *rpc.StageRestoreResponse) error { return progress(m.GetWritten()) })
}
