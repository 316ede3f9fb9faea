package loader

import (
	"io/fs"
	"os"
	"path"
	"path/filepath"

	"warren.io/warren/runtime/internal/osfile"
)

// ReadLink implements compose.LinkTree. It only reads the link, so its target may be anywhere.
func (t *tree) ReadLink(name string) (string, error) {
	target, err := t.readLink(name)
	if err == nil {
		t.list(name, fs.ModeSymlink|fs.ModePerm, []byte(target))
	}
	return target, err
}

// NeedDir implements compose.LinkTree.
func (t *tree) NeedDir(name string, mode fs.FileMode) {
	t.list(name, osfile.ModeFromWindows(mode), nil)
}

// list adds a link or a directory to the files of the result, so that a bundle has it. Its key is not that of a file that is read.
func (t *tree) list(name string, mode fs.FileMode, data []byte) {
	abs := t.abs(name)
	t.files[abs+string(filepath.Separator)] = &content{File: File{Name: t.short(abs), Mode: mode, Data: data, Needed: true}, listed: true}
}

func (t *tree) readLink(name string) (string, error) {
	if t.fsys == nil {
		return os.Readlink(name)
	}
	dir, err := t.real(filepath.Dir(name))
	if err != nil {
		return "", err
	}
	at := path.Join(dir, filepath.Base(name))
	t.visited[at] = true
	return fs.ReadLink(t.fsys, at)
}
