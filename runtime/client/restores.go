package client

import (
	"context"

	"warren.io/warren/apis/rpc"
)

// RestoreRoom says whether restored data fits on a node, and makes room for it on request.
func (h Host) RestoreRoom(ctx context.Context, r *rpc.RestoreRoomRequest) (*rpc.RestoreRoomResponse, error) {
	m, err := rpc.NewVolumeRestoresClient(h.conn.transport).Room(ctx, r)
	return m, h.conn.explain(ctx, err)
}

// ListRestorable returns the backups of a volume that a node finds on a BackupTarget.
func (h Host) ListRestorable(ctx context.Context, r *rpc.ListRestorableRequest) (*rpc.ListRestorableResponse, error) {
	m, err := rpc.NewVolumeRestoresClient(h.conn.transport).List(ctx, r)
	return m, h.conn.explain(ctx, err)
}

// StageRestore has a node fetch a backup from a BackupTarget, as kept data.
func (h Host) StageRestore(ctx context.Context, r *rpc.StageRestoreRequest, progress func(bytes int64) error) error {
	return receive(ctx, h.conn, rpc.NewVolumeRestoresClient(h.conn.transport).Stage, r,
		func(m *rpc.StageRestoreResponse) error { return progress(m.GetWritten()) })
}
