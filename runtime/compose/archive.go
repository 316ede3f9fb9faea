package compose

import (
	"archive/tar"
	"bufio"
	"bytes"
	"cmp"
	"compress/gzip"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"os"
	"path"
	"path/filepath"
	"slices"
	"strings"

	v1 "warren.io/warren/apis/v1"
	"warren.io/warren/runtime/compose/upload"
	"warren.io/warren/runtime/internal/osfile"
)

// archiveKey is the key of an archive in its Secret. It is never a Config: a directory may have keys and passwords of any mode.
const archiveKey = v1.UploadKey

// These mean that an archive exceeds upload.Small or the size of a Secret, and upload.Large.
var (
	errTooLarge         = errors.New("is too large for a Secret")
	errTooLargeForImage = errors.New("is too large for an image")
)

// maxSmallFile is the size of the largest file that a Tree has to read.
const maxSmallFile = 16 << 20

// LargeTree reads the directories that are too large for memory.
type LargeTree interface {
	LinkTree
	// Open opens a regular file with a size.
	Open(name string, size int64) (io.ReadCloser, error)
}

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
	tree  Tree
	large LargeTree // nil for a small archive
	// mountPoints are directories that are included without their content.
	mountPoints []string

	out      *tar.Writer
	packed   bytes.Buffer // a small archive
	buffer   []byte
	size     int64
	entries  int
	included map[string]bool // of mountPoints
}

// pack returns a small archive that has a file or directory under a name.
func pack(tree Tree, source, name string, mountPoints []string) ([]byte, error) {
	p := &packer{tree: tree, mountPoints: mountPoints}
	return p.compress(func() error { return p.addAll(source, name) })
}

// packEmpty returns the archive of an empty directory.
func packEmpty(mode, uid, gid int64) ([]byte, error) {
	p := &packer{}
	return p.compress(func() error {
		return p.out.WriteHeader(&tar.Header{Typeflag: tar.TypeDir, Name: "./", Mode: mode, Uid: int(uid), Gid: int(gid)})
	})
}

// packLarge writes the plain archive of a directory.
func packLarge(w io.Writer, tree LargeTree, dir string, mountPoints []string) error {
	buffered := bufio.NewWriterSize(w, 1<<20)
	p := &packer{tree: tree, large: tree, mountPoints: mountPoints, out: tar.NewWriter(buffered)}
	if err := p.addAll(dir, "."); err != nil {
		return err
	}
	return errors.Join(p.out.Close(), buffered.Flush())
}

func (p *packer) compress(add func() error) ([]byte, error) {
	compressed, _ := gzip.NewWriterLevel(&p.packed, gzip.BestCompression) // the level is valid
	p.out = tar.NewWriter(compressed)
	if err := add(); err != nil {
		return nil, err
	}
	if err := errors.Join(p.out.Close(), compressed.Close()); err != nil {
		return nil, err
	}
	return p.packed.Bytes(), p.checkLimits(0)
}

// checkLimits is called before a file of some size is added.
func (p *packer) checkLimits(next int64) error {
	exceeds := func(l upload.Limits) bool { return p.size+next > l.Bytes || p.entries > l.Entries }
	switch {
	case p.large != nil && exceeds(upload.Large):
		return errTooLargeForImage
	case p.large == nil && (exceeds(upload.Small) || next > maxSmallFile || p.packed.Len()+len(archiveKey) > v1.MaxData):
		return errTooLarge
	}
	return nil
}

func (p *packer) addAll(source, name string) error {
	p.buffer, p.included = make([]byte, 32<<10), map[string]bool{}
	top, err := p.tree.Stat(source)
	if err != nil {
		return unreadable(name, err)
	}
	if err := p.add(source, name); err != nil {
		return err
	}
	for _, missing := range p.mountPoints { // runc could not make them in a read-only mount
		isInAnother := slices.ContainsFunc(p.mountPoints, func(dir string) bool { return strings.HasPrefix(missing, dir+"/") })
		if p.included[missing] || isInAnother {
			continue
		}
		if err := p.write(&tar.Header{Typeflag: tar.TypeDir, Name: missing + "/"}, top, nil); err != nil {
			return err
		}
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
	case !info.Mode().IsRegular(): // a socket or a pipe has no data, and works only on this machine
		return nil
	}
	if err := p.checkLimits(info.Size()); err != nil {
		return err
	}
	h := &tar.Header{Typeflag: tar.TypeReg, Name: name, Size: info.Size()}
	if p.large == nil {
		data, err := p.tree.ReadFile(source)
		if err != nil {
			return unreadable(name, err)
		}
		h.Size = int64(len(data))
		return p.write(h, info, bytes.NewReader(data))
	}
	f, err := p.large.Open(source, info.Size())
	if err != nil {
		return unreadable(name, err)
	}
	defer f.Close()
	return p.write(h, info, f)
}

func (p *packer) addDir(source, name string, info fs.FileInfo) error {
	if err := p.write(&tar.Header{Typeflag: tar.TypeDir, Name: name + "/"}, info, nil); err != nil {
		return err
	}
	links, keepsLinks := p.tree.(LinkTree)
	if keepsLinks {
		links.NeedDir(source, info.Mode())
	}
	if slices.Contains(p.mountPoints, name) {
		p.included[name] = true
		return nil
	}
	entries, err := visible(p.tree, source)
	if err != nil {
		return unreadable(name, err)
	}
	for _, e := range entries {
		from, to := filepath.Join(source, e.Name()), path.Join(name, e.Name())
		switch {
		case e.Name() == ".git":
		case e.Type() == fs.ModeSymlink && keepsLinks && !slices.Contains(p.mountPoints, to):
			err = p.addLink(links, from, to, info)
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
func (p *packer) addLink(links LinkTree, source, name string, dir fs.FileInfo) error {
	target, err := links.ReadLink(source)
	if err != nil {
		return unreadable(name, err)
	}
	return p.write(&tar.Header{Typeflag: tar.TypeSymlink, Name: name, Linkname: filepath.ToSlash(target)}, dir, nil)
}

func (p *packer) write(h *tar.Header, info fs.FileInfo, content io.Reader) error {
	h.Mode = int64(osfile.ModeFromWindows(info.Mode()).Perm())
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
	if h.Size > 0 {
		if n, err := io.CopyBuffer(p.out, io.LimitReader(content, h.Size), p.buffer); err != nil || n < h.Size {
			return unreadable(h.Name, cmp.Or(err, upload.ErrChanged))
		}
	}
	return p.checkLimits(0)
}

func unreadable(name string, err error) error {
	return fmt.Errorf("cannot be included: %s: %w", name, osfile.Cause(err))
}
