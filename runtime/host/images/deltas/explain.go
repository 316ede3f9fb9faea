package deltas

import (
	"archive/tar"
	"bytes"
	"context"
	"debug/elf"
	"fmt"
	"io"
	"path"
	"slices"
	"sort"
	"strings"

	"github.com/klauspost/compress/flate"
)

// IsPoor reports whether an update that costs so many bytes of a layer deserves an explanation.
func IsPoor(cost, layer int64) bool { return cost >= 64<<10 && cost > layer/5 }

// Explain names the file that costs the most in a delta to a layer, and what helps. It returns "" if it cannot tell.
func (e *Encoder) Explain(ctx context.Context, layer Blob, bases []Blob) string {
	archive, err := e.expand(ctx, layer, Tar)
	if isBeyondNodes(err) {
		return "nodes cannot afford the window of its compression; push it with gzip, or with zstd at a level below 20"
	}
	if err != nil {
		return ""
	}
	known := map[uint64]bool{}
	for _, b := range bases {
		if base, err := e.expand(ctx, b, Tar); err == nil {
			for _, c := range base.chunks {
				known[c.hash] = true
			}
		}
	}
	name, data, cost := archive.costliestFile(ctx, known)
	switch {
	case data == nil:
		return ""
	case cost < layer.Size/20:
		return fmt.Sprintf("no single file is the cause, and %q costs the most; "+
			"keep the order of the files and pin the versions of dependencies", name)
	}
	return fmt.Sprintf("%q costs the most; %s", name, remedyFor(data))
}

// costliestFile returns the file whose chunks that are not known are the largest once they are compressed.
func (x *expansion) costliestFile(ctx context.Context, known map[uint64]bool) (name string, data *io.SectionReader, most int64) {
	in, buf := io.NewSectionReader(x.file, 0, x.size), make([]byte, 8<<10)
	compressor, _ := flate.NewWriter(io.Discard, flate.BestSpeed) // only a wrong level is an error
	for files := tar.NewReader(in); ctx.Err() == nil; {
		h, err := files.Next()
		if err != nil {
			break
		}
		if h.Size <= most {
			continue
		}
		start, _ := in.Seek(0, io.SeekCurrent)
		cost := &budget{left: 2 * x.size}
		compressor.Reset(cost)
		i := sort.Search(len(x.chunks), func(i int) bool { return x.chunks[i].offset > start }) - 1
		for at, end := start, start+h.Size; at < end; i++ {
			next := end
			if i+1 < len(x.chunks) {
				next = min(x.chunks[i+1].offset, end)
			}
			if i < 0 || !known[x.chunks[i].hash] {
				_, _ = io.CopyBuffer(compressor, io.NewSectionReader(x.file, at, next-at), buf)
			}
			at = next
		}
		if compressor.Close() == nil && cost.used > most {
			name, data, most = path.Join("/", h.Name), io.NewSectionReader(x.file, start, h.Size), cost.used
		}
	}
	return name, data, most
}

var (
	zipStart = []byte("PK\x03\x04")
	// compressedMagics begin files of gzip, zstd, xz and bzip2.
	compressedMagics = [][]byte{gzipMagic, zstdMagic, []byte("\xfd7zXZ"), []byte("BZh")}
)

// remedyFor says how a file would get a better delta. Compression is the usual obstacle: it spreads a small change
// over all that follows.
func remedyFor(file *io.SectionReader) string {
	head := make([]byte, 1<<10)
	_, _ = file.ReadAt(head, 0) // the zeros after a short file match nothing
	switch {
	case bytes.HasPrefix(head, zipStart):
		return "it is a zip or jar file, so unpack it into the image, or store its entries uncompressed (jar -0, zip -0)"
	case slices.ContainsFunc(compressedMagics, func(magic []byte) bool { return bytes.HasPrefix(head, magic) }):
		return "it is compressed, so put it into the image uncompressed"
	case bytes.HasPrefix(head, []byte(elf.ELFMAG)) && bytes.Contains(head, []byte("UPX!")):
		return "it is packed with UPX, so leave that step out"
	}
	if program, err := elf.NewFile(file); err == nil && slices.ContainsFunc(program.Sections, isCompressedSection) {
		if program.Section(".go.buildinfo") != nil {
			return "its debug sections are compressed, so build it with -ldflags='-s -w' or -ldflags=-compressdwarf=false"
		}
		return "its debug sections are compressed, so strip it, or link it with --compress-debug-sections=none"
	}
	return "much of it is new, and if that is a surprise, check that it is built reproducibly and is not compressed"
}

func isCompressedSection(s *elf.Section) bool {
	return s.Flags&elf.SHF_COMPRESSED != 0 || strings.HasPrefix(s.Name, ".zdebug_")
}
