package repository

import (
	"archive/tar"
	"bufio"
	"context"
	"errors"
	"fmt"
	"io"

	"warren.io/warren/runtime/host/volumes/blocks"
)

var tarTypes = map[uint32]byte{
	blocks.TypePipe: tar.TypeFifo, blocks.TypeChar: tar.TypeChar, blocks.TypeDir: tar.TypeDir,
	blocks.TypeBlock: tar.TypeBlock, blocks.TypeFile: tar.TypeReg, blocks.TypeSymlink: tar.TypeSymlink,
}

// WriteTar writes what Walk selects as a tar archive in PAX format, with names that begin with "./".
// Holes become zeros, and sockets are left out. It needs no temporary files.
func (r *Repository) WriteTar(ctx context.Context, b Backup, path string, w io.Writer) error {
	o, err := r.open(ctx, b, path)
	if err != nil {
		return err
	}
	out := bufio.NewWriterSize(w, 64<<10)
	archive := tar.NewWriter(out)
	err = o.eachFile(ctx, func(f *file, s *blockStream) error {
		if _, ok := tarTypes[f.kind()]; !ok {
			return nil
		}
		if err := archive.WriteHeader(f.tarHeader()); err != nil {
			return fmt.Errorf("%.200q: %w", f.Path, err)
		}
		if f.link != "" {
			return nil
		}
		return s.copyTo(archive, f)
	})
	if err != nil {
		return err
	}
	return errors.Join(archive.Close(), out.Flush())
}

func (f *file) tarHeader() *tar.Header {
	h := &tar.Header{
		Format: tar.FormatPAX, Typeflag: tarTypes[f.kind()], Name: "./" + f.Path, Linkname: f.Target, Size: f.Size,
		Mode: int64(f.Mode &^ blocks.TypeMask), Uid: int(f.UID), Gid: int(f.GID), ModTime: f.ModTime,
		Devmajor:   int64(f.Device>>8&0xfff | f.Device>>32&0xfffff000),
		Devminor:   int64(f.Device&0xff | f.Device>>12&0xffffff00),
		PAXRecords: map[string]string{},
	}
	for name, value := range f.Xattrs {
		h.PAXRecords["SCHILY.xattr."+name] = value
	}
	switch {
	case f.link != "":
		h.Typeflag, h.Linkname, h.Size = tar.TypeLink, "./"+f.link, 0
	case f.kind() == blocks.TypeDir && f.Path != "":
		h.Name += "/"
	}
	return h
}
