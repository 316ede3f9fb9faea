// Package durable writes small files so that a power cut leaves the old or the new state, and nothing in between.
package durable

import (
	"bytes"
	"errors"
	"os"
	"path/filepath"
	"runtime"
	"strings"
	"syscall"

	"warren.io/warren/runtime/internal/stall"
)

// writing separates writers of the same file, who would share the temporary one.
var writing stall.Guard

// Write replaces a file. Only its owner can read it, and it is on disk when Write returns.
//
// Callers hold locks that heartbeats and the mesh need, so it fails when the node finds its disk stalled. As after
// other errors, the file may then have the old or the new content.
func Write(path string, data []byte) error {
	data = bytes.Clone(data)
	return writing.Do(func() error { return replace(path, data) })
}

// WriteBlocking is like Write, but waits for a stalled disk. It is for background work whose failure would be final.
func WriteBlocking(path string, data []byte) error {
	return writing.Wait(func() error { return replace(path, data) })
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
