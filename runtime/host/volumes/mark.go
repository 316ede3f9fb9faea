package volumes

import (
	"encoding/json"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"strings"

	"golang.org/x/sys/unix"

	"warren.io/warren/runtime/host/volumes/custody"
	"warren.io/warren/runtime/store/durable"
)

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

// readMark returns the mark in a directory, or a zero one.
func readMark(top string) (m custody.Mark) {
	if text, err := os.ReadFile(filepath.Join(top, markFile)); err == nil {
		_ = json.Unmarshal(text, &m) // check reports damage
	}
	return m
}

func writeMark(top string, m custody.Mark) error {
	text, err := json.Marshal(m)
	if err != nil {
		return err
	}
	return durable.WriteBlocking(filepath.Join(top, markFile), text)
}

// check returns an error if something is missing in the directory of a volume.
func (e *env) check(top string) error {
	for _, name := range []string{markFile, contentDir} {
		if _, err := os.Stat(filepath.Join(top, name)); errors.Is(err, fs.ErrNotExist) {
			return fmt.Errorf("%w: %s exists but has no %s; if its disk is not mounted, mount it", ErrLost, top, name)
		} else if err != nil {
			return err
		}
	}
	var a custody.Mark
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
		e.log.Error(err, "cannot record that a volume has a disk of its own", "file", path)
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
