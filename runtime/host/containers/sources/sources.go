// Package sources puts what Secrets and Configs contain where tasks mount it. It is in memory that only root can read, and never on a disk.
package sources

import (
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"strconv"
	"strings"

	"github.com/opencontainers/runtime-spec/specs-go"
	"golang.org/x/sys/unix"

	"warren.io/warren/apis/meta"
	v1 "warren.io/warren/apis/v1"
	"warren.io/warren/runtime/host"
	"warren.io/warren/runtime/host/containers/runtimespec"
	"warren.io/warren/runtime/host/images/ociarchive"
)

// errInvalid marks a task that cannot run as it is written, on any node.
var errInvalid = ociarchive.ErrInvalid

// Store has the content of Secrets and Configs of the tasks of a node.
type Store struct {
	Dir     string // has a directory for each task
	Node    string
	Decrypt func(host.Source) (map[string][]byte, error)
}

// SecretKey returns the key of a Secret.
func SecretKey(name string) meta.Key { return meta.Key{Kind: v1.SecretKind.Name, Name: name} }

// Path returns the directory of a task. It has a directory for each mount, by the number of the mount, and a file with environment variables.
func (s Store) Path(task string) string { return filepath.Join(s.Dir, task) }

// Read decrypts a source of a task.
func (s Store) Read(t host.Task, key meta.Key) (map[string][]byte, error) {
	for _, source := range t.Sources {
		if source.Key() != key {
			continue
		}
		all, err := s.Decrypt(source)
		if err != nil {
			return nil, fmt.Errorf("open %s: %w", key, err)
		}
		return all, nil
	}
	return nil, fmt.Errorf("%s has not reached node %s yet", key, s.Node)
}

// Write writes all sources of a task, and returns how the task mounts them.
func (s Store) Write(t host.Task, usr specs.User) (mounts []specs.Mount, err error) {
	if err := s.Remove(t.Name); err != nil { // of an interrupted attempt
		return nil, err
	}
	if all, _ := t.Template.Sources(); len(all) == 0 {
		return nil, nil
	}
	dir := s.Path(t.Name)
	if err := os.MkdirAll(dir, 0o700); err != nil {
		return nil, fmt.Errorf("create directory: %w", err)
	}
	if err := mountRAM(dir, unix.Mount); err != nil {
		return nil, fmt.Errorf("mount memory for secrets and configs: %w", err)
	}
	top, err := os.OpenRoot(dir)
	if err != nil {
		return nil, err
	}
	defer func() { _ = top.Close() }()
	for i := range t.Template.Mounts {
		m := &t.Template.Mounts[i]
		key, ok := m.Source()
		if !ok || m.ArchiveImage != "" { // that is too large for memory
			continue
		}
		files, err := s.files(t, m)
		if err != nil {
			return nil, err
		}
		if m.Key != "" && len(files) == 0 { // it is optional
			continue
		}
		owner := runtimespec.OwnerOf(m, usr, defaultMode(m))
		from := m.Key
		if m.Extract != "" {
			from, err = extracted, extractMount(top, strconv.Itoa(i), files[m.Key], m.Extract, usr)
		} else {
			err = writeMount(top, strconv.Itoa(i), files, owner, usr, m.Follows())
		}
		if err != nil {
			return nil, fmt.Errorf("write files of %s: %w", key, err)
		}
		mount := runtimespec.Bind(filepath.Join(dir, strconv.Itoa(i), from), m.Target(), "ro")
		exec := "noexec"
		if m.Extract != "" || m.Config != "" && owner.Mode&0o111 != 0 { // a script
			exec = "exec"
		}
		mount.Options = append(mount.Options, "nosuid", "nodev", exec)
		mounts = append(mounts, mount)
	}
	return mounts, nil
}

// mountRAM mounts memory that is never swapped. A ramfs has no size limit, but Secrets and Configs have one.
func mountRAM(dir string, mount func(source, target, kind string, flags uintptr, options string) error) error {
	const flags = unix.MS_NOEXEC | unix.MS_NOSUID | unix.MS_NODEV
	err := mount("tmpfs", dir, "tmpfs", flags, "mode=0700,noswap")
	if errors.Is(err, unix.EINVAL) { // a kernel before 6.4
		err = mount("ramfs", dir, "ramfs", flags, "mode=0700")
	}
	return err
}

// Remove removes everything of a task. A running task keeps what it has mounted.
func (s Store) Remove(task string) error {
	dir := s.Path(task)
	for {
		switch err := unix.Unmount(dir, unix.MNT_DETACH|unix.UMOUNT_NOFOLLOW); {
		case err == nil:
			continue // there may be another mount below it
		case errors.Is(err, unix.EINVAL): // nothing is mounted any more
			return os.RemoveAll(dir)
		case errors.Is(err, fs.ErrNotExist):
			return nil
		default:
			return fmt.Errorf("unmount secrets: %w", err)
		}
	}
}

func defaultMode(m *v1.Mount) uint32 {
	if m.Secret != "" {
		return 0o400
	}
	return 0o444
}

func valueOf(all map[string][]byte, key meta.Key, name string) ([]byte, error) {
	value, ok := all[name]
	if !ok {
		return nil, fmt.Errorf("%w: %s has no key %q; its keys are: %s", errInvalid, key, name, strings.Join(meta.SortedKeys(all), ", "))
	}
	return value, nil
}

// files returns the files of a mount by name.
func (s Store) files(t host.Task, m *v1.Mount) (map[string][]byte, error) {
	key, _ := m.Source()
	files, err := s.readOptional(t, key, m.Optional)
	if err != nil {
		return nil, err
	}
	if m.Key != "" {
		if _, there := files[m.Key]; m.Optional && !there {
			return map[string][]byte{}, nil
		}
		value, err := valueOf(files, key, m.Key)
		if err != nil {
			return nil, err
		}
		files = map[string][]byte{m.Key: value}
	}
	if m.Template {
		for name, text := range files {
			if files[name], err = expandTemplate(text, t, s.Node); err != nil {
				return nil, fmt.Errorf("%w: %s, key %s, %w", errInvalid, key, name, err)
			}
		}
	}
	return files, nil
}
