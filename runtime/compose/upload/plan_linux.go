package upload

import (
	"errors"
	"io/fs"
	"maps"
	"os"
	"path"
	"slices"
	"strings"
	"syscall"
)

// merge brings a directory from one version of an upload to the next, and leaves alone what tasks have changed.
type merge struct {
	root       *os.Root
	base, next Index
	// unfinished has what interrupted merges may have put there. It counts as untouched, like the base.
	unfinished map[string][]Content
	// hasNoBase makes a conflict of each file that is not the same already.
	hasNoBase bool

	found map[string]File // what the directory has, without sums
}

// plan lists paths. Parents come before their children.
type plan struct {
	changes   []string // get the next content, or are removed
	touches   []string // keep their content, and may get another mode or owner
	conflicts []string
	// doubts would be removed, but the upload has shrunk so much that it may be of a checkout without its data.
	doubts []string
}

// minDoubts is the number of files by which an upload can always shrink, unless none is left.
const minDoubts = 10

func (m *merge) hasShrunk() bool {
	return m.next.IsEmpty() || len(m.next) < len(m.base)/2 && len(m.base)-len(m.next) >= minDoubts
}

func (m *merge) plan() (p plan, _ error) {
	m.found = map[string]File{}
	changed := map[string]bool{}
	for _, name := range m.differences() {
		was, want := m.base[name].Content, m.next[name].Content
		if was == want && m.unfinished[name] == nil {
			p.touches = append(p.touches, name)
			continue
		}
		ours := append([]Content{was}, m.unfinished[name]...)
		now, err := m.read(name, append(ours, want))
		if err != nil {
			return p, err
		}
		isUntouched := slices.Contains(ours, now) && !m.hasNoBase
		switch {
		case now == want:
			p.touches = append(p.touches, name)
		case isUntouched && want.Kind == Missing && m.hasShrunk():
			p.doubts = append(p.doubts, name)
		case isUntouched && !m.isInTheWay(name, changed):
			p.changes, changed[name] = append(p.changes, name), true
		case was != want:
			p.conflicts = append(p.conflicts, name)
		}
	}
	return p, nil
}

// differences returns the paths that may need work.
func (m *merge) differences() []string {
	names := slices.Collect(maps.Keys(m.unfinished))
	for name, f := range m.base {
		if m.next[name] != f {
			names = append(names, name)
		}
	}
	for name := range m.next {
		if _, isOld := m.base[name]; !isOld {
			names = append(names, name)
		}
	}
	slices.Sort(names)
	return slices.Compact(names)
}

// isInTheWay reports whether a task has put something where a path needs a directory, or into a directory that gives way
// to a file.
func (m *merge) isInTheWay(name string, changed map[string]bool) bool {
	want := m.next[name].Content.Kind
	if want == Missing {
		return false
	}
	for dir := path.Dir(name); dir != "."; dir = path.Dir(dir) {
		if kind := m.found[dir].Content.Kind; kind != Missing && kind != Directory && !changed[dir] {
			return true
		}
	}
	return m.found[name].Content.Kind == Directory && m.hasOwnFiles(name)
}

// hasOwnFiles reports whether there is anything below a directory that was not uploaded so. One that cannot be read may have.
func (m *merge) hasOwnFiles(dir string) bool {
	f, err := m.root.OpenFile(dir, os.O_RDONLY|syscall.O_DIRECTORY, 0)
	if err != nil {
		return true
	}
	children, err := f.Readdirnames(0)
	_ = f.Close()
	return err != nil || slices.ContainsFunc(children, func(child string) bool {
		name := path.Join(dir, child)
		ours := append([]Content{m.base[name].Content}, m.unfinished[name]...)
		now, err := m.read(name, ours)
		return err != nil || !slices.Contains(ours, now) || now.Kind == Directory && m.hasOwnFiles(name)
	})
}

// read returns the content at a path. It computes the sum only if that may be one of some.
func (m *merge) read(name string, candidates []Content) (Content, error) {
	f, err := m.find(name)
	mayBe := func(c Content) bool { return c.Kind == f.Content.Kind && c.Size == f.Content.Size }
	switch {
	case err != nil || !slices.ContainsFunc(candidates, mayBe):
	case f.Content.Kind == Link:
		target, err := m.root.Readlink(name)
		if err != nil {
			return Content{}, err
		}
		return contentOf(Link, strings.NewReader(target))
	case f.Content.Kind == Regular:
		file, err := m.root.OpenFile(name, os.O_RDONLY|syscall.O_NONBLOCK, 0) // a task may have put a pipe there meanwhile
		if err != nil {
			return Content{}, err
		}
		defer file.Close()
		if info, err := file.Stat(); err != nil || !info.Mode().IsRegular() {
			return Content{Kind: Special}, err
		}
		return contentOf(Regular, file)
	}
	return f.Content, err
}

// find describes a path without following a link, not even on the way.
func (m *merge) find(name string) (File, error) {
	if f, ok := m.found[name]; ok {
		return f, nil
	}
	if name != "." {
		if dir, err := m.find(path.Dir(name)); err != nil || dir.Content.Kind != Directory {
			return File{}, err
		}
	}
	f, err := lstat(m.root, name)
	m.found[name] = f
	return f, err
}

func lstat(root *os.Root, name string) (File, error) {
	info, err := root.Lstat(name)
	if errors.Is(err, fs.ErrNotExist) {
		return File{}, nil
	} else if err != nil {
		return File{}, err
	}
	owner := info.Sys().(*syscall.Stat_t)
	f := File{Content{Kind: Special}, Access{permissions(info.Mode()), Owner{int(owner.Uid), int(owner.Gid)}}}
	switch kind := info.Mode().Type(); kind {
	case 0:
		f.Content = Content{Kind: Regular, Size: info.Size()}
	case fs.ModeSymlink:
		f.Content = Content{Kind: Link, Size: info.Size()}
	case fs.ModeDir:
		f.Content.Kind = Directory
	default:
	}
	return f, nil
}
