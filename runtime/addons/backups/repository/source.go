package repository

import (
	"bytes"
	"context"
	"fmt"
	"io"
	"time"

	"warren.io/warren/runtime/host/volumes/blocks"
)

const blockSize = blocks.Size

type hash = blocks.Hash

// Source is the content of a backup.
type Source = blocks.Source

func filesOf(index *blocks.Index) []file {
	files := make([]file, len(index.Entries))
	for i, e := range index.Entries {
		f := &files[i]
		f.Path, f.link = e.Path, e.Link
		f.ModTime = time.Unix(e.Mtime.Sec, e.Mtime.Nsec)
		if e.Link != "" {
			continue
		}
		f.Mode, f.UID, f.GID = e.Mode, e.UID, e.GID
		f.Size, f.Device, f.Target = e.Size, e.Device, e.Target
		f.Xattrs = convertXattrs[string](e.Xattrs)
		f.hashes, f.stamp = e.Blocks, e.Stamp
	}
	return files
}

func (f *file) indexEntry() *blocks.Entry {
	return &blocks.Entry{
		Path: f.Path, Link: f.link, Mode: f.Mode, UID: f.UID, GID: f.GID, Size: f.Size, Device: f.Device,
		Mtime: blocks.Time{Sec: f.ModTime.Unix(), Nsec: int64(f.ModTime.Nanosecond())}, Target: f.Target,
		Xattrs: convertXattrs[[]byte](f.Xattrs), Stamp: f.stamp, Blocks: f.hashes,
	}
}

func convertXattrs[To, From string | []byte](from map[string]From) map[string]To {
	if len(from) == 0 {
		return nil
	}
	to := make(map[string]To, len(from))
	for name, value := range from {
		to[name] = To(value)
	}
	return to
}

// Stream is a file whose content a function writes.
type Stream struct {
	Name  string // may have slashes
	Write func(io.Writer) error
}

// Streams returns a source of files that belong to root and have no times. They keep their order.
func Streams(files ...Stream) Source {
	return func(_ context.Context, o blocks.Options) (blocks.Result, error) {
		at := time.Now()
		entries := []*blocks.Entry{{Mode: blocks.TypeDir | 0o700}}
		dirs := map[string]bool{}
		for _, stream := range files {
			for i, c := range stream.Name {
				if dir := stream.Name[:i]; c == '/' && !dirs[dir] {
					dirs[dir] = true
					entries = append(entries, &blocks.Entry{Path: dir, Mode: blocks.TypeDir | 0o700})
				}
			}
			w := &splitter{Options: o, entry: &blocks.Entry{Path: stream.Name, Mode: blocks.TypeFile | 0o600}}
			err := stream.Write(w)
			w.flush()
			if w.err == nil {
				w.entry.Blocks, w.err = w.hashes.Finish()
			}
			if w.err != nil {
				return blocks.Result{}, w.err
			}
			if err != nil {
				return blocks.Result{}, fmt.Errorf("%s: %w", stream.Name, err)
			}
			entries = append(entries, w.entry)
		}
		return blocks.Result{Index: &blocks.Index{Entries: entries}, Changed: true, At: at}, nil
	}
}

// splitter cuts a stream into blocks.
type splitter struct {
	blocks.Options
	entry  *blocks.Entry
	hashes blocks.Editor
	block  []byte
	err    error
}

func (s *splitter) Write(data []byte) (written int, err error) {
	for written < len(data) && s.err == nil {
		n := min(len(data)-written, blockSize-len(s.block))
		s.block = append(s.block, data[written:][:n]...)
		written += n
		if len(s.block) == blockSize {
			s.flush()
		}
	}
	return written, s.err
}

func (s *splitter) flush() {
	if !bytes.Equal(s.block, zeros[:len(s.block)]) {
		b := blocks.Block{Number: s.entry.Size / blockSize, Hash: s.Key.Sum(s.block), Data: s.block}
		s.hashes.Set(b.Number, b.Hash)
		s.err = s.Sink(b)
	}
	s.entry.Size += int64(len(s.block))
	s.block = s.block[:0]
}
