package volumes

import (
	"cmp"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"time"

	"golang.org/x/sys/unix"

	v1 "warren.io/warren/apis/v1"
	"warren.io/warren/runtime/host"
)

// Stray data lies where that of a volume does, but this node knows no such volume. The node may only be behind, so it leaves the data
// in place and reports it. Those who see the whole cluster decide whether it is unused.

func (k *Store) setKnown(all []host.Volume) {
	known := make(map[string]host.Volume, len(all))
	for _, v := range all {
		known[v.ID()] = v
	}
	k.mu.Lock()
	defer k.mu.Unlock()
	k.known = known
}

// isUnknown reports whether an ID is of none of this node's volumes. That cannot be said before the node has been told which those are.
func (k *Store) isUnknown(id string) bool {
	k.mu.Lock()
	defer k.mu.Unlock()
	_, known := k.known[id]
	return k.known != nil && !known
}

// mayExist reports whether there is something at a path, or that cannot be told.
func mayExist(path string) bool {
	_, err := os.Lstat(path)
	return !errors.Is(err, fs.ErrNotExist)
}

// findKept returns the directory and the form of the kept data with an ID. The directory is "" if there is none.
func (k *Store) findKept(id string) (string, v1.KeptForm) {
	if dir := k.find(keptDir, id); mayExist(dir) {
		return dir, ""
	}
	if !k.isUnknown(id) {
		return "", ""
	}
	if dir := k.find(id); mayExist(dir) {
		return dir, v1.KeptStray
	}
	if _, whole := k.wholeCopy(id); whole { // of a standby, and perhaps all that is left
		return k.copyDir(id), v1.KeptStray
	}
	if left, _ := k.snapshotPaths(id); len(left) > 0 {
		return filepath.Dir(left[0]), v1.KeptSnapshots
	}
	return "", ""
}

// KeptData implements host.Volumes.
func (k *Store) KeptData() ([]v1.KeptData, error) {
	for _, root := range []string{k.dir, k.pool().Content()} {
		if _, err := os.ReadDir(filepath.Join(root, keptDir)); err != nil && !errors.Is(err, fs.ErrNotExist) {
			return nil, err
		}
	}
	ids := slices.Concat(k.ids(keptDir), k.ids(""), k.prefixed(incomingPrefix), k.ids(snapshotsDir))
	slices.Sort(ids)
	var all []v1.KeptData
	for _, id := range slices.Compact(ids) {
		var st unix.Stat_t
		name, _ := v1.ParseDataID(id)
		if dir, form := k.findKept(id); name != "" && dir != "" && unix.Stat(dir, &st) == nil {
			since := st.Ctim.Sec // the time of its rename
			if label, whole := k.wholeCopy(id); whole && dir == k.copyDir(id) {
				since = max(since, label.time.Unix())
			}
			all = append(all, v1.KeptData{ID: id, Since: time.Unix(since, 0).UTC(), Form: form, Records: readMark(dir).Records})
		}
	}
	slices.SortStableFunc(all, func(a, b v1.KeptData) int { return cmp.Compare(a.Since.Unix(), b.Since.Unix()) })
	return all, nil
}

// RemoveKept removes kept data and its snapshots for good.
func (k *Store) RemoveKept(id string) error {
	if name, _ := v1.ParseDataID(id); name == "" {
		return fmt.Errorf("%w: expected a name of kept data like db-17, got %.80q", host.ErrInvalidName, id)
	}
	gone := removedPrefix + keptDir + "-" + id
	if err := k.discardKept(id, gone); err != nil {
		return err
	}
	defer k.Notify()
	if mayExist(k.find(id)) { // a recovered cluster uses that ID again, and the snapshots with it
		return k.removeAll(gone)
	}
	return errors.Join(k.removeSnapshots(id), k.removeAll(gone), k.removeAll(damagePrefix+id))
}

// discardKept gives kept data the name under which it is removed.
func (k *Store) discardKept(id, gone string) error {
	k.keptMu.Lock()
	defer k.keptMu.Unlock()
	dir, form := k.findKept(id)
	if dir == "" {
		return fmt.Errorf("kept data %s: %w", id, host.ErrNotFound)
	}
	if form == v1.KeptStray {
		if err := k.checkUnwritten(id); err != nil {
			return err
		}
	}
	if err := k.removeAll(gone); err != nil {
		return err
	}
	if err := k.rename(dir, gone); err != nil || form != v1.KeptStray {
		return err
	}
	return clearLimit(k.beside(dir, gone, contentDir))
}

// checkUnwritten returns an error if a task writes stray data, as one may that a recovery has left running.
func (k *Store) checkUnwritten(id string) error {
	k.mu.Lock()
	s := k.snapshots
	k.mu.Unlock()
	if s == nil || !mayExist(k.path(id)) {
		return nil
	}
	writers, err := s.tasks.Writers(k.path(id))
	if len(writers) > 0 {
		return fmt.Errorf("%w: %s is written by %s; to stop a task left over from a recovery, run warren recover --stop-unknown",
			host.ErrNotPossible, id, strings.Join(writers, ", "))
	}
	return err
}

// HasData reports whether the data of a volume is here, and complete.
func (k *Store) HasData(id string) (s host.DataState, err error) {
	if name, _ := v1.ParseDataID(id); name == "" {
		return s, fmt.Errorf("%w: expected a data name like db-17, got %.80q", host.ErrInvalidName, id)
	}
	s.Others = k.otherData(id)
	top := k.find(id)
	switch err := k.check(top); {
	case errors.Is(err, ErrLost):
		return s, nil
	case err != nil:
		return s, err
	}
	s.Exists = true
	m := readMark(top)
	if m.Step == 0 && m.Turn == 0 && v1.DataID(m.Volume, m.UID) == id {
		s.StartedEmpty = m.Made
	}
	var st unix.Stat_t
	if err = unix.Stat(k.path(id), &st); err == nil && !m.Unfilled {
		s.Root = &host.Ownership{UID: st.Uid, GID: st.Gid, Mode: st.Mode & 0o7777}
	}
	return s, err
}
