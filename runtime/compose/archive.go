package compose

import (
	"archive/tar"
	"bytes"
	"compress/gzip"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path"
	"path/filepath"

	"warren.io/warren/apis/meta"
	v1 "warren.io/warren/apis/v1"
	"warren.io/warren/runtime/internal/osfile"
	"warren.io/warren/runtime/internal/winfs"
)

// archiveKey is the key of an archive in its Secret. It is never a Config: a directory may have keys and passwords of any mode.
const archiveKey = v1.UploadKey

// errTooLarge states the limits of an archive.
var errTooLarge = fmt.Errorf("is too large: at most %s when compressed, %s when not, and %d files and directories can be included",
	meta.Bytes(v1.MaxData), meta.Bytes(v1.MaxArchiveBytes), v1.MaxArchiveEntries)

// LinkTree is a Tree that knows more than files. Its symbolic links stay links in a mounted directory; those of other trees are followed.
type LinkTree interface {
	Tree
	// ReadLink returns the target of a symbolic link.
	ReadLink(name string) (string, error)
	// NeedDir is told the directories that come along. A copy of the tree needs them, too, with their modes and even if they are empty.
	NeedDir(name string, mode fs.FileMode)
}

// ReadLink implements LinkTree.
func (LocalTree) ReadLink(name string) (string, error) { return os.Readlink(name) }

// NeedDir implements LinkTree.
func (LocalTree) NeedDir(string, fs.FileMode) {}

// packer writes an archive. It has no times, so that the same files restart no task.
type packer struct {
	tree    Tree
	links   LinkTree // nil if links are followed
	packed  bytes.Buffer
	out     *tar.Writer
	size    int64
	entries int
}

// pack returns an archive that has a file or directory under a name.
func pack(tree Tree, source, name string, keepLinks bool) ([]byte, error) {
	p := &packer{tree: tree}
	if keepLinks {
		p.links, _ = tree.(LinkTree)
	}
	return p.run(func() error { return p.add(source, name) })
}

// packEmpty returns the archive of an empty directory.
func packEmpty(mode, uid, gid int64) ([]byte, error) {
	p := &packer{}
	return p.run(func() error {
		return p.out.WriteHeader(&tar.Header{Typeflag: tar.TypeDir, Name: "./", Mode: mode, Uid: int(uid), Gid: int(gid)})
	})
}

func (p *packer) run(add func() error) ([]byte, error) {
	compressed, _ := gzip.NewWriterLevel(&p.packed, gzip.BestCompression) // the level is valid
	p.out = tar.NewWriter(compressed)
	if err := add(); err != nil {
		return nil, err
	}
	if err := errors.Join(p.out.Close(), compressed.Close()); err != nil {
		return nil, err
	}
	return p.packed.Bytes(), p.checkLimits()
}

func (p *packer) checkLimits() error {
	if p.packed.Len()+len(archiveKey) > v1.MaxData || p.size > v1.MaxArchiveBytes || p.entries > v1.MaxArchiveEntries {
		return errTooLarge
	}
	return nil
}

func (p *packer) add(source, name string) error {
	info, err := p.tree.Stat(source)
	switch {
	case err != nil:
		return unreadable(name, err)
	case info.IsDir():
		return p.addDir(source, name, info)
	case !info.Mode().IsRegular():
		return fmt.Errorf("cannot be included: %s is not a file, directory or link", name)
	case info.Size() > v1.MaxArchiveBytes-p.size:
		return errTooLarge
	}
	data, err := p.tree.ReadFile(source)
	if err != nil {
		return unreadable(name, err)
	}
	return p.write(&tar.Header{Typeflag: tar.TypeReg, Name: name, Size: int64(len(data))}, info, data)
}

func (p *packer) addDir(source, name string, info fs.FileInfo) error {
	if err := p.write(&tar.Header{Typeflag: tar.TypeDir, Name: name + "/"}, info, nil); err != nil {
		return err
	}
	if t, ok := p.tree.(LinkTree); ok {
		t.NeedDir(source, info.Mode())
	}
	entries, err := visible(p.tree, source)
	if err != nil {
		return unreadable(name, err)
	}
	for _, e := range entries {
		from, to := filepath.Join(source, e.Name()), path.Join(name, e.Name())
		switch {
		case e.Name() == ".git":
		case e.Type() == fs.ModeSymlink && p.links != nil:
			err = p.addLink(from, to, info)
		default:
			err = p.add(from, to)
		}
		if err != nil {
			return err
		}
	}
	return nil
}

// addLink adds a link, which gets the owner of its directory.
func (p *packer) addLink(source, name string, dir fs.FileInfo) error {
	target, err := p.links.ReadLink(source)
	if err != nil {
		return unreadable(name, err)
	}
	return p.write(&tar.Header{Typeflag: tar.TypeSymlink, Name: name, Linkname: filepath.ToSlash(target)}, dir, nil)
}

func (p *packer) write(h *tar.Header, info fs.FileInfo, data []byte) error {
	h.Mode = int64(winfs.Mode(info.Mode()).Perm())
	for bit, octal := range map[fs.FileMode]int64{fs.ModeSticky: 0o1000, fs.ModeSetgid: 0o2000} {
		if info.IsDir() && info.Mode()&bit != 0 {
			h.Mode |= octal
		}
	}
	if uid, gid, ok := owner(info); ok {
		h.Uid, h.Gid = int(uid), int(gid)
	} else {
		h.Uname = v1.ArchiveTaskUser
	}
	if err := p.out.WriteHeader(h); err != nil {
		return err
	}
	p.size, p.entries = p.size+h.Size, p.entries+1
	_, err := p.out.Write(data)
	return errors.Join(err, p.checkLimits())
}

func unreadable(name string, err error) error {
	return fmt.Errorf("cannot be included: %s: %w", name, osfile.Cause(err))
}
