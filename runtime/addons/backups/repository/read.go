package repository

import (
	"context"
	"fmt"
	"io"

	"warren.io/warren/runtime/host/volumes/blocks"
	"warren.io/warren/runtime/volumebackup"
)

// maxTreeSize is the most metadata that a backup has: some ten million files.
const maxTreeSize = 1 << 30

// openBackup is a backup whose tree was read.
type openBackup struct {
	*packReader
	files []file
}

func (r *Repository) open(ctx context.Context, b Backup, path string) (*openBackup, error) {
	f, err := r.folder(b.Series, b.upload.key)
	if err != nil {
		return nil, err
	}
	m, err := f.readManifest(ctx, b.upload)
	if err != nil {
		return nil, err
	}
	o, err := f.readTree(ctx, b.upload, m)
	if err != nil {
		return nil, err
	}
	o.files, err = selectPath(o.files, path)
	return o, err
}

func (f *folder) readTree(ctx context.Context, u upload, m *manifest) (*openBackup, error) {
	invalid := func(err error) error {
		return &Damage{Object: f.root(u, manifestSuffix), Err: fmt.Errorf("has an invalid tree: %w", err)}
	}
	o := &openBackup{packReader: f.newPackReader(ctx, m.Packs.all())}
	p := newParser(m.Tree)
	extents := p.extents()
	if p.Err != nil || !o.has(extents) {
		return nil, invalid(errFormat)
	}
	var tree []byte
	err := o.each(ctx, extents, func(data []byte) error {
		if tree = append(tree, data...); len(tree) > maxTreeSize {
			return invalid(errFormat)
		}
		return nil
	})
	if err != nil {
		return nil, err
	}
	if o.files, err = decodeTree(tree); err != nil {
		return nil, invalid(err)
	}
	if !o.has(o.extents()) {
		return nil, invalid(errFormat)
	}
	return o, nil
}

func (o *openBackup) extents() (all []extent) {
	for _, f := range o.files {
		all = append(all, f.extents...)
	}
	return all
}

// eachFile calls do for each entry, which has to read its content from the stream.
func (o *openBackup) eachFile(ctx context.Context, do func(*file, *blockStream) error) error {
	s := o.stream(ctx, o.extents())
	defer s.close()
	for i := range o.files {
		if err := ctx.Err(); err != nil {
			return err
		}
		if err := do(&o.files[i], s); err != nil {
			return err
		}
	}
	return nil
}

// content passes the data of the next file to a function, without its holes.
func (s *blockStream) content(f *file, write func(offset int64, data []byte) error) error {
	var offset int64
	for _, e := range f.extents {
		if e.pack == 0 {
			offset += int64(e.count) * blockSize
			continue
		}
		for e.count > 0 {
			data, count, err := s.next(e.count)
			if err != nil {
				return fmt.Errorf("read %.200q: %w", f.Path, err)
			}
			if err := write(offset, data[:min(int64(len(data)), f.Size-offset)]); err != nil {
				return err
			}
			offset += int64(count) * blockSize
			e.count -= count
		}
	}
	return nil
}

var zeros [blockSize]byte

// copyTo writes the next file, with zeros for its holes.
func (s *blockStream) copyTo(w io.Writer, f *file) error {
	var written int64
	write := func(offset int64, data []byte) error {
		for ; written < offset; written += blockSize {
			if err := s.ctx.Err(); err != nil {
				return err
			}
			if _, err := w.Write(zeros[:min(blockSize, offset-written)]); err != nil {
				return err
			}
		}
		written = offset + int64(len(data))
		if len(data) == 0 {
			return nil
		}
		_, err := w.Write(data)
		return err
	}
	if err := s.content(f, write); err != nil {
		return err
	}
	return write(f.Size, nil)
}

// WriteFile writes the content of a regular file. If the backup lacks it, the error matches fs.ErrNotExist.
func (r *Repository) WriteFile(ctx context.Context, b Backup, path string, w io.Writer) error {
	o, err := r.open(ctx, b, path)
	if err != nil {
		return err
	}
	o.files = o.files[len(o.files)-1:]
	if f := o.files[0]; f.Path != cleanPath(path) || f.kind() != blocks.TypeFile {
		return fmt.Errorf("%q is not a regular file", path)
	}
	return o.eachFile(ctx, func(f *file, s *blockStream) error { return s.copyTo(w, f) })
}

// ExtractOptions are the options of Extract.
type ExtractOptions struct {
	// Path selects a part of the backup, as in Walk.
	Path string
	// Room is called before each write with its size, unless it is nil. An error ends the extraction.
	Room func(bytes int64) error
}

// Extract restores a backup with all metadata into an empty directory. It needs Linux, and the right to set the owners.
// The caller has to sync the result.
func (r *Repository) Extract(ctx context.Context, b Backup, dir string, o ExtractOptions) error {
	return volumebackup.Unpack(dir, func(to volumebackup.Sink) error {
		if o.Room != nil {
			to = roomSink{to, o.Room}
		}
		return r.Walk(ctx, b, o.Path, to)
	})
}

type roomSink struct {
	volumebackup.Sink
	room func(int64) error
}

// Data implements volumebackup.Sink.
func (s roomSink) Data(path string, offset int64, data []byte) error {
	if err := s.room(int64(len(data))); err != nil {
		return err
	}
	return s.Sink.Data(path, offset, data)
}
