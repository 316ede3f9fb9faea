package sources

import (
	"archive/tar"
	"bytes"
	"compress/gzip"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"os"
	"path"
	"strings"

	"github.com/opencontainers/runtime-spec/specs-go"

	"warren.io/warren/apis/meta"
	v1 "warren.io/warren/apis/v1"
	"warren.io/warren/runtime/host"
)

// extracted is the name of what a mount extracts, in the directory of the mount.
const extracted = "files"

// maxPath is the length of the longest path that programs can open.
const maxPath = 4095

// Seed fills the directory of a new volume with the archive that its mount names.
func (s Store) Seed(t host.Task, m *v1.Mount, usr specs.User, dir string) error {
	key := SecretKey(m.Seed.Secret)
	all, err := s.Read(t, key)
	if err != nil {
		return err
	}
	archive, err := valueOf(all, key, m.Seed.Key)
	if err != nil {
		return err
	}
	root, err := os.OpenRoot(dir)
	if err != nil {
		return err
	}
	defer func() { _ = root.Close() }()
	if err := (&unpacker{root: root, from: ".", to: ".", usr: usr}).unpack(archive); err != nil {
		return fmt.Errorf("%s, key %s: %w", key, m.Seed.Key, err)
	}
	return nil
}

// extractMount makes the directory of a mount with extract.
func extractMount(top *os.Root, name string, archive []byte, from string, usr specs.User) error {
	if err := top.Mkdir(name, 0o700); err != nil {
		return err
	}
	root, err := top.OpenRoot(name)
	if err != nil {
		return err
	}
	defer func() { _ = root.Close() }()
	if err := (&unpacker{root: root, from: from, to: extracted, usr: usr}).unpack(archive); err != nil {
		return err
	}
	// The runtime would follow a link on this machine.
	if info, err := root.Lstat(extracted); err != nil || info.Mode()&fs.ModeSymlink != 0 {
		return fmt.Errorf("%w: the archive has no file or directory %s", errInvalid, from)
	}
	return nil
}

// unpacker writes the path from of an archive to the path to in root.
type unpacker struct {
	root     *os.Root
	from, to string
	usr      specs.User
}

func (u *unpacker) unpack(archive []byte) error {
	plain, err := gzip.NewReader(bytes.NewReader(archive))
	if err != nil {
		return damaged(err)
	}
	in, size, paths := tar.NewReader(plain), int64(0), map[string]bool{}
	for n := 1; ; n++ {
		h, err := in.Next()
		if errors.Is(err, io.EOF) {
			return nil
		} else if err != nil {
			return damaged(err)
		}
		name := path.Clean(h.Name)
		switch {
		case len(name) > maxPath:
			return fmt.Errorf("%w: a path in the archive has more than %d bytes", errInvalid, maxPath)
		case !fs.ValidPath(name):
			return fmt.Errorf("%w: %q points outside the archive", errInvalid, h.Name)
		}
		for p := name; p != "." && !paths[p]; p = path.Dir(p) { // directories without an entry take room, too
			paths[p] = true
		}
		if size += min(h.Size, v1.MaxArchiveBytes+1); size > v1.MaxArchiveBytes || max(n, len(paths)) > v1.MaxArchiveEntries {
			return fmt.Errorf("%w: the archive has more than %s or %d entries", errInvalid, meta.Bytes(v1.MaxArchiveBytes), v1.MaxArchiveEntries)
		}
		data, err := io.ReadAll(in)
		if err != nil {
			return damaged(err)
		}
		if rest, ok := u.below(name); ok && h.Typeflag != tar.TypeXGlobalHeader {
			if err := u.write(path.Join(u.to, rest), h, data); err != nil {
				return err
			}
		}
	}
}

func damaged(err error) error {
	return fmt.Errorf("%w: it is not a gzip-compressed tar file: %w", errInvalid, err)
}

// below returns a name relative to what is unpacked. ok is false for other entries.
func (u *unpacker) below(name string) (rest string, ok bool) {
	if u.from == "." {
		return name, true
	}
	return strings.CutPrefix(name+"/", u.from+"/")
}

func (u *unpacker) write(name string, h *tar.Header, data []byte) error {
	if err := u.root.MkdirAll(path.Dir(name), 0o755); err != nil {
		return err
	}
	uid, gid := h.Uid, h.Gid
	if h.Uname == v1.ArchiveTaskUser {
		uid, gid = int(u.usr.UID), int(u.usr.GID)
	}
	var err error
	mode := h.FileInfo().Mode()
	switch h.Typeflag {
	case tar.TypeSymlink:
		return errors.Join(u.root.Symlink(h.Linkname, name), u.root.Lchown(name, uid, gid))
	case tar.TypeDir:
		err, mode = u.root.MkdirAll(name, 0o700), mode&(fs.ModePerm|fs.ModeSetgid|fs.ModeSticky)
	case tar.TypeReg:
		err, mode = u.root.WriteFile(name, data, 0o600), mode.Perm()
	default:
		err = fmt.Errorf("%w: %q in the archive is not a file, directory or symbolic link", errInvalid, h.Name)
	}
	if err != nil {
		return err
	}
	return errors.Join(u.root.Chown(name, uid, gid), u.root.Chmod(name, mode))
}
