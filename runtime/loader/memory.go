package loader

import (
	"cmp"
	"io/fs"
	"path"
	"testing/fstest"
)

// InMemory returns a file system with some files, whose names are relative and have slashes.
func InMemory(files []File) fs.FS {
	all := fstest.MapFS{}
	for _, f := range files {
		all[f.Name] = &fstest.MapFile{Data: f.Data, Mode: cmp.Or(f.Mode.Perm(), 0o644)}
		for dir := path.Dir(f.Name); dir != path.Dir(dir) && all[dir] == nil; dir = path.Dir(dir) {
			all[dir] = &fstest.MapFile{Mode: fs.ModeDir | 0o755}
		}
	}
	return memory{all}
}

// memory spares MapFS its search of all files for each name.
type memory struct{ fstest.MapFS }

// Stat implements fs.StatFS. There are no links.
func (m memory) Stat(name string) (fs.FileInfo, error) { return m.Lstat(name) }
