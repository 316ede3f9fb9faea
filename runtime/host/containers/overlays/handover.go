package overlays

import (
	"errors"
	"io"
	"os"
	"path"
	"path/filepath"
	"syscall"
	"time"

	"warren.io/warren/runtime/internal/osfile"
)

// handOver repeats the changes of a layer in another one, unless the source of that replaces them. Both are mounted.
// If both have written a file, the later version wins, and the other is kept for the user.
func (l layer) handOver(heir layer) error {
	to, err := os.OpenRoot(heir.merged())
	if err != nil {
		return err
	}
	defer to.Close()
	sources := newUpdate(l.base(), heir.base())
	return l.eachChange(func(from *os.Root, c change) error {
		if sources.replaces(c) {
			return nil
		}
		theirs, err := describeBeside(to, c.name, c.was.Content)
		if errors.Is(err, syscall.ENOTDIR) {
			return l.copyAside(from, to, c)
		}
		switch {
		case err != nil:
			return err
		case theirs.Content != c.was.Content && c.isOfContent() && isNewer(from, to, c.name):
			if err := l.copyAside(to, from, c); err != nil {
				return err
			}
			return copyFile(from, c.name, to, c.name)
		case theirs.Content != c.was.Content:
			return l.copyAside(from, to, c)
		case c.isOfContent():
			return repeat(from, to, c)
		case theirs.Access == c.was.Access:
			return c.now.Access.apply(to, c.name, c.now.Content.Kind)
		}
		return nil
	})
}

// isNewer reports whether two trees have a regular file, and the first has written it later.
func isNewer(a, b *os.Root, name string) bool {
	first, err := a.Lstat(name)
	if err != nil || !first.Mode().IsRegular() {
		return false
	}
	second, err := b.Lstat(name)
	return err == nil && second.Mode().IsRegular() && first.ModTime().After(second.ModTime())
}

// repeat makes a change of content in another tree.
func repeat(from, to *os.Root, c change) error {
	now := c.now.Content
	staysFile := c.was.Content.Kind == regular && now.Kind == regular // in place, since it may be mounted by itself
	if !staysFile {
		err := osfile.IgnoreMissing(to.Remove(c.name))
		if now.Kind == missing {
			return nil // a directory stays if it has other files there
		}
		if errors.Is(err, syscall.ENOTEMPTY) {
			err = to.RemoveAll(c.name)
		}
		if err != nil {
			return err
		}
	}
	err := to.MkdirAll(path.Dir(c.name), 0o755) // the other source may lack it
	if err != nil {
		return err
	}
	switch now.Kind {
	case directory:
		err = to.Mkdir(c.name, 0o700)
	case link:
		err = to.Symlink(now.Target, c.name)
	default:
		err = copyFile(from, c.name, to, c.name)
	}
	if err != nil {
		return err
	}
	return c.now.Access.apply(to, c.name, now.Kind)
}

// copyAside keeps a written file for the user, unless the other tree has the same.
func (l layer) copyAside(from, other *os.Root, c change) error {
	if !c.isOfContent() || c.now.Content.Kind != regular {
		return nil
	}
	own, err := sum(from, c.name)
	if theirs, _ := sum(other, c.name); err != nil || own == theirs {
		return err
	}
	dir := filepath.Join(l.replaced(), own[:16]) // a task that crashes again and again adds nothing
	if err := os.MkdirAll(dir, 0o700); err != nil {
		return err
	}
	to, err := os.OpenRoot(dir)
	if err != nil {
		return err
	}
	defer to.Close()
	if err := copyFile(from, c.name, to, path.Base(c.name)); err != nil {
		return err
	}
	l.store.OnReplaced(filepath.Join(dir, path.Base(c.name)))
	return nil
}

func copyFile(from *os.Root, name string, to *os.Root, newName string) error {
	in, err := openRegular(from, name, os.O_RDONLY)
	if err != nil {
		return err
	}
	defer in.Close()
	info, err := in.Stat()
	if err != nil {
		return err
	}
	out, err := openRegular(to, newName, os.O_WRONLY|os.O_CREATE|os.O_TRUNC)
	if err != nil {
		return err
	}
	_, err = io.Copy(out, io.LimitReader(in, info.Size()))
	return errors.Join(err, out.Sync(), out.Close(), to.Chtimes(newName, time.Time{}, info.ModTime()))
}
