// Package durable writes small files so that a power cut leaves the old or the new state, and nothing in between.
package durable

import (
	"bytes"
	"errors"
	"os"
	"path/filepath"
	"runtime"
	"strings"
	"sync"
	"syscall"
	"weak"

	"warren.io/warren/runtime/internal/stall"
)

// guards has a weak.Pointer to the guard of each path. A write may outlive its caller, and keeps its guard alive.
var guards sync.Map

// guardOf separates writers of the same file, who would share the temporary one. Other files do not wait for them,
// since they may be on a disk that works.
func guardOf(path string) *stall.Guard {
	path = filepath.Clean(path)
	fresh := new(stall.Guard)
	for {
		entry, loaded := guards.LoadOrStore(path, weak.Make(fresh))
		if !loaded {
			runtime.AddCleanup(fresh, func(entry any) { guards.CompareAndDelete(path, entry) }, entry)
			return fresh
		}
		if guard := entry.(weak.Pointer[stall.Guard]).Value(); guard != nil {
			return guard
		}
		guards.CompareAndDelete(path, entry)
	}
}

// Write replaces a file. Only its owner can read it, and it is on disk when Write returns.
//
// Callers hold locks that heartbeats and the mesh need, so it fails when the node finds its disk stalled. As after
// other errors, the file may then have the old or the new content.
func Write(path string, data []byte) error {
	data = bytes.Clone(data)
	return guardOf(path).Do(func() error { return replace(path, data) })
}

// WriteBlocking is like Write, but waits for a stalled disk. It is for background work whose failure would be final.
func WriteBlocking(path string, data []byte) error {
	return guardOf(path).Wait(func() error { return replace(path, data) })
}

func replace(path string, data []byte) error {
	tmp, err := os.OpenFile(path+".new", os.O_WRONLY|os.O_CREATE|os.O_TRUNC, 0o600)
	if err != nil {
		return err
	}
	_, err = tmp.Write(data)
	err = errors.Join(err, tmp.Sync(), tmp.Close())
	if err == nil {
		err = os.Rename(tmp.Name(), path)
	}
	if err != nil { // a full disk needs the space
		return errors.Join(err, os.Remove(tmp.Name()))
	}
	return SyncDir(filepath.Dir(path))
}

// Rename renames a file or directory, and syncs the directories of both names.
func Rename(from, to string) error {
	if err := os.Rename(from, to); err != nil {
		return err
	}
	return errors.Join(SyncDir(filepath.Dir(to)), SyncDir(filepath.Dir(from)))
}

// SyncDir syncs the names in a directory: of files that were made, renamed or removed.
func SyncDir(dir string) error {
	if runtime.GOOS == "windows" { // which writes names by itself, and has no call for it
		return nil
	}
	folder, err := os.Open(dir)
	if err != nil {
		return err
	}
	return errors.Join(folder.Sync(), folder.Close())
}

// IsDiskError reports whether an error is about a full or failing disk, which may be mended later. Some errors arrive as text only.
func IsDiskError(err error) bool {
	for _, e := range []error{syscall.ENOSPC, syscall.EIO, syscall.EROFS, syscall.EDQUOT, stall.ErrStalled} {
		if errors.Is(err, e) || strings.HasSuffix(err.Error(), ": "+e.Error()) {
			return true
		}
	}
	return false
}
