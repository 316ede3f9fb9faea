package blocks

import (
	"context"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"

	"golang.org/x/sys/unix"

	"warren.io/warren/runtime/host/volumes/reflink"
)

// stage is the directory in which a round waits for its commit:
//
//	new/ID-INODE   a file that the tree does not have yet; it outlasts an interruption
//	journal        blocks for the files that the tree has
//	moved/ID       a further name of a file that the round renames
//	probe          see rehearse
type stage string

func (s stage) path(names ...string) string { return filepath.Join(string(s), filepath.Join(names...)) }
func (s stage) journal() string             { return s.path("journal") }
func (s stage) moved(id uint64) string      { return s.path("moved", fmt.Sprint(id)) }

func (s stage) newFile(id, inode uint64) string {
	return s.path("new", fmt.Sprintf("%d-%d", id, inode))
}

func parseNewFile(name string) (id, inode uint64) {
	_, _ = fmt.Sscanf(name, "%d-%d", &id, &inode) // no file has the id 0
	return id, inode
}

// create makes the directories, such that their files can be linked into a tree.
func (s stage) create(tree string) error {
	if err := os.MkdirAll(string(s), 0o700); err != nil {
		return err
	}
	var a, b unix.Stat_t
	if err := errors.Join(unix.Stat(tree, &a), unix.Stat(string(s), &b)); err != nil {
		return err
	}
	if a.Dev != b.Dev {
		return fmt.Errorf("%s is a separate file system, so it cannot take a copy; unmount it", tree)
	}
	if want := projectOf(tree); want != projectOf(string(s)) {
		if err := setProject(string(s), want); err != nil {
			return fmt.Errorf("set the quota project of %s: %w", s, err)
		}
	}
	return errors.Join(os.MkdirAll(s.path("new"), 0o700), os.MkdirAll(s.path("moved"), 0o700))
}

// reset removes what the next attempt at a round cannot use.
func (s stage) reset() error {
	return errors.Join(os.RemoveAll(s.journal()), os.RemoveAll(s.path("moved")), os.RemoveAll(s.path("probe")))
}

// newFiles returns the inodes in the names of the new files, by their ids.
func (s stage) newFiles() (map[uint64]uint64, error) {
	entries, err := os.ReadDir(s.path("new"))
	files := map[uint64]uint64{}
	for _, e := range entries {
		id, inode := parseNewFile(e.Name())
		files[id] = inode
	}
	return files, err
}

// partial reads the new files of an interrupted round. A power cut may have left anything in them.
func (s stage) partial(ctx context.Context, tree string, key Key, urgent bool) (*Index, error) {
	if _, err := os.Stat(s.path("new")); errors.Is(err, fs.ErrNotExist) {
		return &Index{}, nil
	}
	if projectOf(tree) != projectOf(s.path("new")) {
		return &Index{}, os.RemoveAll(string(s))
	}
	found, err := scan(ctx, s.path("new"), key, urgent)
	if err != nil {
		return nil, err
	}
	files := found.Entries[1:]
	for _, e := range files {
		e.id, e.Stamp.Inode = parseNewFile(e.Path)
	}
	return &Index{files}, nil
}

// projectOf returns the quota project of a directory. A file cannot be linked into a directory of another one.
func projectOf(dir string) uint32 {
	f, err := os.Open(dir)
	if err != nil {
		return 0
	}
	defer f.Close()
	a, _ := reflink.GetAttributes(f) // the file system may have no projects
	return a.Project
}

func setProject(dir string, project uint32) error {
	f, err := os.Open(dir)
	if err != nil {
		return err
	}
	defer f.Close()
	a, err := reflink.GetAttributes(f)
	if err != nil {
		return err
	}
	a.Flags, a.Project = a.Flags|reflink.ProjectInherit, project
	return reflink.SetAttributes(f, a)
}

// blockWriter writes blocks to files, of which it keeps the last one open. It joins adjacent blocks.
type blockWriter struct {
	open    func(Block) (*os.File, error)
	id      uint64
	file    *os.File
	at      int64
	pending []byte
	behind  writeBehind
	pacer   *pacer
}

func (w *blockWriter) write(b Block) (err error) {
	if w.file == nil || w.id != b.file {
		if err := w.close(); err != nil {
			return err
		}
		if w.file, err = w.open(b); err != nil {
			return err
		}
		w.id = b.file
	}
	if at := b.Number * Size; at != w.at+int64(len(w.pending)) || len(w.pending) >= groupSize {
		err = w.flush()
		w.at = at
	}
	w.pending = append(w.pending, b.Data...)
	return err
}

// minPacedWrite is the size below which writes are left to a sync, which joins those of many files.
const minPacedWrite = 64 << 10

func (w *blockWriter) flush() error {
	n, err := w.file.WriteAt(w.pending, w.at)
	w.pending = w.pending[:0]
	if err == nil && w.pacer != nil && n >= minPacedWrite {
		return w.pacer.do(func() error { return writeOut(w.file, w.at, int64(n)) })
	}
	return errors.Join(err, w.behind.wrote(w.file, n))
}

func (w *blockWriter) close() error {
	if w.file == nil {
		return nil
	}
	err := errors.Join(w.flush(), w.file.Close())
	w.file = nil
	return err
}
