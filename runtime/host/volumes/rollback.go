package volumes

import (
	"context"
	"errors"
	"fmt"
	"path/filepath"
	"strings"
	"time"

	"warren.io/warren/apis/meta"
	v1 "warren.io/warren/apis/v1"
	"warren.io/warren/runtime/host"
	"warren.io/warren/runtime/policy/checkpoint"
	"warren.io/warren/runtime/store/durable"
)

// RestoreCheckpoint implements checkpoint.Disk. It copies nothing. All that may be refused comes before the first exchange,
// which decides for all volumes; see finishRollbacks.
func (k *Checkpoints) RestoreCheckpoint(ctx context.Context, members map[string]checkpoint.Checkpoint) error {
	s, ids := k.s, meta.SortedKeys(members)
	end, err := s.lockAll(ctx, ids)
	if err != nil {
		return err
	}
	defer end()
	var swaps []*swap
	records := map[string]checkpointRecord{}
	for _, id := range ids {
		w, err := s.swapFor(id, s.snapshotDir(id, members[id].Snapshot), nil)
		if err != nil {
			return err
		}
		if records[id], err = readCheckpoint(w.from); err != nil {
			return err
		}
		if records[id].Of != s.identityOf(id) { // while this call has waited for the lock
			return fmt.Errorf("%w: volume %s has got other data", host.ErrNotPossible, nameOf(id))
		}
		w.tmp, swaps = w.from, append(swaps, w)
	}
	defer s.notify()
	return s.whileStopped(ctx, swaps, func() error {
		for _, w := range swaps {
			r := records[w.id]
			r.Replaces = inodeOf(w.data)
			restore := v1.VolumeRestore{Rollback: true, Jobs: strings.Join(r.Jobs, ",")}
			if err := errors.Join(writeJSON(filepath.Join(w.tmp, checkpointFile), r), s.noteRestore(w.id, w.tmp, restore)); err != nil {
				return err
			}
		}
		if err := exchangeAll(swaps); err != nil {
			return err
		}
		for _, w := range swaps {
			stopped := s.tasks.Stop(ctx, filepath.Join(w.tmp, contentDir)) // a reader that was about to start
			if err := errors.Join(stopped, nameReplaced(w.tmp)); err != nil {
				s.log.Error(err, "cannot rename the snapshot with the data that a rollback has replaced", "volume", nameOf(w.id))
			}
		}
		return nil
	})
}

// nameReplaced names a restored checkpoint for the data that it has now.
func nameReplaced(dir string) error {
	r, unread := readCheckpoint(dir)
	n, err := readRecord(dir)
	if err := errors.Join(unread, err); err != nil {
		return err
	}
	data := filepath.Join(dir, contentDir)
	n.Name, n.Made, n.Size = asidePrefix+strings.TrimPrefix(r.Name, draftName), time.Now().UTC().Truncate(time.Second), DiskUsage(data)
	r.State = checkpoint.Restored // a move into a pool changes the inode
	return errors.Join(clearLimit(data), writeJSON(filepath.Join(dir, checkpointFile), r), writeJSON(filepath.Join(dir, snapshotFile), n),
		durable.Rename(dir, filepath.Join(filepath.Dir(dir), n.Name)))
}

// finishRollbacks completes those that a crash has interrupted after their first exchange. It runs before any task starts.
func (s *Snapshots) finishRollbacks() (err error) {
	isCommitted := map[int64]bool{} // by checkpoint.Checkpoint.Task
	var unfinished []rollbackPart
	for _, id := range s.ids(snapshotsDir) {
		paths, _ := s.snapshotPaths(id) // recoverInterrupted reports that
		for _, path := range paths {
			r, unread := readCheckpoint(path)
			if unread != nil || r.Replaces == 0 {
				continue
			}
			if r.State == checkpoint.Restored || r.hasReplaced(path) {
				isCommitted[r.Task] = true
			}
			if filepath.Base(path) == r.Name {
				unfinished = append(unfinished, rollbackPart{id, path, r})
			}
		}
	}
	for _, p := range unfinished {
		if isCommitted[p.Task] {
			err = errors.Join(err, s.finishRollback(p))
		}
	}
	return err
}

// rollbackPart is a checkpoint whose restore has begun, and that still has its first name.
type rollbackPart struct {
	id, path string
	checkpointRecord
}

func (s *Snapshots) finishRollback(p rollbackPart) error {
	switch {
	case p.State == checkpoint.Restored, p.hasReplaced(p.path):
	case p.State != checkpoint.Open || p.Of != s.identityOf(p.id): // the data has been used or replaced since
		return nil
	default:
		if err := exchangeAll([]*swap{{tmp: p.path, data: s.path(p.id)}}); err != nil {
			return err
		}
	}
	return nameReplaced(p.path)
}
