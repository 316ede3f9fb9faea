package volumes

import (
	"encoding/json"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"time"

	"golang.org/x/sys/unix"

	"warren.io/warren/runtime/durable"
	"warren.io/warren/runtime/host"
)

// markContent is the content of the mark.
type markContent struct {
	Volume string    `json:"volume"`
	UID    int64     `json:"uid"`
	Made   time.Time `json:"made"`
	// OwnDisk means that the data was on another file system than the mark, which then does not show whether the data is there.
	OwnDisk bool `json:"ownDisk,omitempty"`
	// Turn is that of the move by which the data came here.
	Turn int64 `json:"turn,omitempty"`
	// Step is the turn of the step that put the data in place, and Replaced the snapshot with the data that was there before.
	Step     int64  `json:"step,omitempty"`
	Replaced string `json:"replaced,omitempty"`
	// Adopted is the spec.adopt of the volume, so that the same manifest finds the data again under its later name.
	Adopted string `json:"adopted,omitempty"`
	// Unfilled means that the volume was reset, and that no task has brought the files of its image yet.
	Unfilled bool `json:"unfilled,omitempty"`
	// WasCopy means that kept data was the copy of a standby. It may be the last good state of its volume.
	WasCopy bool `json:"wasCopy,omitempty"`
	// Ancestors are the IDs under which earlier volumes had this data, oldest first. Those from a backup have "CLUSTER/" in front.
	Ancestors []string `json:"ancestors,omitempty"`
	// Records are those of the volume, for a later one that gets the data.
	Records string `json:"records,omitempty"`
}

// maxAncestors keeps marks and the headers of backups small.
const maxAncestors = 32

// ancestorsOf returns the ancestors of the data in a directory once a volume has taken it over.
func ancestorsOf(dir string, v host.Volume) []string {
	all, id := readMark(dir).Ancestors, filepath.Base(dir)
	if nameOf(id) == v.Name && id != v.ID() && !slices.Contains(all, id) {
		all = append(all, id)
	}
	return all[max(0, len(all)-maxAncestors):]
}

// Ancestors returns the earlier data that the data with an ID is known to descend from, as CLUSTER/ID.
func Ancestors(dataDir, cluster, id string) []string {
	all := readMark(foldersOf(dataDir).find(id)).Ancestors
	for i, one := range all {
		if !strings.Contains(one, "/") {
			all[i] = cluster + "/" + one
		}
	}
	return all
}

// Records returns what is stored with the data with an ID for a later volume, or "".
func Records(dataDir, id string) string { return readMark(foldersOf(dataDir).find(id)).Records }

// storeRecords writes the records of a volume into the mark of its data, if they have changed. The caller has the
// lock of the volume. Data that cannot be marked, as on a full disk, is in use or is kept all the same.
func (k *Store) storeRecords(v host.Volume) {
	top := k.find(v.ID())
	if v.Records == "" || v.Records == readMark(top).Records || k.check(top) != nil {
		return
	}
	mark := readMark(top) // check may have changed it
	mark.Records = v.Records
	if err := writeMark(top, mark); err != nil {
		k.log.Error(err, "cannot store the records of a volume with its data", "volume", v.Name)
	}
}

// readMark returns the mark in a directory, or a zero one.
func readMark(top string) (m markContent) {
	if text, err := os.ReadFile(filepath.Join(top, markFile)); err == nil {
		_ = json.Unmarshal(text, &m) // check reports damage
	}
	return m
}

func writeMark(top string, m markContent) error {
	text, err := json.Marshal(m)
	if err != nil {
		return err
	}
	return durable.WriteBlocking(filepath.Join(top, markFile), text)
}

// check returns an error if something is missing in the directory of a volume.
func (k *Store) check(top string) error {
	for _, name := range []string{markFile, contentDir} {
		if _, err := os.Stat(filepath.Join(top, name)); errors.Is(err, fs.ErrNotExist) {
			return fmt.Errorf("%w: %s exists but has no %s; if its disk is not mounted, mount it", ErrLost, top, name)
		} else if err != nil {
			return err
		}
	}
	var a markContent
	path, data := filepath.Join(top, markFile), filepath.Join(top, contentDir)
	text, err := os.ReadFile(path)
	if err != nil {
		return err
	}
	if err := json.Unmarshal(text, &a); err != nil {
		return fmt.Errorf("%s is damaged (%w); check that the data beside it is complete, then write {} into it", path, err)
	}
	own, err := onOtherDisk(top, data)
	switch {
	case err != nil || own == a.OwnDisk:
		return err
	case a.OwnDisk:
		return fmt.Errorf("%w: %s was a disk of its own, which is not mounted; mount it, or, if the data has moved here, remove ownDisk from %s", ErrLost, data, path)
	}
	a.OwnDisk = true
	if err := writeMark(top, a); err != nil { // the data is there all the same
		k.log.Error(err, "cannot record that a volume has a disk of its own", "file", path)
	}
	return nil
}

// onOtherDisk reports whether two directories are on different file systems.
func onOtherDisk(a, b string) (bool, error) {
	var x, y unix.Stat_t
	if err := errors.Join(unix.Stat(a, &x), unix.Stat(b, &y)); err != nil {
		return false, fmt.Errorf("inspect %s: %w", b, err)
	}
	return x.Dev != y.Dev, nil
}

// RemoveAll removes a directory recursively. Mount points cannot be removed, and are left empty.
func RemoveAll(dir string) error {
	err := os.RemoveAll(dir)
	if !errors.Is(err, unix.EBUSY) {
		return err
	}
	entries, err := os.ReadDir(dir)
	for _, e := range entries {
		err = errors.Join(err, RemoveAll(filepath.Join(dir, e.Name())))
	}
	return err
}
