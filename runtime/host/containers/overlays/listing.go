package overlays

import (
	"crypto/sha256"
	"encoding/hex"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"os"
	"path"
	"path/filepath"
	"syscall"

	"warren.io/warren/apis/meta"
	"warren.io/warren/runtime/internal/osfile"
)

// listing describes Top and all below it, by path.
type listing map[string]entry

// entry describes a file. The zero value is one that does not exist.
type entry struct {
	Content content `json:"content"`
	Access  access  `json:"access"`
}

type content struct {
	Kind   kind   `json:"kind"`
	Size   int64  `json:"size,omitempty"`
	Sum    string `json:"sum,omitempty"`
	Target string `json:"target,omitempty"` // of a link
}

// kind is the type of a file. Sockets, pipes and devices have no data, and count as missing.
type kind string

const (
	missing   kind = ""
	regular   kind = "file"
	directory kind = "directory"
	link      kind = "link"
)

type access struct {
	Mode fs.FileMode `json:"mode"`
	UID  int         `json:"uid"`
	GID  int         `json:"gid"`
}

func (a access) apply(root *os.Root, name string, of kind) error {
	if err := root.Lchown(name, a.UID, a.GID); err != nil || of == link {
		return err
	}
	return root.Chmod(name, a.Mode)
}

// describe returns the entry of a file, without its sum.
func describe(root *os.Root, name string) (entry, error) {
	info, err := root.Lstat(name)
	if err != nil {
		return entry{}, osfile.IgnoreMissing(err)
	}
	owner := info.Sys().(*syscall.Stat_t)
	e := entry{Access: access{Mode: info.Mode() &^ fs.ModeType, UID: int(owner.Uid), GID: int(owner.Gid)}}
	switch info.Mode().Type() {
	case 0:
		e.Content = content{Kind: regular, Size: info.Size()}
	case fs.ModeDir:
		e.Content.Kind = directory
	case fs.ModeSymlink:
		e.Content.Kind = link
		e.Content.Target, err = root.Readlink(name)
	default:
		return entry{}, nil
	}
	return e, err
}

// describeBeside returns the entry of a file, with its sum only if nothing else tells it from another content.
func describeBeside(root *os.Root, name string, other content) (entry, error) {
	e, err := describe(root, name)
	if e.Content.Kind == regular && other.Kind == regular && e.Content.Size == other.Size {
		e.Content.Sum, err = sum(root, name)
	}
	return e, err
}

// openRegular does not block if a task has put a pipe in the place of a file.
func openRegular(root *os.Root, name string, flags int) (*os.File, error) {
	f, err := root.OpenFile(name, flags|syscall.O_NONBLOCK, 0o600)
	if err != nil {
		return nil, err
	}
	if info, err := f.Stat(); err != nil || !info.Mode().IsRegular() {
		return nil, errors.Join(fmt.Errorf("%s is no longer a regular file", name), f.Close())
	}
	return f, nil
}

func sum(root *os.Root, name string) (string, error) {
	f, err := openRegular(root, name, os.O_RDONLY)
	if err != nil {
		return "", err
	}
	defer f.Close()
	hash := sha256.New()
	_, err = io.Copy(hash, f)
	return hex.EncodeToString(hash.Sum(nil)), err
}

// walk visits a file and all below it, parents first. Unlike fs.WalkDir, it takes names that are not UTF-8, and does
// not block on a directory that has become a pipe.
func walk(root *os.Root, name string, visit func(name string) (kind, error)) error {
	if found, err := visit(name); err != nil || found != directory {
		return err
	}
	dir, err := root.OpenFile(name, os.O_RDONLY|syscall.O_DIRECTORY, 0)
	if err != nil {
		return osfile.IgnoreMissing(err)
	}
	children, err := dir.Readdirnames(0)
	_ = dir.Close()
	for _, child := range children {
		if err := walk(root, path.Join(name, child), visit); err != nil {
			return err
		}
	}
	return err
}

// list describes a lower directory.
func list(lower string) (listing, error) {
	root, err := os.OpenRoot(lower)
	if err != nil {
		return nil, err
	}
	defer root.Close()
	all := listing{}
	return all, walk(root, Top, func(name string) (kind, error) {
		e, err := describe(root, name)
		if e.Content.Kind == regular {
			e.Content.Sum, err = sum(root, name)
		}
		all[name] = e
		return e.Content.Kind, err
	})
}

// change is a file that differs from the source.
type change struct {
	name     string
	was, now entry
}

func (c change) isOfContent() bool { return c.was.Content != c.now.Content }

// eachChange visits the changes of a mounted layer: first what exists, then what was removed, children first.
func (l layer) eachChange(visit func(merged *os.Root, c change) error) error {
	if !l.isTouched() {
		return nil
	}
	root, err := os.OpenRoot(l.merged())
	if err != nil {
		return err
	}
	defer root.Close()
	unseen := l.base()
	err = walk(root, Top, func(name string) (kind, error) {
		was := unseen[name]
		delete(unseen, name)
		if was.Content.Kind == regular && !l.mayCover(name) {
			return regular, nil
		}
		now, err := describeBeside(root, name, was.Content)
		if err == nil && now != was {
			err = visit(root, change{name: name, was: was, now: now})
		}
		return now.Content.Kind, osfile.IgnoreMissing(err) // the task may be at work
	})
	removed := meta.SortedKeys(unseen)
	for i := len(removed) - 1; i >= 0 && err == nil; i-- {
		err = visit(root, change{name: removed[i], was: unseen[removed[i]]})
	}
	return err
}

// mayCover reports whether the upper directory may have a name.
func (l layer) mayCover(name string) bool {
	_, err := os.Lstat(filepath.Join(l.upper(), name))
	return !errors.Is(err, fs.ErrNotExist)
}

// has reports whether a mounted layer has a matching change. One that cannot be read may have.
func (l layer) has(matches func(change) bool) bool {
	return l.eachChange(func(_ *os.Root, c change) error {
		if matches(c) {
			return fs.SkipAll
		}
		return nil
	}) != nil
}
