package restore

import (
	"context"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"runtime"

	"warren.io/warren/runtime/addons/backups/repository"
	"warren.io/warren/runtime/volumebackup"
)

// Extract writes what a volume has at a path into a new directory, which appears only when it is complete.
// Only root on Linux gets all metadata. For others it returns the entries that it had to leave out.
func (s *Source) Extract(ctx context.Context, b Backup, path, dir string) (skipped []string, err error) {
	dir = filepath.Clean(dir)
	if _, err := os.Lstat(dir); err == nil {
		return nil, fmt.Errorf("%s exists; name a new directory", dir)
	}
	unfinished, err := os.MkdirTemp(filepath.Dir(dir), "."+filepath.Base(dir)+".unfinished-")
	if err != nil {
		return nil, err
	}
	if runtime.GOOS == "linux" && os.Geteuid() == 0 {
		err = s.repo.Extract(ctx, b.stored, unfinished, repository.ExtractOptions{Path: path})
	} else {
		skipped, err = writePlain(unfinished, func(to volumebackup.Sink) error {
			return s.repo.Walk(ctx, b.stored, path, to)
		})
	}
	if err == nil {
		err = os.Rename(unfinished, dir)
	}
	if err != nil {
		return nil, errors.Join(err, os.RemoveAll(unfinished))
	}
	return skipped, nil
}

func writePlain(dir string, fill func(volumebackup.Sink) error) (skipped []string, err error) {
	root, err := os.OpenRoot(dir)
	if err != nil {
		return nil, err
	}
	files := &plainFiles{root: root}
	if err = fill(files); errors.Is(err, fs.ErrExist) {
		err = fmt.Errorf("%w; if names differ only in case, extract to a tar archive", err)
	}
	return files.skipped, errors.Join(err, files.closeFile(), root.Close())
}

// The types of files in the mode of an entry.
const (
	typeMask    = 0o170000
	typeDir     = 0o040000
	typeRegular = 0o100000
	typeSymlink = 0o120000
)

// plainFiles writes a tree with the means of any user on any system. It never leaves its directory, and replaces nothing.
type plainFiles struct {
	root    *os.Root
	file    *os.File // whose data is arriving
	skipped []string
}

func localName(path string) (string, error) {
	name := filepath.FromSlash(path)
	if !filepath.IsLocal(name) || filepath.ToSlash(name) != path {
		return "", fmt.Errorf("%q is no valid name on this system; extract to a tar archive", path)
	}
	return name, nil
}

// Dir implements volumebackup.Sink.
func (p *plainFiles) Dir(path string) error {
	if path == "" {
		return nil
	}
	name, err := localName(path)
	if err != nil {
		return err
	}
	return p.root.Mkdir(name, 0o700)
}

func (p *plainFiles) openFile(path string) error {
	if p.file != nil {
		return nil
	}
	name, err := localName(path)
	if err == nil {
		p.file, err = p.root.OpenFile(name, os.O_WRONLY|os.O_CREATE|os.O_EXCL, 0o600)
	}
	return err
}

func (p *plainFiles) closeFile() error {
	f := p.file
	if f == nil {
		return nil
	}
	p.file = nil
	return f.Close()
}

// Data implements volumebackup.Sink.
func (p *plainFiles) Data(path string, offset int64, data []byte) error {
	if err := p.openFile(path); err != nil {
		return err
	}
	_, err := p.file.WriteAt(data, offset)
	return err
}

// End implements volumebackup.Sink.
func (p *plainFiles) End(e volumebackup.Entry) error {
	if e.Path == "" {
		return nil // the top directory stays private, since the files have lost their owners
	}
	name, err := localName(e.Path)
	if err != nil {
		return err
	}
	mode := fs.FileMode(e.Mode).Perm() | 0o600
	switch kind := e.Mode & typeMask; kind {
	case typeDir:
		mode |= 0o700
	case typeRegular:
		if err := p.openFile(e.Path); err != nil {
			return err
		}
		if err := errors.Join(p.file.Truncate(e.Size), p.closeFile()); err != nil {
			return err
		}
	default:
		if kind != typeSymlink || p.root.Symlink(e.Target, name) != nil { // Windows wants a privilege for it
			p.skipped = append(p.skipped, e.Path)
		}
		return nil
	}
	_ = p.root.Chmod(name, mode) // FAT has no modes
	return p.root.Chtimes(name, e.ModTime, e.ModTime)
}

// Link implements volumebackup.Sink.
func (p *plainFiles) Link(path, target string) error {
	name, err := localName(path)
	if err == nil && p.root.Link(filepath.FromSlash(target), name) != nil {
		p.skipped = append(p.skipped, path)
	}
	return err
}
