package runtimespec

import (
	"bytes"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"os"
	"slices"
	"strings"

	cfs "github.com/containerd/continuity/fs"
	"github.com/opencontainers/runtime-spec/specs-go"
	"golang.org/x/sys/unix"

	"warren.io/warren/runtime/internal/osfile"
)

// The limits of /etc/passwd and /etc/group. The parser takes a hundred bytes of memory for each line.
const (
	maxUserFileBytes = 4 << 20
	maxUserFileLines = 1 << 16
)

// HasUnreadablePasswd reports whether /etc/passwd below root is something that nobody should read, such as a FIFO.
func HasUnreadablePasswd(root string) bool {
	_, err := readUserFile(root, "/etc/passwd")
	return err != nil
}

// SetDefaultHome gives a process HOME. Without that, runc opens /etc/passwd, and a FIFO there would block its shim.
func SetDefaultHome(p *specs.Process) {
	if !slices.ContainsFunc(p.Env, func(v string) bool { return strings.HasPrefix(v, "HOME=") && v != "HOME=" }) {
		p.Env = MergeEnv(p.Env, "HOME=/")
	}
}

// readUserFile reads the passwd or group file of an image or a running task. A missing file is an empty one.
func readUserFile(root, name string) (io.Reader, error) {
	data, err := readRegularFile(root, name)
	if bytes.Count(data, []byte("\n")) > maxUserFileLines {
		err = fmt.Errorf("it has more than %d lines", maxUserFileLines)
	}
	if err != nil && !errors.Is(err, fs.ErrNotExist) {
		return nil, fmt.Errorf("%w: read %s of the image: %v", errInvalid, name, osfile.Cause(err))
	}
	return bytes.NewReader(data), nil
}

// readRegularFile checks a file before it opens it: opening a FIFO blocks, and opening a watchdog starts it.
func readRegularFile(root, name string) ([]byte, error) {
	found, err := findInRoot(root, name)
	if err != nil {
		return nil, err
	}
	defer found.Close()
	info, err := found.Stat()
	switch {
	case err != nil:
		return nil, err
	case !info.Mode().IsRegular():
		return nil, errors.New("it is not a regular file")
	case info.Size() > maxUserFileBytes:
		return nil, fmt.Errorf("it is larger than %d MiB", maxUserFileBytes>>20)
	case info.Size() == 0: // also the files of /proc, some of which block
		return nil, nil
	}
	// Without O_NONBLOCK, a task's lease on the file would hold this up.
	f, err := os.OpenFile(fmt.Sprintf("/proc/self/fd/%d", found.Fd()), os.O_RDONLY|unix.O_NONBLOCK, 0)
	if err != nil {
		return nil, err
	}
	defer f.Close()
	return io.ReadAll(io.LimitReader(f, info.Size()))
}

// findInRoot opens a path for unix.O_PATH, and follows links as a process with that root does.
// It does without openat2, since every task needs it, also before Linux 5.6.
func findInRoot(root, name string) (*os.File, error) {
	resolved, err := cfs.RootPath(root, name)
	if err != nil {
		return nil, err
	}
	dir, err := os.OpenRoot(root) // a running task may have made another link meanwhile
	if err != nil {
		return nil, err
	}
	defer dir.Close()
	return dir.OpenFile("./"+strings.TrimPrefix(resolved, root), unix.O_PATH, 0)
}
