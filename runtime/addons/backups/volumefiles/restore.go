package volumefiles

import (
	"context"
	"errors"
	"fmt"
	"io"
	"os"
	"time"

	"warren.io/warren/apis/meta"
	v1 "warren.io/warren/apis/v1"
	"warren.io/warren/runtime/addons/backups/restore/staging"
	"warren.io/warren/runtime/encryption"
	"warren.io/warren/runtime/host"
	"warren.io/warren/runtime/host/volumes"
	"warren.io/warren/runtime/host/volumes/unfinished"
)

// restore restores data from a backup. Until it is complete it stays in a directory of its own, where an interrupted restore can be continued.
func (s *Store) restore(ctx context.Context, p host.PutBackupRequest, from func(uint32) (io.ReadCloser, error)) (string, error) {
	b, err := encryption.OpenBlocksWithKey(p.Head, p.Key)
	if name, _ := v1.ParseDataID(p.Data); name == "" || err != nil {
		return "", fmt.Errorf("restore %.80q: it %w data of a volume: %w", p.Data, errInvalid, err)
	}
	to := volumes.KeptDataPath(s.DataDir, p.Data)
	if p.File != "" {
		if why := meta.CheckName(p.File); why != "" {
			return "", fmt.Errorf("restore %s: snapshot %.80q: %s", p.Data, p.File, why)
		}
		to = volumes.SnapshotPath(s.DataDir, p.Data, p.File)
	}
	return to, s.stage(p.Data, to, func(dir string) error {
		size, err := unpack(ctx, dir, p, b, from)
		if err != nil {
			return fmt.Errorf("restore %s on node %s: %w", p.Data, s.Node, err)
		}
		if p.File != "" {
			return volumes.AddSnapshot(s.DataDir, p.Data, dir, host.Snapshot{Name: p.File, Made: time.Now().UTC().Truncate(time.Second), Size: size})
		}
		return s.addKept(p.Data, dir, p.Ancestors)
	})
}

func unpack(ctx context.Context, dir string, p host.PutBackupRequest, b *encryption.Blocks, from func(uint32) (io.ReadCloser, error)) (size int64, err error) {
	// A file is known by its header. One that is made on the fly has a new header each time, followed by the ID of its content.
	source := p.Head
	if len(source) > encryption.BlockHeaderSize {
		source = source[encryption.BlockHeaderSize:]
	}
	return staging.FillFromFile(ctx, dir, source, b, func(next uint32) (io.ReadCloser, error) {
		in, err := from(next)
		return struct {
			io.Reader
			io.Closer
		}{contextReader{ctx, in}, in}, err
	})
}

// Stage adds kept data, which fill writes and syncs as the folder "data" of a directory.
// If fill fails, the next attempt gets the directory as it is, provided that it has a checkpoint.
func (s *Store) Stage(id string, ancestors []string, fill func(dir string) error) error {
	if name, _ := v1.ParseDataID(id); name == "" {
		return fmt.Errorf("restore %.80q: it %w data of a volume", id, errInvalid)
	}
	return s.stage(id, volumes.KeptDataPath(s.DataDir, id), func(dir string) error {
		if err := fill(dir); err != nil {
			return fmt.Errorf("on node %s: %w", s.Node, err)
		}
		return s.addKept(id, dir, ancestors)
	})
}

// stage calls restore with the locked directory for unfinished data, unless an earlier attempt has completed it at to.
func (s *Store) stage(id, to string, restore func(dir string) error) error {
	if _, err := os.Stat(to); err == nil {
		return nil
	}
	_ = s.removeStaleRestores(id) // what stays shows as a lack of space
	dir := s.restoreDir(id)
	lock, err := unfinished.Lock(dir)
	if err != nil {
		return fmt.Errorf("restore %s: %w", id, err)
	}
	if err := errors.Join(restore(dir), lock.Close()); err != nil {
		return errors.Join(err, s.expireRestores())
	}
	return nil
}

func (s *Store) addKept(id, dir string, ancestors []string) error {
	if s.OnKept != nil {
		defer s.OnKept()
	}
	return volumes.AddKept(s.DataDir, id, dir, ancestors...)
}

// Staged returns how much of a restore has arrived. It first frees the space of those that nobody will continue.
func (s *Store) Staged(id string) (size int64, complete bool) {
	if name, _ := v1.ParseDataID(id); name == "" {
		return 0, false
	}
	_ = s.removeStaleRestores(id) // what stays shows as a lack of space
	_, err := os.Stat(volumes.KeptDataPath(s.DataDir, id))
	return volumes.DiskUsage(s.restoreDir(id)), err == nil
}

func (s *Store) restoreDir(id string) string {
	return volumes.StagingPath(s.DataDir, unfinished.Prefix+id, unfinished.VolumeOf(id))
}

// removeStaleRestores removes the interrupted restores that nobody has continued, and those of other backups into the
// volume that is about to get the data with an ID.
func (s *Store) removeStaleRestores(id string) (err error) {
	name, _ := v1.ParseDataID(id)
	for _, l := range unfinished.Leftovers(volumes.Roots(s.DataDir)) {
		isReplaced := l.Name == name && l.ID != id
		if isReplaced || time.Since(l.Changed) >= resumeWithin {
			err = errors.Join(err, l.Remove())
		}
	}
	return err
}

// expireRestores removes the interrupted restores that cannot be continued, and the others when their time is up.
func (s *Store) expireRestores() (err error) {
	for _, l := range unfinished.Leftovers(volumes.Roots(s.DataDir)) {
		left := resumeWithin - max(time.Since(l.Changed), 0)
		if left <= 0 || !l.CanResume() {
			err = errors.Join(err, l.Remove())
			continue
		}
		time.AfterFunc(left, func() { _ = l.Remove() }) // the next restore or start tries again
	}
	return err
}
