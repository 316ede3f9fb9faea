package volumes

import (
	"errors"
	"fmt"
	"os"

	"warren.io/warren/apis/meta"
	v1 "warren.io/warren/apis/v1"
	"warren.io/warren/runtime/host"
	"warren.io/warren/runtime/host/volumes/mirror"
	"warren.io/warren/runtime/store/durable"
)

// Room says whether restored data fits beside the current data of a volume.
type Room struct {
	Shortage string // with the sizes; empty if it fits
	Obstacle string // why discarding the current data would not help; empty if it would
	Current  int64  // bytes of that data, if there was a shortage
}

// RoomFor checks that there is room for more bytes. If there is none, discard removes the data of the volume, provided
// that this makes enough. The data then counts as lost, so that no task starts until it is restored.
func (s *Snapshots) RoomFor(id string, need int64, discard bool) (room Room, err error) {
	if name, _ := v1.ParseDataID(id); name == "" {
		return room, fmt.Errorf("%w: expected a data name like db-17, got %.80q", host.ErrInvalidName, id)
	}
	if err := makeDir(s.dir); err != nil {
		return room, err
	}
	if discard {
		defer s.waitForLock(id)()
	}
	root := s.stagingRoot(nameOf(id))
	shortage := s.checkSpaceFreeing(need, root)
	for errors.Is(shortage, host.ErrNoSpace) && s.yieldRestore(root, nameOf(id)) {
		shortage = CheckSpace(need, root)
	}
	if !errors.Is(shortage, host.ErrNoSpace) {
		return room, shortage
	}
	room.Current = DiskUsage(s.path(id))
	room.Obstacle = s.discardObstacle(id, need, room.Current)
	if discard && room.Obstacle == "" {
		return room, s.discardForRestore(id)
	}
	room.Shortage = shortage.Error()
	return room, nil
}

func (s *Snapshots) discardObstacle(id string, need, current int64) string {
	v := s.views.get(id)
	data, err := s.data(id)
	if err != nil || !v.Made { // the next task would start empty
		return "the volume has no data there to give up"
	}
	if v.Move != "" || v.Step.Turn != 0 {
		return "another operation on the volume is in progress"
	}
	root := s.beside(data)
	if own, err := onOtherDisk(root, data); err != nil || own {
		return "its current data is on a separate disk"
	}
	if CheckSpace(need-current, root) != nil {
		return "its current data takes only " + v1.Size(meta.Bytes(current))
	}
	if snapshots, _ := s.List(id); len(snapshots) > 0 && mirror.CanReflink(s.folder(id), root) {
		return "its current data may share its space with snapshots"
	}
	return ""
}

func (s *Snapshots) discardForRestore(id string) error {
	k := s.env
	top := k.find(id)
	gone := k.beside(top, removedPrefix+id)
	defer s.store.custodian.lock(id)()
	defer k.notify()
	defer s.store.standbys.endReplace(id)
	if err := s.store.standbys.outdateForDiscard(id); err != nil {
		return err
	}
	s.store.custodian.cancelReads(id)
	if err := s.release(top); err != nil {
		return err
	}
	if err := errors.Join(RemoveAll(gone), clearLimit(k.path(id))); err != nil {
		return err
	}
	trace := s.folder(id) // for stagingRoot
	if err := durable.Rename(top, gone); err != nil {
		return err
	}
	k.log.Info("the data of a volume was discarded on request, to make room for a restore", "data", id)
	return errors.Join(RemoveAll(gone), Sync(k.beside(top)), os.MkdirAll(trace, 0o700)) // XFS and Btrfs free the space only then
}
