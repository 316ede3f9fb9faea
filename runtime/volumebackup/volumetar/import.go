package volumetar

import (
	"archive/tar"
	"bufio"
	"bytes"
	"compress/gzip"
	"context"
	"errors"
	"fmt"
	"io"
	"maps"
	"math"
	"path"
	"slices"
	"strings"
	"time"

	"github.com/klauspost/compress/zstd"

	"warren.io/warren/runtime/volumebackup"
)

// chunkSize is how much of a file is read at once. A chunk of zeros becomes a hole.
const chunkSize = 64 << 10

var (
	zeros        [chunkSize]byte
	errTruncated = errors.New("the archive is truncated")
)

// FromTar writes a backup with the content of a tar archive, which may be compressed with gzip or zstd. Entries may come in any order. A directory
// that the archive does not list has mode 0755 and the owner of the entries, or root if those differ. If that is the top directory, root may
// change it, unless it is nil. FromTar refuses an archive without its end marker, and paths that are absolute, contain "..", or lead through a
// symbolic link.
func FromTar(ctx context.Context, w io.Writer, src volumebackup.Source, archive io.Reader, root func(*Owner)) (volumebackup.Totals, error) {
	plain, err := decompress(archive)
	if err != nil {
		return volumebackup.Totals{}, fmt.Errorf("read archive: %w", err)
	}
	defer plain.Close()
	in := bufio.NewReaderSize(plain, chunkSize)
	r := tar.NewReader(endlessReader{in})
	h, err := r.Next() // before anything is written
	if errors.Is(err, tar.ErrHeader) || errors.Is(err, errTruncated) {
		return volumebackup.Totals{}, errors.New("the input is not a tar archive (plain, gzip or zstd)")
	}
	return src.WriteFrom(ctx, w, func(to volumebackup.Sink) error {
		im := newImporter(ctx, to, src.About.Created)
		im.root = root
		for ; err == nil; h, err = r.Next() {
			if err := im.add(h, r); err != nil {
				return err
			}
		}
		if errors.Is(err, io.EOF) {
			err = checkRest(in)
		}
		if err != nil {
			return fmt.Errorf("read archive: %w", err)
		}
		return im.finish()
	})
}

func decompress(r io.Reader) (io.ReadCloser, error) {
	in := bufio.NewReaderSize(r, chunkSize)
	head, err := in.Peek(4)
	switch {
	case err != nil && !errors.Is(err, io.EOF):
		return nil, err
	case bytes.HasPrefix(head, []byte("\x1f\x8b\x08")):
		return gzip.NewReader(in)
	case string(head) == "\x28\xb5\x2f\xfd", string(head) == "\x50\x2a\x4d\x18": // pzstd begins with a skippable frame
		z, err := zstd.NewReader(in, zstd.WithDecoderConcurrency(1))
		if err != nil {
			return nil, err
		}
		return z.IOReadCloser(), nil
	}
	return io.NopCloser(in), nil
}

// endlessReader fails at the end of its input, which archive/tar would take for the end of the archive if it falls between two entries.
type endlessReader struct{ r io.Reader }

// Read implements io.Reader.
func (e endlessReader) Read(b []byte) (int, error) {
	n, err := e.r.Read(b)
	if errors.Is(err, io.EOF) || errors.Is(err, io.ErrUnexpectedEOF) {
		err = errTruncated
	}
	return n, err
}

// checkRest reads what follows the end marker, which verifies the checksum of a compressed archive.
func checkRest(r io.Reader) error {
	buf := make([]byte, chunkSize)
	for {
		n, err := r.Read(buf)
		switch {
		case !bytes.Equal(buf[:n], zeros[:n]):
			return errors.New("data follows the end of the archive")
		case errors.Is(err, io.EOF), errors.Is(err, gzip.ErrHeader), errors.Is(err, zstd.ErrMagicMismatch): // bsdtar pads after compressing
			return nil
		case err != nil:
			return err
		}
	}
}

// importer passes the entries of an archive to a Sink.
type importer struct {
	ctx     context.Context
	to      volumebackup.Sink
	created time.Time                     // for directories that are not listed
	dirs    map[string]volumebackup.Entry // they end last, since anything may follow in them
	files   map[string]seenFile
	buf     []byte
	root    func(*Owner)
	owners  map[Owner]bool // of the entries, without modes; two are enough
}

// Owner is the owner and the permissions of a directory.
type Owner struct{ UID, GID, Mode uint32 }

type seenFile struct{ regular, linked bool }

func newImporter(ctx context.Context, to volumebackup.Sink, created time.Time) *importer {
	return &importer{
		ctx: ctx, to: to, created: created, dirs: map[string]volumebackup.Entry{}, files: map[string]seenFile{}, buf: make([]byte, chunkSize),
		owners: map[Owner]bool{},
	}
}

// cleanName returns the path in the volume.
func cleanName(name string) (string, error) {
	if path.IsAbs(name) || slices.Contains(strings.Split(name, "/"), "..") {
		return "", errors.New("the path points outside the volume")
	}
	return path.Clean("/" + name)[1:], nil
}

func parent(name string) string { return name[:max(strings.LastIndexByte(name, '/'), 0)] }

// mkdirAll begins a directory and its parents, unless they have begun.
func (im *importer) mkdirAll(name string) error {
	if _, ok := im.dirs[name]; ok {
		return nil
	}
	if _, ok := im.files[name]; ok {
		return fmt.Errorf("%.200q is not a directory", name)
	}
	if name != "" {
		if err := im.mkdirAll(parent(name)); err != nil {
			return err
		}
	}
	im.dirs[name] = volumebackup.Entry{} // until it is listed
	return im.to.Dir(name)
}

func (im *importer) add(h *tar.Header, content io.Reader) error {
	const volumeLabel = 'V'
	if h.Typeflag == tar.TypeXGlobalHeader || h.Typeflag == volumeLabel {
		return nil
	}
	if err := im.addEntry(h, content); err != nil {
		return fmt.Errorf("%.200q: %w", h.Name, err)
	}
	return nil
}

func (im *importer) addEntry(h *tar.Header, content io.Reader) error {
	e, err := newEntry(h)
	if err != nil {
		return err
	}
	if len(im.owners) < 2 {
		im.owners[Owner{UID: e.UID, GID: e.GID}] = true
	}
	if h.Typeflag == tar.TypeDir {
		err := im.mkdirAll(e.Path)
		im.dirs[e.Path] = e
		return err
	}
	if err := im.mkdirAll(parent(e.Path)); err != nil {
		return err
	}
	if _, ok := im.dirs[e.Path]; ok {
		return errors.New("a directory has the same name")
	}
	if h.Typeflag == tar.TypeLink {
		return im.link(e.Path, h.Linkname)
	}
	regular := e.Mode&typeMask == typeRegular
	if old, again := im.files[e.Path]; again { // as after tar --append: the later one counts
		if old.regular != regular || old.linked { // a restore writes into the file that exists
			return errors.New("it replaces a hard link or a file of another type; unpack the archive and import the directory")
		}
		if regular {
			if err := im.to.End(volumebackup.Entry{Path: e.Path, Mode: typeRegular | 0o600}); err != nil { // truncates it
				return err
			}
		}
	}
	im.files[e.Path] = seenFile{regular: regular}
	if regular {
		if err := im.copyData(e, content); err != nil {
			return err
		}
	}
	return im.to.End(e)
}

func (im *importer) link(name, linkname string) error {
	target, err := cleanName(linkname)
	f, ok := im.files[target]
	if err != nil || !ok {
		return fmt.Errorf("it is a hard link to %.200q, which is not an earlier file of the archive", linkname)
	}
	if name == target { // tar was given the file twice
		return nil
	}
	f.linked = true
	im.files[name], im.files[target] = f, f
	return im.to.Link(name, target)
}

func (im *importer) copyData(e volumebackup.Entry, content io.Reader) error {
	for at := int64(0); at < e.Size; at += chunkSize {
		chunk := im.buf[:min(chunkSize, e.Size-at)]
		if _, err := io.ReadFull(content, chunk); err != nil {
			return err
		}
		if err := im.ctx.Err(); err != nil {
			return err
		}
		if bytes.Equal(chunk, zeros[:]) {
			continue
		}
		if err := im.to.Data(e.Path, at, chunk); err != nil {
			return err
		}
	}
	return nil
}

// finish ends the directories, each before its parent.
func (im *importer) finish() error {
	if err := im.mkdirAll(""); err != nil {
		return err
	}
	for _, name := range slices.Backward(slices.Sorted(maps.Keys(im.dirs))) {
		e := im.dirs[name]
		if e.Mode == 0 {
			e = im.unlisted(name)
		}
		if err := im.to.End(e); err != nil {
			return err
		}
	}
	return nil
}

// unlisted returns the entry of a directory that the archive does not list. Whoever owns all files has to be able to add more.
func (im *importer) unlisted(name string) volumebackup.Entry {
	var o Owner
	if len(im.owners) == 1 {
		o = slices.Collect(maps.Keys(im.owners))[0]
	}
	if o.Mode = 0o755; name == "" && im.root != nil {
		im.root(&o)
	}
	return volumebackup.Entry{Path: name, Mode: typeDir | o.Mode, UID: o.UID, GID: o.GID, ModTime: im.created}
}

func newEntry(h *tar.Header) (e volumebackup.Entry, err error) {
	e = volumebackup.Entry{Mode: uint32(h.Mode & 0o7777), UID: uint32(h.Uid), GID: uint32(h.Gid), ModTime: h.ModTime}
	if e.Path, err = cleanName(h.Name); err != nil {
		return e, err
	}
	if min(h.Uid, h.Gid) < 0 || int64(max(h.Uid, h.Gid)) >= math.MaxUint32 {
		return e, fmt.Errorf("invalid owner %d:%d", h.Uid, h.Gid)
	}
	switch h.Typeflag {
	case tar.TypeReg, tar.TypeCont, tar.TypeGNUSparse:
		e.Mode, e.Size = e.Mode|typeRegular, h.Size
	case tar.TypeDir:
		e.Mode |= typeDir
	case tar.TypeSymlink:
		e.Mode, e.Target = e.Mode|typeSymlink, h.Linkname
	case tar.TypeFifo:
		e.Mode |= typeFIFO
	case tar.TypeChar:
		e.Mode, e.Device = e.Mode|typeChar, device(h)
	case tar.TypeBlock:
		e.Mode, e.Device = e.Mode|typeBlock, device(h)
	case tar.TypeLink:
	default:
		return e, fmt.Errorf("unsupported entry type %q", h.Typeflag)
	}
	e.Xattrs = map[string]string{}
	for key, value := range h.PAXRecords {
		if name, ok := strings.CutPrefix(key, xattrPrefix); ok && isPortableXattr(name) {
			e.Xattrs[name] = value
		}
	}
	return e, nil
}

// device returns a device number as Linux encodes it.
func device(h *tar.Header) uint64 {
	major, minor := uint64(h.Devmajor), uint64(h.Devminor)
	return major&0xfff<<8 | major&0xfffff000<<32 | minor&0xff | minor&0xffffff00<<12
}

// isPortableXattr reports whether an attribute means something on another Linux machine. Those of macOS and SELinux do not.
func isPortableXattr(name string) bool {
	switch space, _, _ := strings.Cut(name, "."); space {
	case "user", "trusted", "security":
		return name != "security.selinux" && !strings.HasPrefix(name, "trusted.SGI_ACL_")
	}
	return strings.HasPrefix(name, "system.posix_acl_")
}
