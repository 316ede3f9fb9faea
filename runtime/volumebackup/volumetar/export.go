package volumetar

import (
	"archive/tar"
	"bufio"
	"bytes"
	"context"
	"errors"
	"fmt"
	"io"
	"os"
	"time"

	"warren.io/warren/runtime/volumebackup"
)

// maxInMemory is how much of a file is held in memory until its metadata arrives.
const maxInMemory = 4 << 20

// ToTar writes the rest of a backup as a plain tar archive in PAX format, with names that begin with "./". Directories follow their content,
// holes become zeros, and sockets are left out.
//
// Tar has the metadata of a file before its data, and a backup after it. So large files pass, one at a time, through a temporary file in tempDir
// ("" for the system's), which needs room for the largest.
func ToTar(ctx context.Context, w io.Writer, r *volumebackup.Reader, tempDir string) (volumebackup.Totals, error) {
	out := bufio.NewWriterSize(w, chunkSize)
	ex := &exporter{ctx: ctx, to: tar.NewWriter(out), tempDir: tempDir, owners: map[string]owner{}}
	t, err := r.Walk(ctx, ex)
	if err == nil && ex.path != "" {
		err = fmt.Errorf("%.200q is incomplete", ex.path)
	}
	if err = errors.Join(err, ex.reset()); err == nil {
		err = errors.Join(ex.to.Close(), out.Flush())
	}
	if err != nil {
		return t, fmt.Errorf("write archive: %w", err)
	}
	return t, nil
}

// exporter is a Sink that writes an archive.
type exporter struct {
	ctx     context.Context
	to      *tar.Writer
	tempDir string
	owners  map[string]owner // of files; some programs apply the header of a hard link, so it has to repeat them

	// The file whose data is arriving, in memory or in spool.
	path   string
	size   int64 // so far
	memory bytes.Buffer
	spool  *os.File
}

type owner struct {
	mode, uid, gid uint32
	modTime        time.Time
}

// Dir implements volumebackup.Sink.
func (*exporter) Dir(string) error { return nil }

// expect checks that a file arrives in one piece and in order, as in the backup of a directory.
func (ex *exporter) expect(path string, offset int64) error {
	if ex.path != "" && ex.path != path || offset < ex.size {
		return fmt.Errorf("the data of %.200q is out of order", ex.path)
	}
	ex.path = path
	return nil
}

// Data implements volumebackup.Sink.
func (ex *exporter) Data(path string, offset int64, data []byte) error {
	if err := ex.expect(path, offset); err != nil {
		return err
	}
	end := offset + int64(len(data))
	if ex.spool == nil && end > maxInMemory {
		if err := ex.startSpool(); err != nil {
			return err
		}
	}
	var err error
	if ex.spool != nil {
		_, err = ex.spool.WriteAt(data, offset)
	} else {
		err = ex.write(&ex.memory, offset-ex.size, data)
	}
	ex.size = end
	return err
}

func (ex *exporter) startSpool() (err error) {
	if ex.spool, err = os.CreateTemp(ex.tempDir, ".warren-export-"); err != nil {
		return err
	}
	_ = os.Remove(ex.spool.Name()) // so that a kill leaves nothing behind; Windows refuses, see reset
	_, err = ex.spool.WriteAt(ex.memory.Bytes(), 0)
	return err
}

// write writes a hole and the data after it.
func (ex *exporter) write(w io.Writer, hole int64, data []byte) error {
	for ; hole > 0; hole -= chunkSize {
		if err := ex.ctx.Err(); err != nil {
			return err
		}
		if _, err := w.Write(zeros[:min(hole, chunkSize)]); err != nil {
			return err
		}
	}
	if len(data) == 0 {
		return nil
	}
	_, err := w.Write(data)
	return err
}

// End implements volumebackup.Sink.
func (ex *exporter) End(e volumebackup.Entry) error {
	if err := ex.expect(e.Path, e.Size); err != nil {
		return err
	}
	if err := ex.writeHeader(e); err != nil {
		return err
	}
	var held io.Reader = &ex.memory
	if ex.spool != nil {
		held = io.NewSectionReader(ex.spool, 0, ex.size)
	}
	if _, err := io.Copy(ex.to, held); err != nil {
		return err
	}
	if err := ex.write(ex.to, e.Size-ex.size, nil); err != nil {
		return err
	}
	return ex.reset()
}

// reset forgets the present file.
func (ex *exporter) reset() (err error) {
	if ex.spool != nil {
		err = ex.spool.Close()
		_ = os.Remove(ex.spool.Name()) // it still exists only on Windows
	}
	ex.path, ex.size, ex.spool = "", 0, nil
	ex.memory.Reset()
	return err
}

// Link implements volumebackup.Sink.
func (ex *exporter) Link(path, target string) error {
	o := ex.owners[target]
	h := o.header(path)
	h.Typeflag, h.Linkname = tar.TypeLink, "./"+target
	return ex.to.WriteHeader(h)
}

func (o owner) header(path string) *tar.Header {
	return &tar.Header{Format: tar.FormatPAX, Name: "./" + path, Mode: int64(o.mode & 0o7777), Uid: int(o.uid), Gid: int(o.gid), ModTime: o.modTime}
}

func (ex *exporter) writeHeader(e volumebackup.Entry) error {
	kind := e.Mode & typeMask
	if kind == typeSocket {
		return nil
	}
	o := owner{e.Mode, e.UID, e.GID, e.ModTime}
	ex.owners[e.Path] = o
	h := o.header(e.Path)
	h.Typeflag, h.Size, h.Linkname, h.PAXRecords = tarTypes[kind], e.Size, e.Target, map[string]string{}
	h.Devmajor, h.Devminor = int64(e.Device>>8&0xfff|e.Device>>32&0xfffff000), int64(e.Device&0xff|e.Device>>12&0xffffff00)
	if kind == typeDir && e.Path != "" {
		h.Name += "/"
	}
	for name, value := range e.Xattrs {
		h.PAXRecords[xattrPrefix+name] = value
	}
	if err := ex.to.WriteHeader(h); err != nil {
		return fmt.Errorf("%.200q: %w", e.Path, err)
	}
	return nil
}
