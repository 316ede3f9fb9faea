// Package volumetar converts tar archives and directories to backups of volumes, and backups to tar archives, as streams.
//
//	src := volumebackup.Source{About: about, Blocks: blocks} // First continues a transfer, if the same input is read from its start
//	totals, err := volumetar.FromTar(ctx, w, src, archive, nil) // plain, gzip or zstd
//	totals, err := volumetar.FromDir(ctx, w, src, dir)
//	totals, err := volumetar.FromPath(ctx, w, src, name, nil)   // a directory, or a file or pipe with an archive
//
//	r, err := volumebackup.OpenWithKey(backup, blocks.Key())
//	totals, err := volumetar.ToTar(ctx, w, r, tempDir)
//
// Numeric owners, modes, modification times, links and extended attributes are kept, also those of the root. After an error the output has no
// end, so neither a restore nor FromTar accepts it.
package volumetar

import (
	"archive/tar"
	"context"
	"fmt"
	"io"
	"io/fs"
	"os"
	"path/filepath"

	"warren.io/warren/runtime/internal/osfile"
	"warren.io/warren/runtime/volumebackup"
)

// The types of files in a mode of Linux.
const (
	typeMask    = 0o170000
	typeFIFO    = 0o010000
	typeChar    = 0o020000
	typeDir     = 0o040000
	typeBlock   = 0o060000
	typeRegular = 0o100000
	typeSymlink = 0o120000
	typeSocket  = 0o140000
)

var tarTypes = map[uint32]byte{
	typeFIFO: tar.TypeFifo, typeChar: tar.TypeChar, typeDir: tar.TypeDir, typeBlock: tar.TypeBlock, typeRegular: tar.TypeReg,
	typeSymlink: tar.TypeSymlink,
}

// xattrPrefix begins the PAX records with extended attributes.
const xattrPrefix = "SCHILY.xattr."

// FromPath calls FromDir for a directory, and FromTar for anything else.
func FromPath(ctx context.Context, w io.Writer, src volumebackup.Source, name string, root func(*Owner)) (volumebackup.Totals, error) {
	if info, err := os.Stat(name); err == nil && info.IsDir() {
		return FromDir(ctx, w, src, name)
	}
	f, err := os.Open(name)
	if err != nil {
		return volumebackup.Totals{}, err
	}
	defer f.Close()
	return FromTar(ctx, w, src, f, root)
}

// FromDir writes a backup of a directory, which must not change meanwhile. On systems other than Linux, hard links become copies and extended
// attributes are left out; on Windows, root owns everything.
func FromDir(ctx context.Context, w io.Writer, src volumebackup.Source, dir string) (volumebackup.Totals, error) {
	info, err := os.Stat(dir)
	if err == nil && !info.IsDir() {
		err = fmt.Errorf("%s is not a directory", dir)
	}
	if err == nil {
		src.Dir, err = filepath.EvalSymlinks(dir)
	}
	if err != nil {
		return volumebackup.Totals{}, err
	}
	return writeDir(ctx, w, src)
}

// writeDirPortably needs only what every system has.
func writeDirPortably(ctx context.Context, w io.Writer, src volumebackup.Source) (volumebackup.Totals, error) {
	return src.WriteFrom(ctx, w, func(to volumebackup.Sink) error {
		im := newImporter(ctx, to, src.About.Created)
		err := filepath.WalkDir(src.Dir, func(file string, d fs.DirEntry, err error) error {
			if err != nil || d.Type()&fs.ModeSocket != 0 {
				return err
			}
			return im.addLocal(src.Dir, file)
		})
		if err != nil {
			return err
		}
		return im.finish()
	})
}

func (im *importer) addLocal(top, file string) error {
	info, err := os.Lstat(file)
	if err != nil {
		return err
	}
	target := ""
	if info.Mode()&fs.ModeSymlink != 0 {
		if target, err = os.Readlink(file); err != nil {
			return err
		}
	}
	h, err := tar.FileInfoHeader(info, filepath.ToSlash(target))
	if err != nil {
		return fmt.Errorf("%s: %w", file, err)
	}
	if h.Name, err = filepath.Rel(top, file); err != nil {
		return err
	}
	h.Name, h.Mode = filepath.ToSlash(h.Name), int64(osfile.ModeFromWindows(fs.FileMode(h.Mode)))
	if !info.Mode().IsRegular() {
		return im.add(h, nil)
	}
	f, err := os.Open(file)
	if err != nil {
		return err
	}
	defer f.Close()
	return im.add(h, f)
}
