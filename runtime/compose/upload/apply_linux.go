package upload

import (
	"archive/tar"
	"cmp"
	"errors"
	"io"
	"io/fs"
	"maps"
	"os"
	"path"
	"slices"
	"strconv"
	"syscall"

	"golang.org/x/sys/unix"

	"warren.io/warren/runtime/internal/osfile"
)

// staging has the new files until all are on the disk. It is inside the directory, which may be a disk of its own.
const staging = ".warren-upload"

// applier carries out a plan. Each path has its old content or its new one at every moment, so it can be repeated.
type applier struct {
	*merge
	user   Owner             // of a top directory without an owner
	staged map[string]string // by the path for which they are meant
	access map[string]Access // that the paths get
}

func newApplier(m *merge, user Owner) *applier {
	return &applier{merge: m, user: user, staged: map[string]string{}, access: map[string]Access{}}
}

// stage writes the new files and links beside their places.
func (a *applier) stage(archive Archive, changes []string) error {
	for i, name := range changes {
		if kind := a.next[name].Content.Kind; kind == Regular || kind == Link {
			a.staged[name] = path.Join(staging, strconv.Itoa(i))
		}
	}
	if err := a.root.RemoveAll(staging); err != nil || len(a.staged) == 0 {
		return err
	}
	if err := a.root.Mkdir(staging, 0o700); err != nil {
		return err
	}
	err := archive.Each(func(name string, h *tar.Header, content io.Reader) error {
		switch to := a.staged[name]; {
		case to == "":
			return nil
		case h.Typeflag == tar.TypeSymlink:
			return cmp.Or(a.root.Symlink(h.Linkname, to), a.setAccess(to, Link, a.accessOf(name)))
		default:
			return a.writeFile(to, content, a.accessOf(name))
		}
	})
	if err != nil {
		return err
	}
	written := []string{staging}
	for name, to := range a.staged {
		if a.next[name].Content.Kind == Regular {
			written = append(written, to)
		}
	}
	return a.sync(written)
}

func (a *applier) writeFile(name string, content io.Reader, to Access) error {
	f, err := a.root.OpenFile(name, os.O_WRONLY|os.O_CREATE|os.O_EXCL, 0o600)
	if err != nil {
		return err
	}
	_, err = copyAll(f, content)
	return cmp.Or(err, f.Chown(to.Owner.UID, to.Owner.GID), f.Chmod(to.Mode), f.Close())
}

// accessOf returns the mode and owner that a path gets. Those that a task has set stay, as when a file is edited in place.
func (a *applier) accessOf(name string) Access {
	if known, ok := a.access[name]; ok {
		return known
	}
	was, want := a.base[name], a.next[name]
	now, _ := a.find(name) // the plan has failed on what cannot be read
	exists := now.Content.Kind == want.Content.Kind
	if exists && was.Content.Kind == want.Content.Kind {
		if now.Access.Mode != was.Access.Mode {
			want.Access.Mode = now.Access.Mode
		}
		if now.Access.Owner != was.Access.Owner {
			want.Access.Owner = now.Access.Owner
		}
	} else if exists && a.base != nil { // a task has made it first
		want.Access = now.Access
	}
	switch {
	case want.Access.Owner != noOwner:
	case name == ".":
		want.Access.Owner = a.user
	default:
		want.Access.Owner = a.accessOf(path.Dir(name)).Owner
	}
	a.access[name] = want.Access
	return want.Access
}

func (a *applier) setAccess(name string, kind Kind, to Access) error {
	if err := a.root.Lchown(name, to.Owner.UID, to.Owner.GID); err != nil || kind == Link {
		return err
	}
	return a.root.Chmod(name, to.Mode)
}

// commit puts the staged files in place.
func (a *applier) commit(p plan) error {
	for _, name := range slices.Backward(p.changes) {
		if err := a.clear(name); err != nil {
			return err
		}
	}
	ready := map[string]bool{".": true}
	for _, name := range p.changes {
		var err error
		if a.next[name].Content.Kind == Directory {
			err = a.makeDir(name, ready)
		} else if from := a.staged[name]; from != "" {
			err = cmp.Or(a.makeDir(path.Dir(name), ready), a.root.Rename(from, name))
		}
		if err != nil {
			return err
		}
	}
	for _, name := range p.touches {
		if err := a.touch(name); err != nil {
			return err
		}
	}
	for _, name := range p.changes { // also those that have only lost something
		if dir := path.Dir(name); !slices.Contains([]Kind{Regular, Link}, a.next[dir].Content.Kind) {
			ready[dir] = true
		}
	}
	return cmp.Or(a.root.RemoveAll(staging), a.sync(slices.Collect(maps.Keys(ready))))
}

// clear removes what is at a path, unless a rename replaces it. A directory stays for the sake of what tasks have in it.
func (a *applier) clear(name string) error {
	now, want := a.found[name].Content.Kind, a.next[name].Content.Kind
	switch {
	case now == Directory && want != Missing:
		return a.root.RemoveAll(name)
	case now != Missing && want == Missing:
		if err := a.root.Remove(name); !errors.Is(err, syscall.ENOTEMPTY) {
			return osfile.IgnoreMissing(err)
		}
	}
	return nil
}

// makeDir makes a directory and those above it, which a task may have removed. ready has those that are known to exist.
func (a *applier) makeDir(name string, ready map[string]bool) error {
	if ready[name] {
		return nil
	}
	if err := a.makeDir(path.Dir(name), ready); err != nil {
		return err
	}
	ready[name] = true
	now, err := lstat(a.root, name)
	if err != nil || now.Content.Kind == Directory {
		return err
	}
	if now.Content.Kind != Missing {
		if err := a.root.Remove(name); err != nil {
			return err
		}
	}
	// With its mode and owner at once, or a repetition would take those of a half-made one for the choice of a task.
	fresh := path.Join(staging, "directory")
	err = cmp.Or(a.root.MkdirAll(fresh, 0o700), a.setAccess(fresh, Directory, a.accessOf(name)))
	if err != nil {
		return err
	}
	return a.root.Rename(fresh, name)
}

func (a *applier) touch(name string) error {
	now, err := a.find(name)
	kind := now.Content.Kind
	if err != nil || kind == Missing || kind != a.next[name].Content.Kind || a.accessOf(name) == now.Access {
		return err
	}
	return osfile.IgnoreMissing(a.setAccess(name, kind, a.accessOf(name)))
}

// maxSyncs is how many files are synced one by one. Syncing the file system also waits for what all others have written.
const maxSyncs = 100

// sync syncs some files and directories, as far as they exist.
func (a *applier) sync(names []string) error {
	flush := (*os.File).Sync
	if len(names) > maxSyncs {
		names, flush = []string{"."}, func(f *os.File) error { return os.NewSyscallError("syncfs", unix.Syncfs(int(f.Fd()))) }
	}
	for _, name := range names {
		f, err := a.root.OpenFile(name, os.O_RDONLY|syscall.O_NONBLOCK, 0)
		if errors.Is(err, fs.ErrNotExist) || errors.Is(err, syscall.ENOTDIR) {
			continue
		} else if err != nil {
			return err
		}
		if err := cmp.Or(flush(f), f.Close()); err != nil {
			return err
		}
	}
	return nil
}

// Extract writes an archive into an empty directory, and syncs it. user gets the files that have no owner.
func Extract(archive Archive, dir string, user Owner) error {
	next, err := archive.Index()
	if err != nil {
		return err
	}
	root, err := os.OpenRoot(dir)
	if err != nil {
		return err
	}
	defer root.Close()
	a := newApplier(&merge{root: root, next: next}, user)
	p, err := a.plan()
	if err == nil {
		err = a.stage(archive, p.changes)
	}
	if err != nil {
		return err
	}
	return a.commit(p)
}
