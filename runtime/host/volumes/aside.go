package volumes

import (
	"context"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"time"

	"warren.io/warren/runtime/host"
	"warren.io/warren/runtime/internal/osfile"
)

// Data that is replaced becomes a snapshot.

// keep makes the directory of a volume one of its snapshots.
func (s *Snapshots) keep(id, name, top string) error {
	size := DiskUsage(filepath.Join(top, contentDir))
	record := snapshotRecord{Snapshot: host.Snapshot{Name: name, Made: time.Now().UTC().Truncate(time.Second), Size: size}}
	if turn := s.views.get(id).Step.Turn; turn != 0 { // the steps of one commit have one number, and no task runs between them
		record.Set = "step-" + strconv.FormatInt(turn, 10)
	}
	if err := errors.Join(makeDir(filepath.Dir(s.folder(id))), makeDir(s.folder(id))); err != nil {
		return err
	}
	return s.publish(top, filepath.Join(s.folder(id), name), record)
}

// release stops the processes that still have the data in a volume's directory mounted, before that is renamed.
func (s *Snapshots) release(top string) error {
	data := filepath.Join(top, contentDir)
	if _, err := os.Stat(data); errors.Is(err, fs.ErrNotExist) {
		return nil
	}
	if own, err := onOtherDisk(filepath.Dir(top), data); err != nil || own {
		return errors.Join(err, fmt.Errorf("%w: %s is a separate disk, which cannot be renamed; unmount it first", host.ErrNotPossible, data))
	}
	return s.tasks.Stop(context.Background(), data)
}

// takeSnapshots gives a volume the snapshots of the data that it takes over. Those whose names it has already get the ID
// in front, and those that are damaged stay.
func (f folders) takeSnapshots(from, id string) error {
	paths, err := f.snapshotPaths(from)
	for _, path := range slices.DeleteFunc(paths, isUnsound) {
		name := filepath.Base(path)
		if osfile.Exists(f.find(snapshotsDir, id, name)) {
			name = from + "-" + name
		}
		err = errors.Join(err, f.rename(path, snapshotsDir, id, name))
	}
	for _, dir := range f.each(snapshotsDir, from) {
		_ = os.Remove(dir) // only if it is empty
	}
	return err
}

// isUnsound reports whether a snapshot is damaged or unfinished.
func isUnsound(path string) bool {
	_, err := readRecord(path)
	return err != nil || strings.HasPrefix(filepath.Base(path), ".")
}

// freeName returns a name for new snapshots of volumes: a prefix and the time, and a number if several are made in one second.
func (s *Snapshots) freeName(ids []string, prefix string) string {
	base := prefix + "-" + time.Now().UTC().Format(timeLayout)
	for n, name := 2, base; ; n, name = n+1, base+"-"+strconv.Itoa(n) {
		if !slices.ContainsFunc(ids, func(id string) bool { return osfile.Exists(s.snapshotDir(id, name)) }) {
			return name
		}
	}
}
