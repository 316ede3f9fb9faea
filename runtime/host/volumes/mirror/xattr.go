//go:build linux

package mirror

import (
	"bytes"
	"errors"
	"fmt"
	"strings"

	"golang.org/x/sys/unix"

	"warren.io/warren/apis/meta"
)

// xattrFile is a file with extended attributes: an open one, or a path for links and pipes, which cannot be opened.
type xattrFile struct {
	fd   int
	path string
}

func xattrPath(dir int, name string) xattrFile {
	if dir == unix.AT_FDCWD {
		return xattrFile{path: name}
	}
	return xattrFile{path: fmt.Sprintf("/proc/self/fd/%d/%s", dir, name)}
}

func (a xattrFile) list(buf []byte) (int, error) {
	if a.path == "" {
		return unix.Flistxattr(a.fd, buf)
	}
	return unix.Llistxattr(a.path, buf)
}

func (a xattrFile) get(name string, buf []byte) (int, error) {
	if a.path == "" {
		return unix.Fgetxattr(a.fd, name, buf)
	}
	return unix.Lgetxattr(a.path, name, buf)
}

func (a xattrFile) set(name string, value []byte) error {
	if a.path == "" {
		return unix.Fsetxattr(a.fd, name, value, 0)
	}
	return unix.Lsetxattr(a.path, name, value, 0)
}

func (a xattrFile) remove(name string) error {
	if a.path == "" {
		return unix.Fremovexattr(a.fd, name)
	}
	return unix.Lremovexattr(a.path, name)
}

// readGrowing reads a value that may grow between the calls for its size and its content.
func readGrowing(read func([]byte) (int, error)) ([]byte, error) {
	for {
		n, err := read(nil)
		if err != nil || n == 0 {
			return nil, err
		}
		buf := make([]byte, n)
		if n, err = read(buf); !errors.Is(err, unix.ERANGE) {
			return buf[:max(n, 0)], err
		}
	}
}

// isSystemXattr reports whether an attribute does not belong to the file itself: SELinux's depend on the location, and XFS has access lists twice.
func isSystemXattr(name string) bool {
	return name == "security.selinux" || strings.HasPrefix(name, "trusted.SGI_ACL_")
}

// all returns the attributes with their values; nil if there are none.
func (a xattrFile) all() (out map[string][]byte, err error) {
	names, err := readGrowing(a.list)
	if errors.Is(err, unix.EOPNOTSUPP) {
		return nil, nil
	}
	for name := range strings.SplitSeq(string(names), "\x00") {
		if name == "" || isSystemXattr(name) {
			continue
		}
		value, err := readGrowing(func(buf []byte) (int, error) { return a.get(name, buf) })
		if errors.Is(err, unix.ENODATA) {
			continue // it is gone
		}
		if err != nil {
			return nil, fmt.Errorf("read attribute %s: %w", name, err)
		}
		meta.SetEntry(&out, name, value)
	}
	return out, err
}

// copyFrom copies the attributes of another file, and reports whether they differed.
func (a xattrFile) copyFrom(as xattrFile) (changed bool, err error) {
	want, err := as.all()
	if err != nil {
		return false, asGone(err)
	}
	return a.replaceAll(want)
}

// replaceAll sets the attributes and removes all others. It reports whether they differed.
func (a xattrFile) replaceAll(want map[string][]byte) (changed bool, err error) {
	have, err := a.all()
	if err != nil {
		return false, err
	}
	for name := range have {
		if _, stays := want[name]; !stays {
			changed = true
			if err := a.remove(name); err != nil {
				return changed, fmt.Errorf("remove attribute %s: %w", name, err)
			}
		}
	}
	for name, value := range want {
		if old, there := have[name]; there && bytes.Equal(old, value) {
			continue
		}
		changed = true
		if err := a.set(name, value); err != nil {
			return changed, fmt.Errorf("set attribute %s: %w", name, err)
		}
	}
	return changed, nil
}
