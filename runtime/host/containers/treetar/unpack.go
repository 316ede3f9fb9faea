package treetar

import (
	"archive/tar"
	"cmp"
	"crypto/rand"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"os"
	"path"
	"path/filepath"
	"strings"
	"time"

	"warren.io/warren/runtime/internal/osfile"
)

// Options are for Unpack.
type Options struct {
	// UID and GID own the files if Own is set. Otherwise the user of this process does.
	Own      bool
	UID, GID int
	// Skipped, if set, is called for what cannot be made, like devices.
	Skipped func(name string)
	// Unfit is set to unpack on Windows. It is called for what is left out there: a file or directory whose name is forbidden or would
	// replace another, and a link that the user may not make.
	Unfit func(name string, reason error)
}

// ErrTypeMismatch means that a directory would replace a file, or the other way round.
var ErrTypeMismatch = errors.New("a file and a directory cannot replace each other")

// Unpack unpacks an archive of Pack into root under a name. Existing files are replaced. Existing directories stay, with their other files.
func Unpack(root *os.Root, name string, from io.Reader, o Options) error {
	u := &unpacker{root: root, name: name, o: o, names: osfile.WindowsNames{}, buf: make([]byte, bufferSize)}
	defer u.leave()
	for in := tar.NewReader(from); ; {
		h, err := in.Next()
		if errors.Is(err, io.EOF) {
			return u.finish(from)
		}
		if err == nil {
			err = u.entry(h, in)
		}
		if err != nil {
			return err
		}
	}
}

type unpacker struct {
	root    *os.Root
	name    string
	o       Options
	any     bool
	entered bool
	buf     []byte
	folders []folder // mode and time are set when everything in it was made

	names osfile.WindowsNames
	unfit string // the last name that was left out; what is below a directory follows it
}

type folder struct {
	name string
	mode fs.FileMode
	time time.Time
}

func (u *unpacker) entry(h *tar.Header, body io.Reader) error {
	rest := path.Clean(h.Name)
	if u.isUnfit(rest) {
		return nil
	}
	if !filepath.IsLocal(rest) || rest != "." && !u.any {
		return fmt.Errorf("unpack %q: unexpected entry in the archive", h.Name)
	}
	u.any = true
	name := path.Join(u.name, rest)
	mode := h.FileInfo().Mode().Perm()
	switch h.Typeflag {
	case tar.TypeDir:
		if err := u.directory(name, mode, h.ModTime); err != nil || rest != "." {
			return err
		}
		return u.enter()
	case tar.TypeReg:
		return u.file(name, mode, h.ModTime, body)
	case tar.TypeSymlink:
		err := u.link(name, h.Linkname)
		if err != nil && u.o.Unfit != nil {
			u.o.Unfit(rest, err)
			return nil
		}
		return err
	}
	if u.o.Skipped != nil {
		u.o.Skipped(rest)
	}
	return nil
}

// isUnfit reports whether an entry is left out because of Windows.
func (u *unpacker) isUnfit(name string) bool {
	if u.o.Unfit == nil || name == "." {
		return false
	}
	if u.unfit != "" && strings.HasPrefix(name, u.unfit+"/") {
		return true
	}
	err := u.names.Add(name)
	if err != nil {
		u.unfit = name
		u.o.Unfit(name, err)
	}
	return err != nil
}

// CheckWindowsName returns an error if Windows does not allow a name for a file.
func CheckWindowsName(name string) error { return osfile.WindowsNames{}.Add(name) }

// enter opens the directory that is being unpacked, so that nothing leads out of it.
func (u *unpacker) enter() error {
	if u.entered {
		return nil
	}
	inner, err := u.root.OpenRoot(u.name)
	if err != nil {
		return err
	}
	u.root, u.name, u.entered = inner, ".", true
	for i := range u.folders {
		u.folders[i].name = "."
	}
	return nil
}

func (u *unpacker) leave() {
	if u.entered {
		_ = u.root.Close()
	}
}

func (u *unpacker) directory(name string, mode fs.FileMode, at time.Time) error {
	err := u.root.Mkdir(name, 0o700)
	if errors.Is(err, fs.ErrExist) {
		info, e := u.root.Lstat(name)
		if e != nil || !info.IsDir() {
			return fmt.Errorf("%s: %w", name, ErrTypeMismatch)
		}
		return nil
	}
	if err != nil {
		return err
	}
	u.folders = append(u.folders, folder{name, mode, at})
	return u.own(name)
}

// replaceable returns an error if there is a directory in the place of a file or link.
func (u *unpacker) replaceable(name string) error {
	info, err := u.root.Lstat(name)
	if err == nil && info.IsDir() {
		return fmt.Errorf("%s: %w", name, ErrTypeMismatch)
	}
	return osfile.IgnoreMissing(err)
}

// clear removes what a link will replace.
func (u *unpacker) clear(name string) error {
	err := u.replaceable(name)
	if err == nil {
		err = u.root.Remove(name)
	}
	return osfile.IgnoreMissing(err)
}

// file writes a new file and then gives it its name, so that an interrupted copy leaves the old one intact. The old file is not overwritten, since it
// may be a link to another place, or a running program.
func (u *unpacker) file(name string, mode fs.FileMode, at time.Time, body io.Reader) error {
	if err := u.replaceable(name); err != nil {
		return err
	}
	part := path.Join(path.Dir(name), ".copy-"+rand.Text())
	f, err := u.root.OpenFile(part, os.O_WRONLY|os.O_CREATE|os.O_EXCL, 0o600)
	if err != nil {
		return err
	}
	_, err = io.CopyBuffer(struct{ io.Writer }{f}, body, u.buf) // a file would copy with a new buffer of its own
	if u.o.Own {
		err = errors.Join(err, f.Chown(u.o.UID, u.o.GID))
	}
	err = errors.Join(err, f.Chmod(mode), f.Close())
	if err == nil {
		err = errors.Join(u.root.Chtimes(part, at, at), u.root.Rename(part, name))
	}
	if err != nil {
		_ = u.root.Remove(part)
	}
	return err
}

func (u *unpacker) link(name, to string) error {
	if err := u.clear(name); err != nil {
		return err
	}
	if err := u.root.Symlink(to, name); err != nil {
		return err
	}
	return u.own(name)
}

func (u *unpacker) own(name string) error {
	if !u.o.Own {
		return nil
	}
	return u.root.Lchown(name, u.o.UID, u.o.GID)
}

// finish sets modes and times of directories, innermost first, and reads the padding, so that the sender gets no error.
func (u *unpacker) finish(from io.Reader) error {
	for i := len(u.folders) - 1; i >= 0; i-- {
		f := u.folders[i]
		if err := errors.Join(u.root.Chmod(f.name, f.mode), u.root.Chtimes(f.name, f.time, f.time)); err != nil {
			return err
		}
	}
	if _, err := io.Copy(io.Discard, from); err != nil {
		return err
	}
	if !u.any {
		return errors.New("the archive is empty")
	}
	return nil
}

// Target returns the directory and name for a source with a base name: in dst if that is a directory, and otherwise dst itself, whose parent must
// exist. The base name "." stands for the content of the source, which goes into the directory itself. isDir reports whether a path is a directory.
func Target(dst, base string, isDir func(string) bool) (dir, name string, err error) {
	switch {
	case base == "." && isDir(dst):
		return dst, base, nil
	case isDir(dst):
		dir, name = dst, base
	case strings.HasSuffix(dst, "/"):
		return "", "", fmt.Errorf("%s: %w", dst, fs.ErrNotExist)
	default:
		dir, name = path.Split(dst)
	}
	dir = cmp.Or(dir, ".")
	if name == "" || name == "." || name == ".." || name == "/" || strings.Contains(name, "/") {
		return "", "", fmt.Errorf("%q is not a valid file name", name)
	}
	return dir, name, nil
}
