package volumes

import (
	"errors"
	"io/fs"
	"os"
	"path/filepath"
	"slices"
	"strings"

	"golang.org/x/sys/unix"

	"warren.io/warren/runtime/internal/osfile"
	"warren.io/warren/runtime/store/durable"
)

// folders are the places of a node's volumes: the plain folder, and the automatic pool below it. Both have the same
// layout, and each entry is in only one of them. A rename leaves an entry where it is, so that it stays atomic.
type folders struct {
	dir string // the plain folder
}

func foldersOf(dataDir string) folders { return folders{filepath.Join(dataDir, Folder)} }

// roots returns the folders that can be listed.
func (f folders) roots() []string {
	if info, err := os.Stat(f.pool().Content()); err == nil && info.IsDir() {
		return []string{f.dir, f.pool().Content()}
	}
	return []string{f.dir}
}

// find returns the path of an entry. One that is nowhere has a plain path, unless the pool cannot be read: it then has
// a path that fails.
func (f folders) find(entry ...string) string {
	name := filepath.Join(entry...)
	plain, pooled := filepath.Join(f.dir, name), filepath.Join(f.pool().Content(), name)
	if !mayExist(plain) && mayExist(pooled) {
		return pooled
	}
	return plain
}

// each returns the paths that an entry has in all roots.
func (f folders) each(entry ...string) (paths []string) {
	for _, root := range f.roots() {
		paths = append(paths, filepath.Join(root, filepath.Join(entry...)))
	}
	return paths
}

func (f folders) inPool(path string) bool {
	return strings.HasPrefix(path+"/", f.pool().Content()+"/")
}

// beside returns the path of an entry in the root that has another path.
func (f folders) beside(other string, entry ...string) string {
	root := f.dir
	if f.inPool(other) {
		root = f.pool().Content()
	}
	return filepath.Join(root, filepath.Join(entry...))
}

// rename durably gives a directory the name of an entry that neither root has.
func (f folders) rename(from string, entry ...string) error {
	if taken := f.find(entry...); osfile.Exists(taken) {
		return &os.LinkError{Op: "rename", Old: from, New: taken, Err: unix.EEXIST}
	}
	to := f.beside(from, entry...)
	if err := makeParents(to); err != nil {
		return err
	}
	return durable.Rename(from, to)
}

// makeParents durably creates the missing directories above a path.
func makeParents(path string) error {
	dir := filepath.Dir(path)
	if mayExist(dir) {
		return nil
	}
	return errors.Join(makeParents(dir), makeDir(dir))
}

// ids returns the volumes in a subfolder of all roots, or with "" in the roots.
func (f folders) ids(subfolder string) (all []string) {
	for _, dir := range f.each(subfolder) {
		all = append(all, idsIn(dir)...)
	}
	slices.Sort(all)
	return slices.Compact(all)
}

// idsNamed returns those of the ids with a name. Only one volume at a time has a name, so all other data with it is
// unused: a recovered cluster may only have the manifest from which the volume was created again.
func (f folders) idsNamed(subfolder, name string) []string {
	return slices.DeleteFunc(f.ids(subfolder), func(id string) bool { return nameOf(id) != name })
}

// prefixed returns what follows a prefix in the names of the entries that have it.
func (f folders) prefixed(prefix string) (names []string) {
	for _, root := range f.roots() {
		entries, _ := os.ReadDir(root)
		for _, e := range entries {
			if name, ok := strings.CutPrefix(e.Name(), prefix); ok {
				names = append(names, name)
			}
		}
	}
	return names
}

// removeAll removes an entry from all roots.
func (f folders) removeAll(entry ...string) (err error) {
	for _, path := range f.each(entry...) {
		err = errors.Join(err, RemoveAll(path))
	}
	return err
}

// Roots returns the folders with volumes on the node with this data directory.
func Roots(dataDir string) []string { return foldersOf(dataDir).roots() }

// DataPath returns the directory that tasks mount for the data with an ID.
func DataPath(dataDir, id string) string {
	return filepath.Join(foldersOf(dataDir).find(id), contentDir)
}

// StagingPath returns the path of a directory with a name, in which data for a volume arrives. It is on the file system
// that has the volume.
func StagingPath(dataDir, name, volume string) string {
	f := foldersOf(dataDir)
	if begun := f.find(name); osfile.Exists(begun) {
		return begun
	}
	return filepath.Join(f.stagingRoot(volume), name)
}

// stagingRoot prefers the pool also for a volume that has only left a trace there, since its space is there, too.
func (f folders) stagingRoot(volume string) string {
	if ids := f.idsNamed("", volume); len(ids) > 0 {
		return f.beside(f.find(ids[len(ids)-1]))
	}
	isTrace := func(id string) bool { return nameOf(id) == volume }
	if slices.ContainsFunc(idsIn(filepath.Join(f.pool().Content(), snapshotsDir)), isTrace) {
		return f.pool().Content()
	}
	return f.dir
}

// makeDir creates a directory that survives a power cut.
func makeDir(dir string) error {
	if err := os.MkdirAll(dir, 0o700); err != nil {
		return err
	}
	return durable.SyncDir(filepath.Dir(dir))
}

// mayExist reports whether there is something at a path, or that cannot be told.
func mayExist(path string) bool {
	_, err := os.Lstat(path)
	return !errors.Is(err, fs.ErrNotExist)
}
