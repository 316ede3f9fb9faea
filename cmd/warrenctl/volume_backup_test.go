package warrenctl

import (
	"context"
	"io"
	"os"

	"warren.io/warren/apis/rpc"
	"warren.io/warren/cmd/warrenctl/internal/ctltest"
	"warren.io/warren/runtime/api/server"
	"warren.io/warren/runtime/encryption"
	"warren.io/warren/runtime/host"
	"warren.io/warren/runtime/volumebackup"
)

// someBackups are of a volume that has nothing in it.
type someBackups struct{ *someSnapshots }

func (s someBackups) SaveVolume(ctx context.Context, w host.SaveVolumeRequest, emit func(host.BackupChunk) error) error {
	if w.Done {
		return nil
	}
	if w.Directory != "" || w.Node != "" {
		return emit(host.BackupChunk{Snapshot: "s1", File: "/mnt/db.volume"})
	}
	dir, err := os.MkdirTemp("", "warrenctl")
	if err != nil {
		return err
	}
	defer os.Remove(dir)
	b, err := encryption.OpenBlocksWithKey(w.Head, w.Key)
	if err != nil {
		return err
	}
	in, out := io.Pipe()
	go func() {
		_, err := volumebackup.Source{Dir: dir, Blocks: b, About: volumebackup.About{Volume: "db", Node: "n1", Created: ctltest.Noon}}.Write(ctx,
			out)
		_ = out.CloseWithError(err)
	}()
	data, err := io.ReadAll(in)
	if err != nil {
		return err
	}
	return emit(host.BackupChunk{Snapshot: "s1", Data: data})
}

func (someBackups) PutBackup(_ context.Context, p host.PutBackupRequest, from func(uint32) (io.ReadCloser, error)) (string, error) {
	r, err := from(1)
	if err == nil {
		_, err = io.Copy(io.Discard, r)
	}
	return p.File, err
}

func (someBackups) ReadBackup(context.Context, string, int64, io.Writer) error { return host.ErrNoFile }

// roomyNode has room for every restore.
type roomyNode struct{ server.Restores }

func (roomyNode) RestoreRoom(context.Context, *rpc.RestoreRoomRequest) (*rpc.RestoreRoomResponse, error) {
	return &rpc.RestoreRoomResponse{}, nil
}
