package volumes

import (
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"time"

	"golang.org/x/sys/unix"

	"warren.io/warren/apis/meta"
	"warren.io/warren/runtime/host"
	"warren.io/warren/runtime/host/volumes/custody"
	"warren.io/warren/runtime/host/volumes/mirror"
	"warren.io/warren/runtime/internal/osfile"
	"warren.io/warren/runtime/store/durable"
)

// Tasks finds and controls the tasks that have a directory mounted.
type Tasks interface {
	// Writers returns the tasks that can write to a directory now.
	Writers(dir string) ([]string, error)
	// WhileFrozen does work while all processes of some tasks are frozen, and returns how long that was.
	WhileFrozen(ctx context.Context, tasks []string, work func(context.Context) error) (time.Duration, error)
	// Stop stops all tasks that have a directory mounted, with their own signal and grace period.
	Stop(ctx context.Context, dir string) error
}

// Snapshots manages the snapshots of all volumes.
//
//	DATA_DIR/volumes/snapshots/db-17/NAME/snapshot.json
//	DATA_DIR/volumes/snapshots/db-17/NAME/data
type Snapshots struct {
	*env
	store  *Store
	tasks  Tasks
	pauses sync.Map // a *blocks.Pauses by the ID of a volume

	mu       sync.Mutex
	busy     map[string]bool // by the ID of a volume
	idle     *sync.Cond      // signals changes of busy
	failures map[string]int  // of scheduled snapshots, by the name of a volume
}

const (
	snapshotFile = "snapshot.json"
	swapPrefix   = ".swap-" // may have the data of the volume already; see finishSwap
	timeLayout   = custody.TimeLayout
)

// snapshotRecord is stored beside the data of a snapshot.
type snapshotRecord struct {
	host.Snapshot
	// Inode is the inode of the data that a restore moves here. It shows whether an interrupted restore had exchanged the data.
	Inode uint64 `json:"was,omitempty"`
	// Number counts the scheduled snapshots of a volume, so that their order does not depend on the clock. It may be 0.
	Number int `json:"number,omitempty"`
}

// Snapshots returns the snapshots of the volumes of k.
func (k *Store) Snapshots(tasks Tasks) *Snapshots {
	s := &Snapshots{env: k.env, store: k, tasks: tasks, busy: map[string]bool{}, failures: map[string]int{}}
	s.idle = sync.NewCond(&s.mu)
	s.recoverAll()
	k.env.snapshots.Store(s)
	return s
}

func (s *Snapshots) volume(id string) *volume { return s.store.custodian.volumes.get(id) }

func (s *Snapshots) recoverAll() {
	if err := s.finishRollbacks(); err != nil {
		s.log.Error(err, "cannot finish an interrupted rollback")
	}
	unfinished := s.finishSets()
	for _, id := range s.ids(snapshotsDir) {
		if err := unfinished[id]; err != nil {
			s.log.Error(err, "cannot finish an interrupted snapshot or restore of several volumes", "volume", id)
			continue
		}
		unlock := s.waitForLock(id)
		if err := s.recoverInterrupted(id); err != nil {
			s.log.Error(err, "cannot clean up after an interrupted snapshot", "volume", id)
		}
		unlock()
	}
}

// folder returns the folder for new snapshots of a volume, which is beside its data. Older ones may be in the other root.
func (s *Snapshots) folder(id string) string {
	return s.beside(s.find(id), snapshotsDir, id)
}

func (s *Snapshots) snapshotDir(id, name string) string { return s.find(snapshotsDir, id, name) }

// snapshotPaths returns all that is in the folders with the snapshots of a volume.
func (f folders) snapshotPaths(id string) (paths []string, err error) {
	for _, dir := range f.each(snapshotsDir, id) {
		entries, failed := os.ReadDir(dir)
		err = errors.Join(err, osfile.IgnoreMissing(failed))
		for _, e := range entries {
			paths = append(paths, filepath.Join(dir, e.Name()))
		}
	}
	return paths, err
}

// recoverInterrupted completes or removes interrupted snapshots and restores.
func (s *Snapshots) recoverInterrupted(id string) error {
	paths, err := s.snapshotPaths(id)
	for _, path := range paths {
		switch name := filepath.Base(path); {
		case strings.HasPrefix(name, swapPrefix):
			err = errors.Join(err, s.finishSwap(path))
		case strings.HasPrefix(name, "."):
			err = errors.Join(err, RemoveAll(path))
		}
	}
	return err
}

// finishSwap names the snapshot with the data from before a restore. If the restore had not exchanged the data yet, the directory only has a copy,
// and is removed.
func (s *Snapshots) finishSwap(path string) error {
	text, err := os.ReadFile(filepath.Join(path, snapshotFile))
	if errors.Is(err, fs.ErrNotExist) || err == nil && len(text) == 0 { // the record is on disk before the data is exchanged
		return RemoveAll(path)
	}
	var n snapshotRecord
	var st unix.Stat_t
	if err == nil {
		err = json.Unmarshal(text, &n)
	}
	if err == nil {
		err = unix.Stat(filepath.Join(path, contentDir), &st)
	}
	if err != nil {
		return fmt.Errorf("%s may have the data from before a restore: %w", path, err)
	}
	if st.Ino != n.Inode {
		return RemoveAll(path)
	}
	return durable.Rename(path, filepath.Join(filepath.Dir(path), n.Name))
}

func readRecord(dir string) (n snapshotRecord, err error) {
	err = osfile.ReadJSON(filepath.Join(dir, snapshotFile), &n)
	return n, err
}

// lock allows one operation at a time on the snapshots of a volume. It waits for the others, since a user cannot know
// when a schedule starts one.
func (s *Snapshots) lock(ctx context.Context, id string) (end func(), err error) {
	stop := context.AfterFunc(ctx, func() {
		s.mu.Lock()
		defer s.mu.Unlock()
		s.idle.Broadcast()
	})
	defer stop()
	s.mu.Lock()
	defer s.mu.Unlock()
	for s.busy[id] {
		if err := ctx.Err(); err != nil {
			return nil, fmt.Errorf("wait for another snapshot or restore of volume %s: %w", nameOf(id), err)
		}
		s.idle.Wait()
	}
	s.busy[id] = true
	return func() { s.unlock(id) }, nil
}

// waitForLock is like lock, but cannot be canceled.
func (s *Snapshots) waitForLock(id string) (end func()) {
	end, _ = s.lock(context.Background(), id)
	return end
}

func (s *Snapshots) unlock(id string) {
	s.mu.Lock()
	defer s.mu.Unlock()
	delete(s.busy, id)
	s.idle.Broadcast()
}

// data returns the directory with the data of a volume, which must be complete.
func (s *Snapshots) data(id string) (string, error) {
	top := s.find(id)
	if _, err := os.Stat(top); errors.Is(err, fs.ErrNotExist) {
		if !s.store.custodian.hasHadData(id) {
			return "", fmt.Errorf("volume %s has no data yet", nameOf(id))
		}
		return "", fmt.Errorf("volume %s: %w", nameOf(id), custody.Lost(top, s.listing().Namesakes(id)))
	}
	if err := s.check(top); err != nil {
		return "", fmt.Errorf("volume %s: %w", nameOf(id), err)
	}
	s.store.damage.look(id) // before anything is made of it
	return filepath.Join(top, contentDir), nil
}

// List returns the snapshots of a volume, oldest first.
func (s *Snapshots) List(id string) (all []host.Snapshot, err error) {
	records, err := s.records(id)
	for _, n := range records {
		all = append(all, n.Snapshot)
	}
	return all, err
}

// records returns the records of a volume's snapshots, by their times.
func (s *Snapshots) records(id string) ([]snapshotRecord, error) {
	if _, err := os.Stat(s.folder(id)); osfile.IgnoreMissing(err) != nil { // as in a pool that is not mounted
		return nil, err
	}
	paths, err := s.snapshotPaths(id)
	var all []snapshotRecord
	for _, path := range paths {
		name := filepath.Base(path)
		if strings.HasPrefix(name, ".") {
			continue
		}
		n, bad := readRecord(path)
		if bad != nil {
			err = errors.Join(err, fmt.Errorf("snapshot %s@%s: %w", nameOf(id), name, bad))
			continue
		}
		n.Name = name
		all = append(all, n)
	}
	slices.SortFunc(all, func(a, b snapshotRecord) int { return cmp.Or(a.Made.Compare(b.Made), strings.Compare(a.Name, b.Name)) })
	return all, err
}

// Make creates a snapshot of one volume, as MakeTogether does.
func (s *Snapshots) Make(ctx context.Context, id string, as host.Snapshot, progress func(int64)) (host.Snapshot, error) {
	made, err := s.MakeTogether(ctx, []string{id}, as, progress)
	if err != nil {
		return as, err
	}
	return made[0], nil
}

// MakeTogether creates a snapshot of each volume, under one name and in one pause. They exist when all are on disk.
func (s *Snapshots) MakeTogether(ctx context.Context, ids []string, as host.Snapshot, progress func(int64)) ([]host.Snapshot, error) {
	end, err := s.lockAll(ctx, ids)
	if err != nil {
		return nil, err
	}
	defer end()
	return s.makeLocked(ctx, ids, as, ids, progress)
}

// makeLocked is MakeTogether. Only the snapshots of the volumes in scheduled can count as scheduled ones.
func (s *Snapshots) makeLocked(ctx context.Context, ids []string, as host.Snapshot, scheduled []string, progress func(int64)) (
	made []host.Snapshot, err error) {
	as.Made = time.Now().UTC().Truncate(time.Second)
	as.Name = cmp.Or(as.Name, as.Made.Format(timeLayout))
	parts, err := s.partsFor(ids, as.Name)
	if err != nil {
		return nil, err
	}
	defer func() {
		if err == nil {
			return
		}
		if failed, ok := errors.AsType[*partError](err); ok {
			s.store.damage.noteReadError(failed.id, failed.error)
		}
		made, err = nil, fmt.Errorf("snapshot %s@%s: %w", nameOf(ids[0]), as.Name, err)
		for _, p := range parts { // the disk may need the space
			err = errors.Join(err, RemoveAll(p.tmp), osfile.IgnoreMissing(removeSnapshot(filepath.Join(filepath.Dir(p.tmp), as.Name))))
		}
	}()
	for _, p := range parts {
		if err := s.prepare(p.tmp); err != nil {
			return nil, err
		}
	}
	if as.Still, err = s.copy(ctx, parts, progress); err != nil {
		return nil, err
	}
	for i, one := range membersOf(ids, as) {
		record := snapshotRecord{Snapshot: one}
		record.Size, record.Scheduled = parts[i].last.Bytes, as.Scheduled && slices.Contains(scheduled, ids[i])
		if record.Scheduled {
			record.Number = s.lastScheduled(ids[i]).Number + 1
		}
		if err := s.writeRecord(parts[i].tmp, record); err != nil {
			return nil, err
		}
		made = append(made, record.Snapshot)
	}
	for _, p := range parts { // the first rename commits all; see finishSets
		if err := durable.Rename(p.tmp, filepath.Join(filepath.Dir(p.tmp), as.Name)); err != nil {
			return nil, err
		}
	}
	return made, nil
}

// partsFor returns where the snapshots of some volumes are made, if they can have a name.
func (s *Snapshots) partsFor(ids []string, name string) (parts snapshotParts, err error) {
	for _, id := range ids {
		from, err := s.data(id)
		if err != nil {
			return nil, err
		}
		if why := meta.CheckName(name); why != "" {
			return nil, fmt.Errorf("%w: snapshot %q: %s", host.ErrInvalidName, name, why)
		}
		if _, err := os.Stat(s.snapshotDir(id, name)); err == nil {
			return nil, s.nameTaken(id, name)
		}
		parts = append(parts, &snapshotPart{id: id, from: from, tmp: filepath.Join(s.folder(id), newPrefix+name)})
	}
	return parts, nil
}

func (s *Snapshots) nameTaken(id, name string) error {
	if n, _ := readRecord(s.snapshotDir(id, name)); len(n.With) > 0 {
		return fmt.Errorf("%w: %s@%s, which was made together with that of %s", host.ErrExists, nameOf(id), name, namesOf(n.With))
	}
	return fmt.Errorf("%w: %s@%s", host.ErrExists, nameOf(id), name)
}

// prepare creates the directory for a snapshot.
func (s *Snapshots) prepare(tmp string) error {
	if err := errors.Join(RemoveAll(tmp), os.MkdirAll(tmp, 0o700)); err != nil {
		return err
	}
	top := filepath.Dir(tmp)
	return errors.Join(durable.SyncDir(filepath.Dir(top)), durable.SyncDir(filepath.Dir(filepath.Dir(top))))
}

// publish syncs a snapshot and gives it its name.
func (s *Snapshots) publish(tmp, to string, n snapshotRecord) error {
	if err := s.writeRecord(tmp, n); err != nil {
		return err
	}
	return durable.Rename(tmp, to)
}

// writeRecord writes the record beside the data of a snapshot, and syncs both.
func (s *Snapshots) writeRecord(tmp string, n snapshotRecord) error {
	text, err := json.Marshal(n)
	if err != nil {
		return err
	}
	if err := os.WriteFile(filepath.Join(tmp, snapshotFile), text, 0o600); err != nil {
		return err
	}
	return mirror.Sync(tmp)
}

// Remove removes a snapshot.
func (s *Snapshots) Remove(id, name string) error {
	return s.RemoveContext(context.Background(), id, name)
}

// RemoveContext is like Remove, but stops waiting for other operations on the volume when ctx ends.
func (s *Snapshots) RemoveContext(ctx context.Context, id, name string) error {
	end, err := s.lock(ctx, id)
	if err != nil {
		return err
	}
	defer end()
	at, err := s.locate(id, name)
	if err != nil {
		return err
	}
	if filepath.Base(filepath.Dir(at)) != id {
		defer s.notify() // it may be the last one that was reported as kept
	}
	return removeSnapshot(at)
}

func removeSnapshot(at string) error {
	gone := filepath.Join(filepath.Dir(at), removedPrefix+filepath.Base(at))
	if err := durable.Rename(at, gone); err != nil {
		return err
	}
	return RemoveAll(gone)
}

func (s *Snapshots) locate(id, name string) (string, error) {
	at := s.snapshotDir(id, name)
	if meta.CheckName(name) == "" {
		if _, err := os.Stat(at); err == nil {
			return at, nil
		}
	}
	inherited, err := s.inherited(id)
	if err != nil {
		return "", err
	}
	for _, one := range inherited {
		if one.Name == name {
			return one.dir, nil
		}
	}
	return "", fmt.Errorf("snapshot %s@%s: %w", nameOf(id), name, host.ErrNotFound)
}

// removeSnapshots removes the snapshots of a volume whose data is deleted.
func (f folders) removeSnapshots(id string) error {
	gone := removedPrefix + snapshotsDir + "-" + id
	for _, dir := range f.each(snapshotsDir, id) {
		if err := os.Rename(dir, f.beside(dir, gone)); err != nil && !errors.Is(err, fs.ErrNotExist) {
			return err
		}
	}
	return f.removeAll(gone)
}

// SnapshotDirs returns the directories with snapshots of volumes on the node with this data directory.
func SnapshotDirs(dataDir string) (dirs []string) {
	f := foldersOf(dataDir)
	for _, id := range f.ids(snapshotsDir) {
		paths, _ := f.snapshotPaths(id)
		for _, path := range paths {
			dirs = append(dirs, filepath.Dir(path))
		}
	}
	return slices.Compact(dirs)
}
