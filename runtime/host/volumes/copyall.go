package volumes

import (
	"context"
	"errors"
	"io/fs"
	"os"
	"path/filepath"

	"warren.io/warren/apis/meta"
	"warren.io/warren/runtime/host/volumes/mirror"
)

// CopyAll copies the folder with all volumes to another file system, and syncs the copy. Nothing may use either.
func CopyAll(ctx context.Context, from, to string) error {
	if err := (&env{folders: folders{from}}).finishInterrupted(ctx); err != nil {
		return err
	}
	return copyTree(ctx, from, to)
}

func copyTree(ctx context.Context, from, to string) error {
	if err := makeDataDirs(from, to); err != nil {
		return err
	}
	if _, err := mirror.Pass(ctx, from, to, mirror.Options{Last: true}); err != nil {
		return err
	}
	return mirror.Sync(to)
}

// finishInterrupted completes the work that could not continue on another file system. A restore is judged by an inode
// number, and a replica has hard links that would cross quota projects.
func (k *env) finishInterrupted(ctx context.Context) error {
	err := k.removeAll(baselinesDir) // their copies would share nothing
	for _, id := range k.prefixed(incomingPrefix) {
		_, failed := k.replica(id).Recover(ctx)
		err = errors.Join(err, failed)
	}
	snapshots := &Snapshots{env: k}
	for _, id := range k.ids(snapshotsDir) {
		err = errors.Join(err, snapshots.recoverInterrupted(id))
	}
	return err
}

// makeDataDirs gives each volume its quota project before the files arrive: links and pipes cannot get one later.
func makeDataDirs(from, to string) error {
	return fs.WalkDir(os.DirFS(from), ".", func(path string, e fs.DirEntry, err error) error {
		switch {
		case err != nil || !e.IsDir():
			return err
		case path == snapshotsDir:
			return fs.SkipDir
		case e.Name() != contentDir:
			return os.MkdirAll(filepath.Join(to, path), 0o700)
		}
		if err := MakeDataDir(filepath.Join(to, path)); err != nil {
			return err
		}
		return fs.SkipDir
	})
}

// CopySize returns the space that the copy of a folder with volumes takes.
func CopySize(dir string) meta.Bytes {
	return meta.Bytes(DiskUsage(dir) - DiskUsage(filepath.Join(dir, baselinesDir)))
}
