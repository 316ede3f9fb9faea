// Package unfinished has the directories in which restores arrive. That of an interrupted restore is only a cache, so
// the node's volumes remove it when they need its space. Package staging fills them.
package unfinished

import (
	"errors"
	"os"
	"path/filepath"
	"strings"
	"time"

	"golang.org/x/sys/unix"

	v1 "warren.io/warren/apis/v1"
	"warren.io/warren/runtime/internal/osfile"
	"warren.io/warren/runtime/store/durable"
)

const (
	// Prefix and the ID of the data name the directory of a restore among the volumes.
	Prefix = ".restore-"
	// CheckpointsFile is a series of JSON objects.
	CheckpointsFile = "checkpoints"
	// obsoleteSuffix marks a directory that is being removed.
	obsoleteSuffix = "~"
)

var errBusy = errors.New("another restore of the same data is in progress")

// Lock creates the directory of a restore, and keeps others from using or removing it until the result is closed.
func Lock(dir string) (*os.File, error) {
	if err := os.MkdirAll(dir, 0o700); err != nil {
		return nil, err
	}
	return lock(dir)
}

func lock(dir string) (*os.File, error) {
	f, err := os.Open(dir)
	if err != nil {
		return nil, err
	}
	// The previous holder may have renamed the directory since it was opened.
	if unix.Flock(int(f.Fd()), unix.LOCK_EX|unix.LOCK_NB) != nil || !hasPath(f, dir) {
		return nil, errors.Join(errBusy, f.Close())
	}
	return f, nil
}

func hasPath(f *os.File, path string) bool {
	opened, err := f.Stat()
	if err != nil {
		return false
	}
	named, err := os.Stat(path)
	return err == nil && os.SameFile(opened, named)
}

// Remove removes a directory, if there is one. It renames it first, because half of it would be trusted under its name.
func Remove(dir string) error {
	obsolete := strings.TrimSuffix(dir, obsoleteSuffix) + obsoleteSuffix
	if err := os.RemoveAll(obsolete); err != nil || !osfile.Exists(dir) {
		return err
	}
	return errors.Join(durable.Rename(dir, obsolete), os.RemoveAll(obsolete))
}

// Leftover is the directory of a restore that has not ended.
type Leftover struct {
	ID string
	// Name is the name in the ID. The recovery of a whole site has none.
	Name string
	// Changed is the time of the last checkpoint.
	Changed time.Time
	Dir     string
}

// Leftovers returns the unfinished restores in the folders of a node's volumes, including those that are running.
func Leftovers(roots []string) (all []Leftover) {
	for _, root := range roots {
		entries, _ := os.ReadDir(root) // what cannot be listed cannot be removed either
		for _, e := range entries {
			id, isRestore := strings.CutPrefix(e.Name(), Prefix)
			if !isRestore {
				continue
			}
			if info, err := e.Info(); err == nil {
				name, _ := v1.ParseDataID(id)
				all = append(all, Leftover{id, name, info.ModTime(), filepath.Join(root, e.Name())})
			}
		}
	}
	return all
}

// Volume returns the name of the volume that the data is for, or "" for the recovery of a site.
func (l Leftover) Volume() string { return VolumeOf(l.ID) }

// VolumeOf returns the name of the volume for which warrenctl sends the data with an ID.
func VolumeOf(id string) string {
	name, _ := v1.ParseDataID(id)
	return strings.TrimPrefix(name, "restore.")
}

// CanResume reports whether another attempt could use any of the data.
func (l Leftover) CanResume() bool {
	if l.Name == "" {
		return !strings.HasSuffix(l.ID, obsoleteSuffix)
	}
	return osfile.Exists(filepath.Join(l.Dir, CheckpointsFile))
}

// Remove removes the directory, unless a restore is using it, or has done so since it was listed.
func (l Leftover) Remove() error {
	f, err := lock(l.Dir)
	if errors.Is(err, errBusy) {
		return nil
	}
	if err != nil {
		return osfile.IgnoreMissing(err)
	}
	defer f.Close()
	info, err := f.Stat()
	if err != nil || !info.ModTime().Equal(l.Changed) {
		return err
	}
	return Remove(l.Dir)
}
