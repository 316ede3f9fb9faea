package sitebackups

import (
	"context"
	"errors"
	"fmt"
	"path"

	"warren.io/warren/runtime/addons/backups/repository"
	"warren.io/warren/runtime/addons/backups/target"
	"warren.io/warren/runtime/host/machine/datadisk"
)

// diskObject is in the folder of each series on a node, and identifies the disk. It is neither stored nor listed,
// so it tells an emptied disk from a new one.
const diskObject = "disk"

// Get implements target.Target.
func (d directory) Get(ctx context.Context, name string, offset, length int64) ([]byte, error) {
	data, err := d.Target.Get(ctx, name, offset, length) // which notices a disk that is missing or hangs
	if path.Base(name) == diskObject && errors.Is(err, target.ErrNotFound) {
		return []byte(datadisk.FileSystemID(d.path)), nil
	}
	return data, err
}

// disk returns "" for a server.
func (r *round) disk(ctx context.Context) (string, error) {
	if r.link.location.Kind != target.Node {
		return "", nil
	}
	id, err := r.target.Get(ctx, r.key.Series().Prefix()+diskObject, 0, target.All)
	if errors.Is(err, target.ErrNotFound) {
		return "", nil
	}
	return string(id), err
}

// lossScope is one BackupSeries, so deleting that accepts a loss.
func (r *round) lossScope() string {
	return fmt.Sprintf("%s/%d", r.Series.Metadata.Name, r.Series.Metadata.UID)
}

func (r *round) countLost(ctx context.Context, has repository.Inventory) (int, error) {
	return r.writer.CountLost(ctx, has, r.lossScope(), r.disk)
}
