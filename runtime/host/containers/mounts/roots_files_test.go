package mounts

import (
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"syscall"
	"testing"

	"golang.org/x/sys/unix"

	"warren.io/warren/runtime/host/images/ociarchive"
)

// A database finds its directory as the image has it.
func TestCopyOut(t *testing.T) {
	if os.Getuid() != 0 {
		t.Skip("owners are for root to give")
	}
	root, to := t.TempDir(), t.TempDir()
	dir := filepath.Join(root, "var/lib/db")
	must := func(errs ...error) {
		t.Helper()
		if err := errors.Join(errs...); err != nil {
			t.Fatal(err)
		}
	}
	must(os.MkdirAll(filepath.Join(dir, "empty"), 0o755), os.WriteFile(filepath.Join(dir, "a"), []byte("rows"), 0o640), os.Link(filepath.Join(dir, "a"), filepath.Join(dir, "b")),
		os.Symlink("/etc/db.conf", filepath.Join(dir, "conf")), unix.Mkfifo(filepath.Join(dir, "pipe"), 0o600), os.Lchown(filepath.Join(dir, "conf"), 7, 8),
		os.Chown(filepath.Join(dir, "a"), 101, 102), syscall.Chmod(filepath.Join(dir, "a"), 0o2640), os.Chown(dir, 103, 104), os.Chmod(dir, 0o700), os.Symlink("lib/db", filepath.Join(root, "var/db")))
	attributes := unix.Setxattr(filepath.Join(dir, "a"), "user.x", []byte("y"), 0) == nil
	must(copyImageDir(root, "/var/db", to))

	stat := func(name string) *syscall.Stat_t {
		t.Helper()
		info, err := os.Lstat(filepath.Join(to, name))
		must(err)
		return info.Sys().(*syscall.Stat_t)
	}
	if s := stat(""); s.Uid != 103 || s.Gid != 104 || s.Mode&0o7777 != 0o700 {
		t.Errorf("the directory is of %d:%d, mode %o", s.Uid, s.Gid, s.Mode)
	}
	a, b := stat("a"), stat("b")
	if a.Uid != 101 || a.Gid != 102 || a.Mode&0o7777 != 0o2640 || a.Ino != b.Ino {
		t.Errorf("a is of %d:%d, mode %o, and the same file as b: %t", a.Uid, a.Gid, a.Mode, a.Ino == b.Ino)
	}
	if link, err := os.Readlink(filepath.Join(to, "conf")); link != "/etc/db.conf" || err != nil || stat("conf").Uid != 7 {
		t.Errorf("the link leads to %q, %v", link, err)
	}
	if stat("pipe").Mode&syscall.S_IFMT != syscall.S_IFIFO || stat("empty").Mode&syscall.S_IFMT != syscall.S_IFDIR {
		t.Error("pipe or folder became something else")
	}
	value := make([]byte, 10)
	if n, err := unix.Getxattr(filepath.Join(to, "a"), "user.x", value); attributes && (err != nil || string(value[:n]) != "y") {
		t.Errorf("extended attribute: %q, %v", value[:max(n, 0)], err)
	}
	must(copyImageDir(root, "/not/there", t.TempDir()))
	if err := copyImageDir(root, "/var/lib/db/a", t.TempDir()); !errors.Is(err, ociarchive.ErrInvalid) {
		t.Errorf("a file: %v", err)
	}
}

// An image is mounted somewhere else each time, and what went wrong is the same.
func TestImageErrors(t *testing.T) {
	for _, at := range []string{"/run/warren/containerd/tmpmounts/containerd-mount123", "/tmp/containerd-mount4"} {
		err := &imageError{fmt.Errorf("open %s/var/lib/db: %w", at, os.ErrPermission)}
		if err.Error() != "open IMAGE/var/lib/db: permission denied" || !errors.Is(err, os.ErrPermission) {
			t.Error(err)
		}
	}
}
