package volumes

import (
	"context"
	"io/fs"
	"os"
	"path/filepath"

	"warren.io/warren/runtime/mirror"
)

// CopyAll copies the folder with all volumes to another file system, and syncs the copy. Nothing may use either.
func CopyAll(ctx context.Context, from, to string) error {
	// An interrupted restore is judged by an inode number, which means nothing in the copy.
	snapshots := &Snapshots{store: &Store{dir: from}}
	for _, id := range idsIn(filepath.Join(from, snapshotsDir)) {
		if err := snapshots.recoverInterrupted(id); err != nil {
			return err
		}
	}
	if err := makeDataDirs(from, to); err != nil {
		return err
	}
	if _, err := mirror.Pass(ctx, from, to, mirror.Options{Last: true}); err != nil {
		return err
	}
	return mirror.Sync(to)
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
