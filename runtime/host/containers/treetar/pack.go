// Package treetar copies a file or tree as a tar archive between two places that do not trust each other: it neither reads nor writes outside of
// them, whatever names and links there are. The root of the archive has the name ".". Files, directories and symbolic links keep their mode and time.
// Each hard link becomes a file. Sockets are left out, and devices and pipes are in the archive but not unpacked. Of /proc and /sys inside a tree
// there is only the empty directory.
package treetar

import (
	"archive/tar"
	"bufio"
	"bytes"
	"context"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"os"
	"path"
	"path/filepath"

	"warren.io/warren/runtime/internal/osfile"
)

// Pack writes the file or tree with a name in root.
func Pack(ctx context.Context, root *os.Root, name string, to io.Writer) error {
	out := bufio.NewWriterSize(to, bufferSize)
	p := &packer{ctx: ctx, root: root, tar: tar.NewWriter(out), buf: make([]byte, bufferSize)}
	if err := p.add(name, "."); err != nil {
		return err
	}
	return errors.Join(p.tar.Close(), out.Flush())
}

// Stream returns a directory as an archive. Closing it early stops the packing.
func Stream(ctx context.Context, dir string) (io.ReadCloser, error) {
	root, err := os.OpenRoot(dir)
	if err != nil {
		return nil, err
	}
	from, to := io.Pipe()
	go func() {
		defer func() { _ = root.Close() }()
		_ = to.CloseWithError(Pack(ctx, root, ".", to)) // nil means the end
	}()
	return from, nil
}

type packer struct {
	ctx   context.Context
	root  *os.Root
	tar   *tar.Writer
	begin bytes.Buffer // of the present file
	buf   []byte
}

// bufferSize is large, since each write may cost a system call or a message.
const bufferSize = 256 << 10

// add writes a file or tree. as is its name in the archive.
func (p *packer) add(name, as string) error {
	if err := p.ctx.Err(); err != nil {
		return err
	}
	info, err := p.root.Lstat(name)
	if err != nil {
		return ignoreGone(as, err)
	}
	switch {
	case info.Mode()&fs.ModeSocket != 0:
		return nil
	case info.Mode().IsRegular():
		return p.file(name, as)
	}
	link := ""
	if info.Mode()&fs.ModeSymlink != 0 {
		if link, err = p.root.Readlink(name); err != nil {
			return ignoreGone(as, err)
		}
	}
	if err := p.header(info, as, link, 0); err != nil || !info.IsDir() {
		return err
	}
	return p.directory(name, as)
}

// ignoreGone ignores files that disappear while a tree is read.
func ignoreGone(as string, err error) error {
	if as != "." && errors.Is(err, fs.ErrNotExist) {
		return nil
	}
	return err
}

func (p *packer) header(info fs.FileInfo, as, link string, size int64) error {
	h, err := tar.FileInfoHeader(info, filepath.ToSlash(link))
	if err != nil {
		return err
	}
	h.Mode = int64(osfile.ModeFromWindows(fs.FileMode(h.Mode)))
	h.Name, h.Size, h.Uname, h.Gname, h.Format = as, size, "", "", tar.FormatPAX
	return p.tar.WriteHeader(h)
}

// directory reads the entries in portions, so that a large directory takes little memory.
func (p *packer) directory(name, as string) error {
	d, err := p.root.Open(name)
	if err != nil {
		return ignoreGone(as, err)
	}
	defer func() { _ = d.Close() }()
	if as != "." && kernels(d) {
		return nil
	}
	for {
		entries, err := d.ReadDir(1000)
		for _, e := range entries {
			if err := p.add(path.Join(name, e.Name()), path.Join(as, e.Name())); err != nil {
				return err
			}
		}
		if errors.Is(err, io.EOF) {
			return nil
		}
		if err != nil {
			return err
		}
	}
}

const (
	// small files are read before their size is written: those in /proc and /sys have size 0, or a wrong one.
	small = 64 << 10
	// unsized is how much to read of a file with size 0.
	unsized = 16 << 20
)

// file writes as many bytes as the file had when it was opened, whatever happens to it meanwhile.
func (p *packer) file(name, as string) error {
	f, err := p.root.Open(name)
	if err != nil {
		return ignoreGone(as, err)
	}
	defer func() { _ = f.Close() }()
	info, err := f.Stat()
	if err != nil {
		return err
	}
	if !info.Mode().IsRegular() {
		return fmt.Errorf("%s was replaced while it was being read", name)
	}
	size, first := info.Size(), int64(small)
	if size == 0 {
		first = unsized
	}
	p.begin.Reset()
	n, err := p.begin.ReadFrom(&stoppable{p.ctx, io.LimitReader(f, first)})
	if err != nil {
		return err
	}
	if n < first || size < n {
		size = n
	}
	if err := p.header(info, as, "", size); err != nil {
		return err
	}
	if _, err := p.tar.Write(p.begin.Bytes()); err != nil {
		return err
	}
	rest, err := io.CopyBuffer(p.tar, &stoppable{p.ctx, io.LimitReader(f, size-n)}, p.buf)
	if err == nil && n+rest < size {
		err = fmt.Errorf("%s shrank while it was being read", name)
	}
	return err
}

// stoppable ends a long copy when its context ends.
type stoppable struct {
	ctx context.Context
	io.Reader
}

// Read implements io.Reader.
func (s *stoppable) Read(b []byte) (int, error) {
	if err := s.ctx.Err(); err != nil {
		return 0, err
	}
	return s.Reader.Read(b)
}
