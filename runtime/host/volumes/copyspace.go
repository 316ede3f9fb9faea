package volumes

import (
	"errors"
	"fmt"
	"os"
	"path/filepath"

	"golang.org/x/sys/unix"

	v1 "warren.io/warren/apis/v1"
	"warren.io/warren/runtime/host"
)

// A round needs room for its changes beside what the copy has, which can be twice the room of a first copy. So a copy
// that is not whole begins anew if it lacks space: its content only saves traffic. A whole one may be all that is left
// if the primary fails during the round, so only the user gives that up.

// copySpace is the situation of a copy that is not whole, after its round has failed for lack of space.
type copySpace struct {
	data    int64 // of the volume, by a status that may be off by a tenth
	room    int64 // for a copy that begins anew
	hasBase bool  // the tree of the copy has files that take space of their own
	hasKept bool  // the node has kept data from the failover
}

// shortage is what a follower remembers while its rounds fail for lack of space.
type shortage struct {
	cause     error      // of the last round that has really run
	kept      string     // the kept data at that time
	used      int64      // by the volume at that time
	restarted *copySpace // when the copy last began anew
}

// needsRestart reports whether a copy should begin anew. That fetches all data, so it is repeated only with better odds.
func (s copySpace) needsRestart(last *copySpace) bool {
	if s.hasBase && !s.hasKept { // whatever the status says, since that also counts space that is only preallocated
		return true
	}
	mayFit := s.data-s.data/10 <= s.room
	hasBetterOdds := last == nil || s.room-s.data > last.room-last.data+s.room/16
	return mayFit && hasBetterOdds
}

// makeRoom follows a round that lacked space. It returns nil if another one may succeed, and else an error with the remedy.
func (s *shortage) makeRoom(k *custodian, v host.Volume, lack error) error {
	if k.yieldToCopy(v) {
		return nil
	}
	isRepeated := errors.Is(lack, s.cause) && v.Used == s.used // a replica repeats its error while it waits for space
	hadKept := s.kept != ""
	s.cause, s.kept, s.used = lack, k.keptAtFailover(v), v.Used
	if hadKept && s.kept == "" { // that frees no block which the copy has shared, but lets a round overwrite it
		return nil
	}
	if state, err := k.replica(v.ID()).State(); isRepeated || state.Whole || err != nil {
		return k.addRemedy(v, lack)
	}
	space := k.spaceForCopy(v, s.kept)
	if !space.needsRestart(s.restarted) {
		return k.addRemedy(v, lack)
	}
	s.restarted = &space
	return k.restartCopy(v)
}

func (k *custodian) spaceForCopy(v host.Volume, kept string) copySpace {
	replica := k.replica(v.ID())
	_ = Sync(replica.Dir) // frees the journal of the failed round; the next round reports an error
	s := copySpace{data: v.Used, room: freeForCopy(k.beside(replica.Dir)) + DiskUsage(replica.Notes), hasKept: kept != ""}
	sharesKept := s.hasKept && k.beside(kept) == k.beside(replica.Dir) && k.storageOf(kept) != v1.StoragePlain
	switch files, _ := os.ReadDir(replica.Dir); {
	case len(files) == 0:
	case sharesKept: // the base is free, so an empty copy is no better off here
		s.room = 0
	default:
		s.hasBase, s.room = true, s.room+DiskUsage(replica.Dir)
	}
	if k.inPool(replica.Dir) { // on a tight disk, the plain folder has what a pool must leave free
		s.room = max(s.room, freeForCopy(k.dir))
	} else if v.Pooled && k.hasPool() {
		s.room = max(s.room, freeForCopy(k.pool().Content()))
	}
	return s
}

// freeForCopy returns how much CheckSpace allows in a directory.
func freeForCopy(dir string) int64 {
	var disk unix.Statfs_t
	if unix.Statfs(dir, &disk) != nil {
		return 0
	}
	return (int64(disk.Bavail)-int64(disk.Blocks)/50)*disk.Bsize + RoomToGrow(dir)
}

// restartCopy replaces a copy that is not whole by an empty one, in the place that a first copy gets.
func (k *custodian) restartCopy(v host.Volume) error {
	k.log.Info("the incomplete copy of a standby begins anew, to make room", "volume", v.Name)
	root := k.beside(k.copyDir(v.ID()))
	if err := errors.Join(k.removeAll(incomingPrefix+v.ID()), Sync(root)); err != nil { // XFS frees the space only then
		return err
	}
	return k.startCopy(v)
}

// addRemedy adds to a lack of space what the user can give up.
func (k *custodian) addRemedy(v host.Volume, lack error) error {
	if kept := k.keptAtFailover(v); kept != "" {
		return fmt.Errorf("%w, which keeps earlier data that may exist nowhere else; to give that up: warrenctl volume rm --kept %s",
			lack, filepath.Base(kept))
	}
	if snapshots, _ := k.snapshotPaths(v.ID()); len(snapshots) > 0 {
		return fmt.Errorf("%w, which has snapshots from when it had the volume: warrenctl volume snapshots %s --node %s",
			lack, v.Name, v.Standby.Node)
	}
	if k.labelOf(v.ID()).Whole {
		return fmt.Errorf("%w for the changes beside its last copy; free up space there, or give up that copy: "+
			"remove standby from the volume, run warrenctl volume rm --kept %s, and add it again", lack, v.ID())
	}
	return lack
}
