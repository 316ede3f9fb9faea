package volumefiles

import (
	"context"
	"errors"
	"fmt"
	"io"
	"strings"
	"time"

	v1 "warren.io/warren/apis/v1"
	"warren.io/warren/runtime/encryption"
	"warren.io/warren/runtime/host"
	"warren.io/warren/runtime/host/volumes"
	"warren.io/warren/runtime/volumebackup"
)

// directSnapshot is what a backup without a snapshot names as its snapshot. No snapshot can have this name, so nobody continues such a
// backup after an interruption, when the data may have changed.
const directSnapshot = "(none)"

// source is what a backup is made from: a snapshot, or the data itself while no task writes it.
type source struct {
	volumebackup.Source
	unchanged func() error // nil for a snapshot
}

// Write writes the backup. One of data that has changed meanwhile does not get its last block.
func (s source) Write(ctx context.Context, w io.Writer) (volumebackup.Totals, error) {
	if s.unchanged == nil {
		return s.Source.Write(ctx, w)
	}
	return s.Source.Write(ctx, writerFunc(func(block []byte) error {
		if volumebackup.IsLastBlock(block) {
			if err := s.unchanged(); err != nil {
				return err
			}
		}
		_, err := w.Write(block)
		return err
	}))
}

// withSource calls save with the snapshot of a name, or without a name with a new one. If there is no room for that, it takes the data
// itself.
func (s *Store) withSource(ctx context.Context, data, snapshot string, b *encryption.Blocks, save func(context.Context, source) error) error {
	if snapshot == directSnapshot {
		return fmt.Errorf("backup of %s: %w: it had no snapshot to continue from", data, host.ErrNoFile)
	}
	src, err := s.Source(ctx, data, snapshot, b)
	if err == nil {
		defer holdSnapshot(src.Dir)()
		return save(ctx, source{Source: src})
	}
	if direct, ok := s.Snapshots.(host.DirectReader); ok && errors.Is(err, host.ErrNoSpace) {
		volume, uid := v1.ParseDataID(data)
		about := volumebackup.About{Warren: s.Version, Cluster: s.Cluster, Volume: volume, UID: uid, Node: s.Node, Snapshot: directSnapshot,
			Created: time.Now().UTC().Truncate(time.Second), Ancestors: strings.Join(volumes.Ancestors(s.DataDir, s.Cluster, data), " "),
			Records: volumes.Records(s.DataDir, data)}
		failed := direct.ReadDirect(ctx, data, func(ctx context.Context, dir string, unchanged func() error) error {
			return save(ctx, source{volumebackup.Source{Dir: dir, Blocks: b, About: about}, unchanged})
		})
		if !errors.Is(failed, host.ErrNotPossible) {
			return failed
		}
		err = fmt.Errorf("%w; without a snapshot the backup is %v", err, failed)
	}
	return fmt.Errorf("backup of %s: %w", data, err)
}
