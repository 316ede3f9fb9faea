package volumes

import (
	"context"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"slices"
	"time"

	"golang.org/x/sys/unix"

	v1 "warren.io/warren/apis/v1"
	"warren.io/warren/runtime/host"
	"warren.io/warren/runtime/host/volumes/custody"
	"warren.io/warren/runtime/host/volumes/mirror"
	"warren.io/warren/runtime/store/durable"
)

// Restore restores the snapshot of one volume, as RestoreTogether does.
func (s *Snapshots) Restore(ctx context.Context, id, name string, progress func(int64)) (aside host.Snapshot, err error) {
	asides, err := s.RestoreTogether(ctx, []string{id}, name, progress)
	if err != nil {
		return aside, err
	}
	return asides[0], nil
}

// RestoreTogether replaces the data of the first volume by that of a snapshot, and that of the others by their snapshots of
// the same moment. It keeps the present data as other snapshots, and returns those; lost data has an empty one. An
// interrupted restore has happened for all volumes or for none. The copies are made before tasks are stopped; those restart
// as soon as they can use them.
func (s *Snapshots) RestoreTogether(ctx context.Context, ids []string, name string, progress func(int64)) ([]host.Snapshot, error) {
	end, err := s.lockAll(ctx, ids)
	if err != nil {
		return nil, err
	}
	defer end()
	sources, err := s.locateSet(ctx, ids, name)
	if err != nil {
		return nil, err
	}
	asides := make([]host.Snapshot, len(ids))
	var swaps []*swap
	var present []string
	for i, id := range ids {
		if _, err := os.Lstat(s.find(id)); errors.Is(err, fs.ErrNotExist) {
			continue
		}
		w, err := s.swapFor(id, sources[i], &asides[i])
		if err != nil {
			return nil, err
		}
		swaps, present = append(swaps, w), append(present, id)
	}
	aside := host.Snapshot{Name: s.freeName(present, "before-restore"), Made: time.Now().UTC().Truncate(time.Second)}
	for i, one := range membersOf(present, aside) {
		*swaps[i].aside, swaps[i].tmp = one, filepath.Join(s.folder(present[i]), swapPrefix+one.Name)
	}
	if err := s.swapAll(ctx, swaps, progress); err != nil {
		for _, id := range present {
			err = errors.Join(err, s.recoverInterrupted(id))
		}
		return nil, fmt.Errorf("restore %s@%s: %w", nameOf(ids[0]), name, err)
	}
	defer s.notify()
	for i, id := range ids {
		if !slices.Contains(present, id) { // last, since its loss keeps the tasks from starting
			if err := s.recreate(ctx, id, sources[i]); err != nil {
				return nil, err
			}
		}
		s.store.damage.settle(id)
	}
	return asides, nil
}

// swap is the exchange of a volume's data for a copy of a snapshot.
type swap struct {
	id, from, tmp, data string
	aside               *host.Snapshot
}

func (s *Snapshots) swapFor(id, from string, aside *host.Snapshot) (*swap, error) {
	data, err := s.data(id)
	if err != nil {
		return nil, err
	}
	if own, err := onOtherDisk(s.beside(data), data); err != nil || own {
		return nil, errors.Join(err, fmt.Errorf("%w: %s is a separate disk, so its data cannot be swapped; stop the service and copy it: %s",
			host.ErrNotPossible, data, filepath.Join(from, contentDir)))
	}
	return &swap{id: id, from: from, data: data, aside: aside}, nil
}

// recreate makes the directory of a volume again from a snapshot, after it was lost. No task can have started without it.
func (s *Snapshots) recreate(ctx context.Context, id, from string) error {
	defer s.store.custodian.lock(id)()
	defer s.store.standbys.endReplace(id)
	v := s.views.get(id)
	v.Name, v.UID = v1.ParseDataID(id)
	err := s.store.custodian.run(ctx, custody.Recreate, v, func(to string) error {
		if err := s.checkRoomToRestore(from, filepath.Dir(to)); err != nil {
			return err
		}
		if _, err := mirror.Pass(ctx, filepath.Join(from, contentDir), to, mirror.Options{Last: true}); err != nil {
			return err
		}
		return s.store.standbys.outdateForSnapshot(ctx, id)
	}).Err
	if err != nil {
		return err
	}
	record, _ := readRecord(from)
	return s.noteRestore(id, s.find(id), v1.VolumeRestore{DataTime: record.Made})
}

func (s *Snapshots) checkRoomToRestore(snapshot, to string) error {
	if mirror.CanReflink(snapshot, to) {
		return nil
	}
	return s.checkSpaceFreeing(DiskUsage(filepath.Join(snapshot, contentDir)), to)
}

// stopGate is implemented by Tasks that may have work to finish before they are stopped.
type stopGate interface {
	AwaitIdle(ctx context.Context, id, dir string) (release func(), err error)
}

func (s *Snapshots) swapAll(ctx context.Context, swaps []*swap, progress func(int64)) error {
	for _, w := range swaps {
		if err := s.copyForSwap(ctx, w, progress); err != nil {
			return err
		}
	}
	for _, w := range swaps {
		if gate, ok := s.tasks.(stopGate); ok {
			release, err := gate.AwaitIdle(ctx, w.id, w.data)
			if err != nil {
				return err
			}
			defer release()
		}
	}
	for _, w := range swaps {
		var present unix.Stat_t
		if err := unix.Stat(w.data, &present); err != nil {
			return err
		}
		w.aside.Size = DiskUsage(w.data)
		if err := s.writeRecord(w.tmp, snapshotRecord{Snapshot: *w.aside, Inode: present.Ino}); err != nil {
			return err
		}
	}
	return s.whileStopped(ctx, swaps, func() error { return s.commitSwaps(ctx, swaps) })
}

// whileStopped calls replace once the volumes may get other data, and while no task can use them.
func (s *Snapshots) whileStopped(ctx context.Context, swaps []*swap, replace func() error) error {
	var ids []string
	for _, w := range swaps {
		ids = append(ids, w.id)
	}
	defer s.store.custodian.lock(ids...)()
	for _, id := range ids {
		if mayExist(s.frozenFile(id)) { // the other node would not get the restored data
			return fmt.Errorf("%w: the volume is moving to another node", host.ErrNotReady)
		}
	}
	for _, id := range ids {
		defer s.store.standbys.endReplace(id)
		if err := s.store.standbys.outdateForSnapshot(ctx, id); err != nil {
			return err
		}
	}
	for _, w := range swaps {
		s.store.custodian.cancelReads(w.id)
		if err := s.tasks.Stop(ctx, w.data); err != nil {
			return err
		}
	}
	return replace()
}

func (s *Snapshots) copyForSwap(ctx context.Context, w *swap, progress func(int64)) error {
	if err := s.prepare(w.tmp); err != nil {
		return err
	}
	if err := s.checkRoomToRestore(w.from, w.tmp); err != nil {
		return err
	}
	o := mirror.Options{Last: true}
	if progress != nil {
		o.Progress = func(s mirror.Stats) { progress(s.Written + s.Shared) }
	}
	copied := filepath.Join(w.tmp, contentDir)
	if err := os.Mkdir(copied, 0o700); err != nil {
		return err
	}
	if err := s.assignProject(copied); err != nil {
		return err
	}
	_, err := mirror.Pass(ctx, filepath.Join(w.from, contentDir), copied, o)
	return err
}

// commitSwaps exchanges the data of all volumes. After a crash, the first exchange has decided for all; see finishSets.
func (s *Snapshots) commitSwaps(ctx context.Context, swaps []*swap) (err error) {
	for _, w := range swaps {
		from, _ := readRecord(w.from) // without it, the age of the data is unknown
		if err := s.noteRestore(w.id, w.tmp, v1.VolumeRestore{DataTime: from.Made}); err != nil {
			return err
		}
	}
	if err := exchangeAll(swaps); err != nil {
		return err
	}
	for _, w := range swaps {
		if err = errors.Join(err, clearLimit(filepath.Join(w.tmp, contentDir))); err == nil {
			err = s.finishSwap(w.tmp)
		}
	}
	for _, w := range swaps { // a task that was about to start before has the data that is now the snapshot
		err = errors.Join(err, s.tasks.Stop(ctx, filepath.Join(s.folder(w.id), w.aside.Name, contentDir)))
	}
	return err
}

// exchangeAll exchanges the data of all volumes, or of none, and returns once that is on disk.
func exchangeAll(swaps []*swap) (err error) {
	for i, w := range swaps {
		if err := exchangeData(w.tmp, w.data); err != nil {
			for _, done := range swaps[:i] {
				err = errors.Join(err, exchangeData(done.tmp, done.data), syncExchange(done.tmp, done.data))
			}
			return err
		}
	}
	for _, w := range swaps {
		err = errors.Join(err, syncExchange(w.tmp, w.data))
	}
	return err
}

func exchangeData(tmp, data string) error {
	if err := unix.Renameat2(unix.AT_FDCWD, filepath.Join(tmp, contentDir), unix.AT_FDCWD, data, unix.RENAME_EXCHANGE); err != nil {
		return fmt.Errorf("move the data into place: %w", err)
	}
	return nil
}

func syncExchange(tmp, data string) error {
	return errors.Join(durable.SyncDir(filepath.Dir(data)), durable.SyncDir(tmp))
}
