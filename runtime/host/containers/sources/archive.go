package sources

import (
	"archive/tar"
	"cmp"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"os"
	"path"
	"strings"

	"github.com/opencontainers/runtime-spec/specs-go"

	v1 "warren.io/warren/apis/v1"
	"warren.io/warren/runtime/compose/upload"
	"warren.io/warren/runtime/host"
)

// extracted is the name of what a mount extracts, in the directory of the mount.
const extracted = "files"

// Archive returns the value that the seed of a mount names, or else the one that it extracts.
func (s Store) Archive(t host.Task, m *v1.Mount) ([]byte, error) {
	key := SecretKey(cmp.Or(m.Seed.Secret, m.Secret))
	all, err := s.Read(t, key)
	if err != nil {
		return nil, err
	}
	return valueOf(all, key, cmp.Or(m.Seed.Key, m.Key))
}

// Seed fills the directory of a new volume with the archive that its mount names.
func (s Store) Seed(t host.Task, m *v1.Mount, usr specs.User, dir string) error {
	archive, err := s.Archive(t, m)
	if err != nil {
		return err
	}
	root, err := os.OpenRoot(dir)
	if err != nil {
		return err
	}
	defer func() { _ = root.Close() }()
	if err := (&unpacker{root: root, from: ".", to: ".", usr: usr}).unpack(archive); err != nil {
		return fmt.Errorf("%s, key %s: %w", SecretKey(m.Seed.Secret), m.Seed.Key, err)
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
	return Classify(upload.FromGzip(archive).Each(func(name string, h *tar.Header, content io.Reader) error {
		data, err := io.ReadAll(content)
		if rest, ok := u.below(name); ok && err == nil {
			return u.write(path.Join(u.to, rest), h, data)
		}
		return err
	}))
}

// Classify marks the errors of an upload that no other attempt would avoid.
func Classify(err error) error {
	if errors.Is(err, upload.ErrInvalid) || errors.As(err, new(upload.ConflictError)) {
		return fmt.Errorf("%w: %w", errInvalid, err)
	}
	return err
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
	switch h.Typeflag {
	case tar.TypeSymlink:
		return errors.Join(u.root.Symlink(h.Linkname, name), u.root.Lchown(name, uid, gid))
	case tar.TypeDir:
		err = u.root.MkdirAll(name, 0o700)
	default:
		err = u.root.WriteFile(name, data, 0o600)
	}
	if err != nil {
		return err
	}
	return errors.Join(u.root.Chown(name, uid, gid), u.root.Chmod(name, upload.Mode(h)))
}
