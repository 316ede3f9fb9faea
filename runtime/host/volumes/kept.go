package volumes

import (
	"cmp"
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
)

// KeptData implements host.Volumes.
func (k *Store) KeptData() ([]v1.KeptData, error) {
	dir := filepath.Join(k.dir, keptDir)
	entries, err := os.ReadDir(dir)
	if errors.Is(err, fs.ErrNotExist) {
		return nil, nil
	}
	var all []v1.KeptData
	for _, e := range entries {
		var st unix.Stat_t
		if name, _ := v1.ParseDataID(e.Name()); name != "" && e.IsDir() && unix.Stat(filepath.Join(dir, e.Name()), &st) == nil {
			all = append(all, v1.KeptData{ID: e.Name(), Since: time.Unix(st.Ctim.Sec, 0).UTC()}) // the time of its rename
		}
	}
	slices.SortFunc(all, func(a, b v1.KeptData) int { return cmp.Or(a.Since.Compare(b.Since), cmp.Compare(a.ID, b.ID)) })
	return all, err
}

// RemoveKept removes kept data and its snapshots for good.
func (k *Store) RemoveKept(id string) error {
	if name, _ := v1.ParseDataID(id); name == "" {
		return fmt.Errorf("%w: kept data has a name like db-17, not %.80q", host.ErrInvalidName, id)
	}
	k.keptMu.Lock()
	gone := filepath.Join(k.dir, removedPrefix+keptDir+"-"+id)
	err := RemoveAll(gone)
	if err == nil {
		err = rename(filepath.Join(k.dir, keptDir, id), gone)
	}
	k.keptMu.Unlock()
	if errors.Is(err, fs.ErrNotExist) {
		return fmt.Errorf("kept data %s: %w", id, host.ErrNotFound)
	}
	if err != nil {
		return err
	}
	k.Notify()
	if _, err := os.Stat(filepath.Join(k.dir, id)); err == nil { // a recovered cluster uses that ID again, and the snapshots with it
		return RemoveAll(gone)
	}
	return errors.Join(k.removeSnapshots(id), RemoveAll(gone))
}

// HasData reports whether the data of a volume is here, and complete.
func (k *Store) HasData(id string) (host.DataState, error) {
	if name, _ := v1.ParseDataID(id); name == "" {
		return host.DataState{}, fmt.Errorf("%w: data has a name like db-17, not %.80q", host.ErrInvalidName, id)
	}
	top := filepath.Join(k.dir, id)
	switch err := k.check(top); {
	case errors.Is(err, ErrLost):
		return host.DataState{}, nil
	case err != nil:
		return host.DataState{}, err
	}
	if m := readMark(top); m.Step == 0 && m.Turn == 0 && v1.DataID(m.Volume, m.UID) == id {
		return host.DataState{Exists: true, StartedEmpty: m.Made}, nil
	}
	return host.DataState{Exists: true}, nil
}
