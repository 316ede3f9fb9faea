package volumes

import (
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"time"

	"golang.org/x/sys/unix"

	v1 "warren.io/warren/apis/v1"
	"warren.io/warren/runtime/host"
	"warren.io/warren/runtime/host/volumes/mirror"
	"warren.io/warren/runtime/internal/osfile"
	"warren.io/warren/runtime/policy/checkpoint"
	"warren.io/warren/runtime/store/durable"
)

// Checkpoints implements checkpoint.Disk. A checkpoint is an ordinary snapshot with one more file.
//
//	DATA_DIR/volumes/snapshots/db-17/NAME/checkpoint.json
type Checkpoints struct {
	s      *Snapshots
	drafts sync.Map // a *mirror.Memory by the ID of a volume
}

var _ checkpoint.Disk = (*Checkpoints)(nil)

const (
	checkpointFile = "checkpoint.json"
	draftName      = "before-update"
	asidePrefix    = "before-rollback"
)

// checkpointRecord is the content of checkpointFile.
type checkpointRecord struct {
	checkpoint.Checkpoint
	// Of is the data that the snapshot was made of.
	Of dataIdentity `json:"of"`
	// Replaces is the inode of the data that a restore moves here. It shows whether the exchange has taken place.
	Replaces uint64 `json:"replaces,omitempty"`
}

// hasReplaced reports whether the directory of a checkpoint has the data that its restore has replaced.
func (r checkpointRecord) hasReplaced(dir string) bool {
	return hasInode(filepath.Join(dir, contentDir), r.Replaces)
}

// NewCheckpoints returns the checkpoints among some snapshots.
func NewCheckpoints(s *Snapshots) *Checkpoints { return &Checkpoints{s: s} }

func readCheckpoint(dir string) (r checkpointRecord, err error) {
	err = osfile.ReadJSON(filepath.Join(dir, checkpointFile), &r)
	return r, err
}

func writeJSON[T checkpointRecord | snapshotRecord | restoreRecord](path string, record T) error {
	text, err := json.Marshal(record)
	if err != nil {
		return err
	}
	return durable.WriteBlocking(path, text)
}

// Checkpoints implements checkpoint.Disk.
func (k *Checkpoints) Checkpoints(id string) (all []checkpoint.Checkpoint) {
	paths, _ := k.s.snapshotPaths(id) // what cannot be read cannot be restored
	for _, path := range paths {
		r, err := readCheckpoint(path)
		if r.Snapshot = filepath.Base(path); err != nil || strings.HasPrefix(r.Snapshot, ".") {
			continue
		}
		switch {
		case r.hasReplaced(path):
			r.State = checkpoint.Restored
		case r.State == checkpoint.Open && r.Of != k.s.identityOf(id):
			r.State = checkpoint.Served
		}
		all = append(all, r.Checkpoint)
	}
	slices.SortFunc(all, func(a, b checkpoint.Checkpoint) int { return cmp.Compare(a.Number, b.Number) })
	return all
}

// DraftCheckpoint implements checkpoint.Disk.
func (k *Checkpoints) DraftCheckpoint(ctx context.Context, ids []string) error {
	end, err := k.s.lockAll(ctx, ids)
	if err != nil {
		return err
	}
	defer end()
	_, err = k.draft(ctx, ids)
	if err == nil { // the first copy may have taken long
		_, err = k.draft(ctx, ids)
	}
	return err
}

// draft makes one pass for each volume, and returns once that is on disk.
func (k *Checkpoints) draft(ctx context.Context, ids []string) (snapshotParts, error) {
	var parts snapshotParts
	for _, id := range ids {
		p, err := k.partOf(id)
		if err == nil {
			err = k.s.draftPass(ctx, p)
		}
		if err != nil {
			return nil, fmt.Errorf("volume %s: %w", nameOf(id), err)
		}
		parts = append(parts, p)
	}
	return parts, nil
}

func (s *Snapshots) draftPass(ctx context.Context, p *snapshotPart) error {
	ctx, cancel, progress := watchSpace(ctx, p.tmp, nil)
	defer cancel(nil)
	_, err := mirror.Pass(ctx, p.from, filepath.Join(p.tmp, contentDir), mirror.Options{Memory: p.options.Memory, Progress: progress})
	if err != nil {
		return cmp.Or(context.Cause(ctx), err)
	}
	return mirror.Sync(p.tmp)
}

func (k *Checkpoints) draftDir(id string) string {
	return filepath.Join(k.s.folder(id), newPrefix+draftName)
}

// partOf returns the draft of a volume, which it begins if there is none.
func (k *Checkpoints) partOf(id string) (*snapshotPart, error) {
	from, err := k.s.data(id)
	if err != nil {
		return nil, err
	}
	p := &snapshotPart{id: id, from: from, tmp: k.draftDir(id)}
	if memory, ok := k.drafts.Load(id); ok && osfile.Exists(p.tmp) {
		p.options.Memory = memory.(*mirror.Memory)
		return p, nil
	}
	p.options.Memory = &mirror.Memory{}
	k.drafts.Store(id, p.options.Memory)
	if err := k.s.prepare(p.tmp); err != nil {
		return nil, err
	}
	if err := checkRoomForCheckpoint(from, p.tmp); err != nil {
		return nil, err
	}
	to := filepath.Join(p.tmp, contentDir)
	if err := os.Mkdir(to, 0o700); err != nil {
		return nil, err
	}
	return p, k.s.assignProject(to) // it may become the volume's data
}

// checkRoomForCheckpoint is stricter than the check of a snapshot that a user has asked for, so that an update causes no
// shortage. The copy may take half of the free space, or all but a tenth of the disk.
func checkRoomForCheckpoint(from, to string) error {
	if mirror.CanReflink(from, to) {
		return CheckSpace(0, to)
	}
	var disk unix.Statfs_t
	if err := unix.Statfs(to, &disk); err != nil {
		return err
	}
	size := DiskUsage(from)
	return CheckSpace(size+min(size, int64(disk.Blocks)*disk.Bsize/12), to)
}

// DropDraft implements checkpoint.Disk.
func (k *Checkpoints) DropDraft(id string) {
	if _, ok := k.drafts.Load(id); ok { // those of an earlier process went when this one started
		defer k.s.waitForLock(id)()
		k.dropDraft(id)
	}
}

func (k *Checkpoints) dropDraft(id string) {
	k.drafts.Delete(id)
	if err := RemoveAll(k.draftDir(id)); err != nil {
		k.s.log.Error(err, "cannot remove an unfinished snapshot", "volume", nameOf(id))
	}
}

// MakeCheckpoint implements checkpoint.Disk.
func (k *Checkpoints) MakeCheckpoint(ctx context.Context, c checkpoint.Checkpoint) (string, error) {
	end, err := k.s.lockAll(ctx, c.Volumes)
	if err != nil {
		return "", err
	}
	defer end()
	var parts snapshotParts
	for _, id := range c.Volumes {
		defer k.dropDraft(id)
		_, isDrafted := k.drafts.Load(id)
		p, err := k.partOf(id)
		if err == nil && !isDrafted && len(c.Volumes) > 1 { // or the check of the next volume's room would not count this one
			err = k.s.draftPass(ctx, p)
		}
		if err != nil {
			return "", fmt.Errorf("volume %s: %w", nameOf(id), err)
		}
		parts = append(parts, p)
	}
	as := host.Snapshot{Name: k.s.freeName(c.Volumes, draftName), Made: time.Now().UTC().Truncate(time.Second)}
	if as.Still, err = k.s.copy(ctx, parts, nil); err != nil {
		return "", err
	}
	c.Name = as.Name
	for i, one := range membersOf(c.Volumes, as) {
		p := parts[i]
		one.Size = p.last.Bytes
		if err := writeJSON(filepath.Join(p.tmp, checkpointFile), checkpointRecord{Checkpoint: c, Of: k.s.identityOf(p.id)}); err != nil {
			return "", err
		}
		if err := k.s.writeRecord(p.tmp, snapshotRecord{Snapshot: one}); err != nil {
			return "", err
		}
	}
	for _, p := range parts {
		if err := durable.Rename(p.tmp, filepath.Join(filepath.Dir(p.tmp), c.Name)); err != nil {
			return "", err
		}
	}
	return c.Name, nil
}

// UpdateCheckpoint implements checkpoint.Disk.
func (k *Checkpoints) UpdateCheckpoint(id string, c checkpoint.Checkpoint) {
	dir := k.s.snapshotDir(id, c.Snapshot)
	r, err := readCheckpoint(dir)
	if r.Checkpoint = c; err == nil {
		err = writeJSON(filepath.Join(dir, checkpointFile), r)
	}
	if osfile.IgnoreMissing(err) != nil { // this works on a full disk, too
		err = errors.Join(err, osfile.Remove(filepath.Join(dir, checkpointFile)), durable.SyncDir(dir))
		k.s.log.Error(err, "no rollback restores a snapshot, since its record cannot be written", "volume", nameOf(id), "snapshot", c.Snapshot)
	}
}

// RemoveCheckpoint implements checkpoint.Disk.
func (k *Checkpoints) RemoveCheckpoint(ctx context.Context, id string, c checkpoint.Checkpoint) error {
	if err := k.s.RemoveContext(ctx, id, c.Snapshot); !errors.Is(err, host.ErrNotFound) {
		return err
	}
	return nil
}

// LastRestore implements checkpoint.Disk.
func (k *Checkpoints) LastRestore(id string) v1.VolumeRestore { return k.s.lastRestore(id) }
