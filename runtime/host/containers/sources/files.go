package sources

import (
	"bytes"
	"cmp"
	"errors"
	"io/fs"
	"os"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"syscall"
	"time"

	"github.com/opencontainers/runtime-spec/specs-go"

	v1 "warren.io/warren/apis/v1"
	"warren.io/warren/runtime/host"
	"warren.io/warren/runtime/host/containers/runtimespec"
)

const (
	currentLink    = "..data"  // to the directory that has a mount's files now
	pendingSignals = "signals" // file with the signals that a task has not got yet
)

func writeFile(dir *os.Root, name string, data []byte, owner runtimespec.Owner) error {
	if err := dir.WriteFile(name, data, 0o600); err != nil {
		return err
	}
	if err := dir.Chown(name, owner.UID, owner.GID); err != nil {
		return err
	}
	return dir.Chmod(name, fs.FileMode(owner.Mode&0o777))
}

// writeMount makes the directory of a mount. If the mount follows its source, its files can be replaced.
func writeMount(top *os.Root, name string, files map[string][]byte, owner runtimespec.Owner, usr specs.User, follows bool) error {
	if err := errors.Join(top.Mkdir(name, 0o755), top.Chown(name, int(usr.UID), int(usr.GID))); err != nil {
		return err
	}
	dir, err := top.OpenRoot(name)
	if err != nil {
		return err
	}
	defer func() { _ = dir.Close() }()
	if follows {
		return replaceFiles(dir, files, owner)
	}
	for name, data := range files {
		if err := writeFile(dir, name, data, owner); err != nil {
			return err
		}
	}
	return nil
}

// replaceFiles replaces all files of a directory at once, as kubelet does: each file is a link that leads through currentLink.
func replaceFiles(dir *os.Root, files map[string][]byte, owner runtimespec.Owner) error {
	next := time.Now().UTC().Format("..2006_01_02_15_04_05.000000000")
	if err := dir.Mkdir(next, 0o755); err != nil {
		return err
	}
	for name, data := range files {
		if err := writeFile(dir, filepath.Join(next, name), data, owner); err != nil {
			return err
		}
	}
	_ = dir.Remove(currentLink + "_next") // of an interrupted run
	if err := dir.Symlink(next, currentLink+"_next"); err != nil {
		return err
	}
	if err := dir.Rename(currentLink+"_next", currentLink); err != nil {
		return err
	}
	for name := range files {
		if err := dir.Symlink(filepath.Join(currentLink, name), name); err != nil && !errors.Is(err, fs.ErrExist) {
			return err
		}
	}
	// Earlier directories and links to removed files go. Mount points of other mounts stay.
	entries, err := fs.ReadDir(dir.FS(), ".")
	for _, e := range entries {
		name := e.Name()
		if _, known := files[name]; known || name == currentLink || name == next {
			continue
		}
		if strings.HasPrefix(name, "..") || e.Type() == fs.ModeSymlink {
			err = errors.Join(err, dir.RemoveAll(name))
		}
	}
	return err
}

// hasFiles reports whether a directory has exactly these files.
func hasFiles(dir *os.Root, files map[string][]byte) bool {
	now, err := fs.ReadDir(dir.FS(), currentLink)
	if err != nil || len(now) != len(files) {
		return false
	}
	for name, want := range files {
		if got, err := dir.ReadFile(filepath.Join(currentLink, name)); err != nil || !bytes.Equal(got, want) {
			return false
		}
	}
	return true
}

// Update replaces the files of a mount of a running task if their source has changed. top is the directory of the task. It notes the signal that the
// mount asks for first, so that a kill in between does not lose it.
func (s Store) Update(top *os.Root, t host.Task, mount int) (changed bool, err error) {
	m := &t.Template.Mounts[mount]
	files, err := s.files(t, m)
	if err != nil {
		return false, err
	}
	dir, err := top.OpenRoot(strconv.Itoa(mount))
	if err != nil {
		return false, err
	}
	defer func() { _ = dir.Close() }()
	if hasFiles(dir, files) {
		return false, nil
	}
	if m.OnChange == v1.ChangeSignals {
		pending, _ := top.ReadFile(pendingSignals)
		if err := top.WriteFile(pendingSignals, append(pending, cmp.Or(m.Signal, "SIGHUP")+" "...), 0o600); err != nil {
			return false, err
		}
	}
	info, err := dir.Stat(".")
	if err != nil {
		return false, err
	}
	usr := info.Sys().(*syscall.Stat_t) // that the task ran as when it was started
	return true, replaceFiles(dir, files, runtimespec.OwnerOf(m, specs.User{UID: usr.Uid, GID: usr.Gid}, defaultMode(m)))
}

// SendSignals calls send for each pending signal, and forgets them when all are sent.
func SendSignals(top *os.Root, send func(name string) error) error {
	pending, _ := top.ReadFile(pendingSignals)
	names := strings.Fields(string(pending))
	if len(names) == 0 {
		return nil
	}
	slices.Sort(names)
	for _, name := range slices.Compact(names) {
		if err := send(name); err != nil {
			return err
		}
	}
	return top.Remove(pendingSignals)
}
