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
	"warren.io/warren/runtime/internal/osfile"
)

// Stray data lies where that of a volume does, but this node knows no such volume. The node may only be behind, so it leaves the data
// in place and reports it. Those who see the whole cluster decide whether it is unused.

// findKept returns the directory and the form of the kept data with an ID. The directory is "" if there is none.
func (e *env) findKept(id string) (string, v1.KeptForm) {
	if !e.views.isUnclaimed(id) && !mayExist(e.find(keptDir, id)) { // saves a scan for most IDs
		return "", ""
	}
	if kind, dir, form := e.scan(id).Unused(); kind != "" {
		return dir.Path, form
	}
	if left, _ := e.snapshotPaths(id); len(left) > 0 {
		return filepath.Dir(left[0]), v1.KeptSnapshots
	}
	return "", ""
}

func (e *env) keptData() ([]v1.KeptData, error) {
	for _, root := range []string{e.dir, e.pool().Content()} {
		if _, err := os.ReadDir(filepath.Join(root, keptDir)); err != nil && !errors.Is(err, fs.ErrNotExist) {
			return nil, err
		}
	}
	ids := slices.Concat(e.ids(keptDir), e.ids(""), e.prefixed(incomingPrefix), e.ids(snapshotsDir))
	slices.Sort(ids)
	var all []v1.KeptData
	for _, id := range slices.Compact(ids) {
		var st unix.Stat_t
		name, _ := v1.ParseDataID(id)
		if dir, form := e.findKept(id); name != "" && dir != "" && unix.Stat(dir, &st) == nil {
			since := st.Ctim.Sec // the time of its rename
			if label := e.labelOf(id); label.Whole && dir == e.copyDir(id) {
				since = max(since, label.Time.Unix())
			}
			all = append(all, v1.KeptData{ID: id, Since: time.Unix(since, 0).UTC(), Form: form, Records: readMark(dir).Records})
		}
	}
	slices.SortStableFunc(all, func(a, b v1.KeptData) int { return cmp.Compare(a.Since.Unix(), b.Since.Unix()) })
	return all, nil
}

func (c *custodian) removeKept(id string) error {
	if name, _ := v1.ParseDataID(id); name == "" {
		return fmt.Errorf("%w: expected a name of kept data like db-17, got %.80q", host.ErrInvalidName, id)
	}
	gone := removedPrefix + keptDir + "-" + id
	if err := c.discardKept(id, gone); err != nil {
		return err
	}
	defer c.notify()
	if mayExist(c.find(id)) { // a recovered cluster uses that ID again, and the snapshots with it
		return c.removeAll(gone)
	}
	var notes error
	if c.views.isUnclaimed(id) { // a former standby has left them
		notes = errors.Join(osfile.Remove(c.termsFile(id)), osfile.Remove(c.outdatedFile(id)))
	}
	return errors.Join(notes, c.removeSnapshots(id), c.removeAll(gone), osfile.Remove(c.damageFile(id)))
}

// discardKept gives kept data the name under which it is removed.
func (c *custodian) discardKept(id, gone string) error {
	c.keptMu.Lock()
	defer c.keptMu.Unlock()
	dir, form := c.findKept(id)
	if dir == "" {
		return fmt.Errorf("kept data %s: %w", id, host.ErrNotFound)
	}
	if form == v1.KeptStray {
		if err := c.checkUnwritten(id); err != nil {
			return err
		}
	}
	if err := c.removeAll(gone); err != nil {
		return err
	}
	if err := c.rename(dir, gone); err != nil || form != v1.KeptStray {
		return err
	}
	return clearLimit(c.beside(dir, gone, contentDir))
}

// checkUnwritten returns an error if a task writes stray data, as one may that a recovery has left running.
func (e *env) checkUnwritten(id string) error {
	s := e.snapshots.Load()
	if s == nil || !mayExist(e.path(id)) {
		return nil
	}
	writers, err := s.tasks.Writers(e.path(id))
	if len(writers) > 0 {
		return fmt.Errorf("%w: %s is written by %s; to stop a task left over from a recovery, run warren recover --stop-unknown",
			host.ErrNotPossible, id, strings.Join(writers, ", "))
	}
	return err
}

func (e *env) dataState(id string) (s host.DataState, err error) {
	if name, _ := v1.ParseDataID(id); name == "" {
		return s, fmt.Errorf("%w: expected a data name like db-17, got %.80q", host.ErrInvalidName, id)
	}
	s.Others = e.listing().Namesakes(id)
	top := e.find(id)
	switch err := e.check(top); {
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
	if err = unix.Stat(e.path(id), &st); err == nil && !m.Unfilled {
		s.Root = &host.Ownership{UID: st.Uid, GID: st.Gid, Mode: st.Mode & 0o7777}
	}
	return s, err
}
