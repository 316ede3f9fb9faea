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
	"warren.io/warren/runtime/durable"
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
	if dir := filepath.Join(k.dir, keptDir, id); mayExist(dir) {
		return dir, ""
	}
	if !k.isUnknown(id) {
		return "", ""
	}
	if dir := filepath.Join(k.dir, id); mayExist(dir) {
		return dir, v1.KeptStray
	}
	if _, whole := k.wholeCopy(id); whole { // of a standby, and perhaps all that is left
		return k.copyDir(id), v1.KeptStray
	}
	dir := filepath.Join(k.dir, snapshotsDir, id)
	if left, _ := os.ReadDir(dir); len(left) > 0 {
		return dir, v1.KeptSnapshots
	}
	return "", ""
}

// KeptData implements host.Volumes.
func (k *Store) KeptData() ([]v1.KeptData, error) {
	kept := filepath.Join(k.dir, keptDir)
	if _, err := os.ReadDir(kept); err != nil && !errors.Is(err, fs.ErrNotExist) {
		return nil, err
	}
	ids := slices.Concat(idsIn(kept), idsIn(k.dir), copiesIn(k.dir), idsIn(filepath.Join(k.dir, snapshotsDir)))
	slices.Sort(ids)
	var all []v1.KeptData
	for _, id := range slices.Compact(ids) {
		var st unix.Stat_t
		name, _ := v1.ParseDataID(id)
		if dir, form := k.findKept(id); name != "" && dir != "" && unix.Stat(dir, &st) == nil {
			all = append(all, v1.KeptData{ID: id, Since: time.Unix(st.Ctim.Sec, 0).UTC(), Form: form}) // the time of its rename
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
	gone := filepath.Join(k.dir, removedPrefix+keptDir+"-"+id)
	if err := k.discardKept(id, gone); err != nil {
		return err
	}
	defer k.Notify()
	if mayExist(filepath.Join(k.dir, id)) { // a recovered cluster uses that ID again, and the snapshots with it
		return RemoveAll(gone)
	}
	return errors.Join(k.removeSnapshots(id), RemoveAll(gone))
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
	if err := RemoveAll(gone); err != nil {
		return err
	}
	if err := durable.Rename(dir, gone); err != nil || form != v1.KeptStray {
		return err
	}
	return clearLimit(filepath.Join(gone, contentDir))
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
	top := filepath.Join(k.dir, id)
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

// copiesIn returns the IDs of the volumes that have a copy in a folder, for a move or as a standby.
func copiesIn(dir string) (ids []string) {
	entries, _ := os.ReadDir(dir)
	for _, e := range entries {
		if id, ok := strings.CutPrefix(e.Name(), incomingPrefix); ok {
			ids = append(ids, id)
		}
	}
	return ids
}
