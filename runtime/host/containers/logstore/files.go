package logstore

import (
	"errors"
	"io/fs"
	"os"
	"path/filepath"

	"warren.io/warren/runtime/host/containers/tasklog"
	"warren.io/warren/runtime/store/durable"
)

// Dirs returns the directory of the current logs, and that of the kept ones.
func (s *Store) Dirs() (current, kept string) { return s.dir, filepath.Join(s.dir, keptDir) }

// BeforePrune sets a function that gets a last look at the kept logs before any is shortened or deleted.
func (s *Store) BeforePrune(look func()) { s.beforePrune.Store(&look) }

// WithFiles calls use with the open files of a log, the oldest first.
func (s *Store) WithFiles(id string, use func([]*os.File) error) error {
	dir, _, err := s.Locate(id)
	if err != nil {
		return err
	}
	files, err := tasklog.Open(dir)
	defer func() {
		for _, f := range files {
			_ = f.Close()
		}
	}()
	if now, _, _ := s.Locate(id); now != dir { // it was kept meanwhile, so files may be missing or another task's
		return s.WithFiles(id, use)
	}
	if err != nil {
		return err
	}
	return use(files)
}

// Sync makes the present lines of a log, and its ID, survive a power cut.
func (s *Store) Sync(id string) error {
	return s.WithFiles(id, func(files []*os.File) error {
		if len(files) == 0 {
			return nil
		}
		dir := filepath.Dir(files[0].Name())
		errs := []error{durable.SyncDir(dir)}
		for _, f := range files {
			errs = append(errs, f.Sync())
		}
		if f, err := os.Open(filepath.Join(dir, originFile)); err == nil {
			errs = append(errs, f.Sync(), f.Close())
		} else if !errors.Is(err, fs.ErrNotExist) {
			errs = append(errs, err)
		}
		return errors.Join(errs...)
	})
}
