package volumefiles

import (
	"context"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"time"

	v1 "warren.io/warren/apis/v1"
	"warren.io/warren/runtime/encryption"
	"warren.io/warren/runtime/host"
	"warren.io/warren/runtime/host/volumes"
	"warren.io/warren/runtime/volumebackup"
)

// resumeWithin is how long an interrupted backup may be continued.
const resumeWithin = 24 * time.Hour

// openSnapshots counts the readers of snapshots, by directory. It is global because each call uses a Store of its own.
var openSnapshots = struct {
	sync.Mutex
	now map[string]int
}{now: map[string]int{}}

// holdSnapshot prevents a snapshot from being removed as stale, until end is called and resumeWithin has passed.
func holdSnapshot(dir string) (end func()) {
	openSnapshots.Lock()
	defer openSnapshots.Unlock()
	openSnapshots.now[dir]++
	touch(dir)
	seen := time.NewTicker(resumeWithin / 24)
	done := make(chan struct{})
	go func() {
		defer seen.Stop()
		for {
			select {
			case <-seen.C: // in case warren is killed
				touch(dir)
			case <-done:
				return
			}
		}
	}()
	return func() {
		openSnapshots.Lock()
		defer openSnapshots.Unlock()
		if openSnapshots.now[dir]--; openSnapshots.now[dir] == 0 {
			delete(openSnapshots.now, dir)
		}
		touch(dir)
		close(done)
	}
}

// touch records on disk that a snapshot is in use, by the modification time of the directory around its data. The time of the data itself is part of
// backups.
func touch(dir string) {
	now := time.Now()
	_ = os.Chtimes(filepath.Dir(dir), now, now) // if it is missing, the reader will notice
}

func inUse(dir string) bool {
	openSnapshots.Lock()
	defer openSnapshots.Unlock()
	info, err := os.Stat(filepath.Dir(dir))
	return openSnapshots.now[dir] > 0 || err == nil && time.Since(info.ModTime()) < resumeWithin
}

// removeSnapshot removes a snapshot if it was created for a backup.
func (s *Store) removeSnapshot(ctx context.Context, data, name string) error {
	if !volumebackup.IsSnapshotName(name) { // a user has named it
		return nil
	}
	if err := s.Snapshots.RemoveSnapshot(ctx, data, name); !errors.Is(err, host.ErrNotFound) {
		return err
	}
	return nil
}

// Source returns a snapshot of the data of a volume for a backup. Without a name it creates one.
func (s *Store) Source(ctx context.Context, data, name string, b *encryption.Blocks) (src volumebackup.Source, err error) {
	volume, uid := v1.ParseDataID(data)
	if volume == "" {
		return src, fmt.Errorf("%.80q %w saved: it is not the data of a volume", data, errInvalid)
	}
	if name == "" {
		if err := s.removeStaleSnapshots(ctx, data); err != nil {
			return src, err
		}
		made, err := s.Snapshots.Snapshot(ctx, data, volumebackup.SnapshotName(time.Now()), nil)
		if err != nil {
			return src, err
		}
		name = made.Name
	}
	dir := volumes.SnapshotPath(s.DataDir, data, name)
	holdSnapshot(dir)()
	all, err := s.Snapshots.ListSnapshots(ctx, data)
	if err != nil {
		return src, err
	}
	i := slices.IndexFunc(all, func(x host.Snapshot) bool { return x.Name == name })
	if i < 0 {
		return src, fmt.Errorf("%w: volume %s has no snapshot %.80q", host.ErrNoFile, volume, name)
	}
	return volumebackup.Source{Dir: dir, Blocks: b, About: volumebackup.About{
		Warren: s.Version, Cluster: s.Cluster, Volume: volume, UID: uid, Node: s.Node, Snapshot: name, Created: all[i].Made.UTC().Truncate(time.Second),
		Ancestors: strings.Join(volumes.Ancestors(s.DataDir, s.Cluster, data), " "), Records: volumes.Records(s.DataDir, data),
		Set: all[i].Set, With: strings.Join(all[i].With, " "),
	}}, nil
}

// removeStaleSnapshots removes the snapshots of interrupted backups that nobody has continued.
func (s *Store) removeStaleSnapshots(ctx context.Context, data string) error {
	all, err := s.Snapshots.ListSnapshots(ctx, data)
	for _, x := range all {
		if time.Since(x.Made) > resumeWithin && !inUse(volumes.SnapshotPath(s.DataDir, data, x.Name)) {
			err = errors.Join(err, s.removeSnapshot(ctx, data, x.Name))
		}
	}
	return err
}

// CleanUp removes what is left of interrupted backups and restores that nobody has continued, which otherwise happens only before the next one. It
// skips data with scheduled backups: those may be continued at any time, and the next one cleans up.
func (s *Store) CleanUp(ctx context.Context, planned func(data string) bool) error {
	err := s.expireRestores()
	for _, dir := range volumes.SnapshotDirs(s.DataDir) {
		if data := filepath.Base(dir); !planned(data) {
			err = errors.Join(err, s.removeStaleSnapshots(ctx, data))
		}
	}
	return err
}
