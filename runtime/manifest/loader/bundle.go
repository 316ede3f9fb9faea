package loader

import (
	"cmp"
	"fmt"
	"io"
	"io/fs"
	"path"
	"strings"
	"testing/fstest"

	"warren.io/warren/apis/meta"
	v1 "warren.io/warren/apis/v1"
	"warren.io/warren/runtime/bundle"
)

// ReadBundle reads the files at the beginning of a bundle into memory, and returns the arguments for Load. There are no paths if the bundle
// has only images.
func ReadBundle(b *bundle.Reader) (o Options, paths []string, err error) {
	var files []File
	total, plain := int64(0), &bundle.Tree{}
	for _, f := range b.Files {
		if !f.IsManifest() {
			break
		}
		if total += f.Size; f.Size > maxFile || total > maxTotal {
			return o, nil, fmt.Errorf("%s is too large: a file may have %s, and all of them %s", f.Name, meta.Bytes(maxFile), meta.Bytes(maxTotal))
		}
		_, r, err := b.Next()
		if err != nil {
			return o, nil, err
		}
		data, err := io.ReadAll(r)
		if err != nil {
			return o, nil, err
		}
		name := strings.TrimPrefix(f.Name, bundle.Manifests)
		files, plain.Paths = append(files, File{Name: name, Mode: f.Mode, Data: data}), append(plain.Paths, name)
	}
	t := cmp.Or(b.Tree, plain)
	return BundleOptions(t, files), t.Paths, nil
}

// BundleOptions returns the options with which a site loads the files of a bundle. Their names are relative, and have slashes.
func BundleOptions(t *bundle.Tree, files []File) Options {
	all := directories{".": {}}
	for _, f := range files {
		mode := f.Mode & (fs.ModePerm | fs.ModeDir | fs.ModeSymlink | fs.ModeSticky | fs.ModeSetgid)
		all.add(f.Name, &fstest.MapFile{Data: f.Data, Mode: cmp.Or(mode, 0o644)})
	}
	return Options{FS: all, Name: t.Name, Recursive: t.Recursive, Project: t.Project, Profiles: t.Profiles, EnvFiles: t.EnvFiles,
		Most: v1.MaxSetObjects}
}

// directories are files in memory, by directory: one MapFS would search all files to list a directory, or to find that one is missing.
// It follows no links, since the tree does that.
type directories map[string]fstest.MapFS

func (all directories) add(name string, f *fstest.MapFile) {
	dir := path.Dir(name)
	if dir == name { // the top
		return
	}
	if all[dir] == nil {
		all[dir] = fstest.MapFS{}
		all.add(dir, &fstest.MapFile{Mode: fs.ModeDir | 0o755})
	}
	if all[dir][path.Base(name)] = f; f.Mode.IsDir() && all[name] == nil {
		all[name] = fstest.MapFS{}
	}
}

// Open implements fs.FS, for regular files.
func (all directories) Open(name string) (fs.File, error) {
	return all[path.Dir(name)].Open(path.Base(name))
}

// Stat implements fs.StatFS.
func (all directories) Stat(name string) (fs.FileInfo, error) { return all.Lstat(name) }

// Lstat implements fs.ReadLinkFS.
func (all directories) Lstat(name string) (fs.FileInfo, error) {
	return all[path.Dir(name)].Lstat(path.Base(name))
}

// ReadLink implements fs.ReadLinkFS.
func (all directories) ReadLink(name string) (string, error) {
	return all[path.Dir(name)].ReadLink(path.Base(name))
}

// ReadDir implements fs.ReadDirFS.
func (all directories) ReadDir(name string) ([]fs.DirEntry, error) {
	if all[name] == nil {
		return nil, &fs.PathError{Op: "readdir", Path: name, Err: fs.ErrNotExist}
	}
	return all[name].ReadDir(".")
}
