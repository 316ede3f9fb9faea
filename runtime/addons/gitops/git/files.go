package git

import (
	"bytes"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"path"
	"slices"
	"strings"
	"sync"
	"syscall"
	"time"

	"github.com/go-git/go-git/v5/plumbing"
	"github.com/go-git/go-git/v5/plumbing/filemode"
	"github.com/go-git/go-git/v5/plumbing/object"

	"warren.io/warren/apis/meta"
)

// Errors of a Tree that are about the content of the commit. Use errors.Is.
var (
	// ErrSubmodule is returned for whatever is in a submodule. The submodule itself looks like a directory.
	ErrSubmodule = errors.New("is a submodule, which is not fetched; put its files there, or leave it out")
	// ErrOutside is returned when a link is followed that is absolute, or leads above the top directory.
	ErrOutside = errors.New("is a link that points outside the repository")
	// ErrTooLarge is returned when a large file is opened.
	ErrTooLarge = fmt.Errorf("is larger than %d MiB", maxFile>>20)
)

// maxLinks is how many links a path may lead through, as in Linux.
const maxLinks = 40

// objectSource has the objects of a commit.
type objectSource interface {
	// object returns an object that matches its hash. It has no content if it is larger than maxFile. along is nil unless it is a blob,
	// and returns those to fetch with it.
	object(h plumbing.Hash, along func() []plumbing.Hash) (plumbing.EncodedObject, error)
	close()
}

// Tree is the whole repository at a commit. It follows links as os.DirFS does, but not out of the repository.
//
// Listing directories, and Stat and Lstat, need no server. The content of a file may be fetched when it is first opened or asked for its
// Size, together with the files of the same extension in its directory. Only what the commit does not have is fs.ErrNotExist.
type Tree struct {
	objects objectSource
	root    plumbing.Hash

	mu   sync.Mutex
	dirs map[plumbing.Hash][]object.TreeEntry // sorted by name
	err  error
}

var _ interface {
	fs.ReadDirFS
	fs.StatFS
	fs.ReadLinkFS
} = (*Tree)(nil)

// Err returns the first failure to fetch or read an object. It says nothing about the commit: whatever was made of the files, a result
// or an error, must be neither used nor remembered.
func (t *Tree) Err() error {
	t.mu.Lock()
	defer t.mu.Unlock()
	return t.err
}

// Close ends the connection to the server.
func (t *Tree) Close() {
	t.mu.Lock()
	defer t.mu.Unlock()
	t.objects.close()
}

// fail notes a failure. It drops the chain of the error, which may contain fs.ErrNotExist or io.EOF. The caller holds the lock.
func (t *Tree) fail(err error) error {
	if t.err == nil {
		t.err = err
	}
	return errors.New(t.err.Error())
}

// list returns the entries of a directory.
func (t *Tree) list(dir entry) ([]object.TreeEntry, error) {
	switch {
	case dir.mode == filemode.Submodule:
		return nil, ErrSubmodule
	case dir.mode != filemode.Dir:
		return nil, syscall.ENOTDIR
	}
	t.mu.Lock()
	defer t.mu.Unlock()
	if all, ok := t.dirs[dir.hash]; ok {
		return all, nil
	}
	var tree object.Tree
	o, err := t.objects.object(dir.hash, nil)
	if err == nil {
		err = tree.Decode(o)
	}
	if err != nil {
		return nil, t.fail(err)
	}
	slices.SortFunc(tree.Entries, func(a, b object.TreeEntry) int { return strings.Compare(a.Name, b.Name) })
	for i, e := range tree.Entries {
		if e.Name == "" || e.Name == "." || e.Name == ".." || strings.Contains(e.Name, "/") || i > 0 && e.Name == tree.Entries[i-1].Name {
			return nil, fmt.Errorf("has an entry %q, which git does not allow", e.Name)
		}
	}
	meta.SetEntry(&t.dirs, dir.hash, tree.Entries)
	return tree.Entries, nil
}

// blob returns the object of a file or a link.
func (t *Tree) blob(e entry) (plumbing.EncodedObject, error) {
	t.mu.Lock()
	defer t.mu.Unlock()
	if t.err != nil { // or a dead server would be asked for each file
		return nil, t.fail(t.err)
	}
	o, err := t.objects.object(e.hash, e.similar)
	if err != nil {
		return nil, t.fail(err)
	}
	return o, nil
}

// content returns the content of a file, or the target of a link.
func (t *Tree) content(e entry) ([]byte, error) {
	o, err := t.blob(e)
	if err != nil {
		return nil, err
	}
	if o.Size() > maxFile {
		return nil, ErrTooLarge
	}
	var data []byte
	r, err := o.Reader()
	if err == nil {
		defer r.Close()
		data, err = io.ReadAll(r)
	}
	if err != nil {
		t.mu.Lock()
		defer t.mu.Unlock()
		return nil, t.fail(err)
	}
	return data, nil
}

// find returns the entry at a path. It follows links on the way, and at the end if follow is set.
func (t *Tree) find(name string, follow bool) (entry, error) {
	if !fs.ValidPath(name) {
		return entry{}, fs.ErrInvalid
	}
	way := []entry{{tree: t, mode: filemode.Dir, hash: t.root}}
	for rest, links := strings.Split(name, "/"), 0; len(rest) > 0; {
		part := rest[0]
		rest = rest[1:]
		all, err := t.list(way[len(way)-1])
		switch {
		case err != nil:
			return entry{}, err
		case part == "" || part == ".":
			continue
		case part == ".." && len(way) == 1:
			return entry{}, ErrOutside
		case part == "..":
			way = way[:len(way)-1]
			continue
		}
		i, ok := slices.BinarySearchFunc(all, part, func(e object.TreeEntry, name string) int { return strings.Compare(e.Name, name) })
		if !ok {
			return entry{}, fs.ErrNotExist
		}
		e := t.entry(all, i)
		if e.mode != filemode.Symlink || len(rest) == 0 && !follow {
			way = append(way, e)
			continue
		}
		target, err := t.content(e)
		switch links++; {
		case err != nil:
			return entry{}, err
		case links > maxLinks:
			return entry{}, syscall.ELOOP
		case bytes.HasPrefix(target, []byte("/")):
			return entry{}, ErrOutside
		}
		rest = append(strings.Split(string(target), "/"), rest...)
	}
	e := way[len(way)-1]
	e.name = path.Base(name)
	return e, nil
}

func (t *Tree) entry(all []object.TreeEntry, i int) entry {
	return entry{tree: t, name: all[i].Name, ext: path.Ext(all[i].Name), mode: all[i].Mode, hash: all[i].Hash, siblings: all}
}

// Open implements fs.FS.
func (t *Tree) Open(name string) (fs.File, error) {
	var f file
	var data []byte
	e, err := t.find(name, true)
	if err == nil && e.IsDir() {
		f.entries, err = t.entries(e)
	} else if err == nil {
		data, err = t.content(e)
	}
	if err != nil {
		return nil, &fs.PathError{Op: "open", Path: name, Err: err}
	}
	f.entry, f.data = e, bytes.NewReader(data)
	return &f, nil
}

// ReadDir implements fs.ReadDirFS.
func (t *Tree) ReadDir(name string) (all []fs.DirEntry, err error) {
	e, err := t.find(name, true)
	if err == nil {
		all, err = t.entries(e)
	}
	if err != nil {
		return nil, &fs.PathError{Op: "readdir", Path: name, Err: err}
	}
	return all, nil
}

func (t *Tree) entries(dir entry) ([]fs.DirEntry, error) {
	all, err := t.list(dir)
	out := make([]fs.DirEntry, len(all))
	for i := range all {
		out[i] = fs.FileInfoToDirEntry(t.entry(all, i))
	}
	return out, err
}

// Stat implements fs.StatFS.
func (t *Tree) Stat(name string) (fs.FileInfo, error) { return t.stat("stat", name, true) }

// Lstat implements fs.ReadLinkFS.
func (t *Tree) Lstat(name string) (fs.FileInfo, error) { return t.stat("lstat", name, false) }

func (t *Tree) stat(op, name string, follow bool) (fs.FileInfo, error) {
	e, err := t.find(name, follow)
	if err != nil {
		return nil, &fs.PathError{Op: op, Path: name, Err: err}
	}
	return e, nil
}

// ReadLink implements fs.ReadLinkFS.
func (t *Tree) ReadLink(name string) (string, error) {
	var target []byte
	e, err := t.find(name, false)
	if err == nil && e.mode != filemode.Symlink {
		err = fs.ErrInvalid
	} else if err == nil {
		target, err = t.content(e)
	}
	if err != nil {
		return "", &fs.PathError{Op: "readlink", Path: name, Err: err}
	}
	return string(target), nil
}

// entry is a file, a link or a directory. It implements fs.FileInfo.
type entry struct {
	tree     *Tree
	name     string
	ext      string // of its own name, which differs if it was reached through a link
	mode     filemode.FileMode
	hash     plumbing.Hash
	siblings []object.TreeEntry // with itself
}

// similar returns the files that are likely to be read next. Sizes are unknown before a fetch, and a video may lie beside the manifests.
func (e entry) similar() (all []plumbing.Hash) {
	for _, s := range e.siblings {
		if s.Mode == e.mode && (s.Mode == filemode.Symlink || e.ext != "" && path.Ext(s.Name) == e.ext) {
			all = append(all, s.Hash)
		}
	}
	return all
}

func (e entry) Name() string       { return e.name }
func (e entry) IsDir() bool        { return e.Mode().IsDir() }
func (e entry) ModTime() time.Time { return time.Time{} }
func (e entry) Sys() any           { return nil }

func (e entry) Mode() fs.FileMode {
	switch e.mode {
	case filemode.Dir, filemode.Submodule:
		return fs.ModeDir | 0o755
	case filemode.Symlink:
		return fs.ModeSymlink | 0o777
	case filemode.Executable:
		return 0o755
	default:
		return 0o644
	}
}

// Size leaves a failure to Tree.Err.
func (e entry) Size() int64 {
	if e.IsDir() {
		return 0
	}
	o, err := e.tree.blob(e)
	if err != nil {
		return 0
	}
	return o.Size()
}

// file is an open file or directory.
type file struct {
	entry   entry
	data    *bytes.Reader
	entries []fs.DirEntry // that ReadDir has not returned yet
}

func (f *file) Stat() (fs.FileInfo, error) { return f.entry, nil }
func (f *file) Close() error               { return nil }

func (f *file) Read(b []byte) (int, error) {
	if f.entry.IsDir() {
		return 0, &fs.PathError{Op: "read", Path: f.entry.name, Err: syscall.EISDIR}
	}
	return f.data.Read(b)
}

func (f *file) ReadDir(n int) ([]fs.DirEntry, error) {
	switch {
	case !f.entry.IsDir():
		return nil, &fs.PathError{Op: "readdir", Path: f.entry.name, Err: syscall.ENOTDIR}
	case n > 0 && len(f.entries) == 0:
		return nil, io.EOF
	case n <= 0 || n > len(f.entries):
		n = len(f.entries)
	}
	out := f.entries[:n:n]
	f.entries = f.entries[n:]
	return out, nil
}
