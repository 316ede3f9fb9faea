package deltas

import (
	"archive/tar"
	"io"
	"slices"

	"github.com/opencontainers/go-digest"
)

// File is a blob in an archive.
type File struct {
	Blob
	Start int64 // of its data in the archive
}

// Files returns some files of a plain tar archive. It leaves the judgement of anything else to the importer.
func Files(archive *io.SectionReader, isWanted func(*tar.Header) bool) (all []File) {
	in := io.NewSectionReader(archive, 0, archive.Size())
	for files := tar.NewReader(in); ; {
		h, err := files.Next()
		if err != nil {
			return all
		}
		if !isWanted(h) {
			continue
		}
		start, _ := in.Seek(0, io.SeekCurrent)
		sum, err := digest.FromReader(files)
		if end, _ := in.Seek(0, io.SeekCurrent); err != nil || end != start+h.Size { // truncated or sparse
			return nil
		}
		all = append(all, File{Blob{sum, h.Size, io.NewSectionReader(archive, start, h.Size)}, start})
	}
}

// MayBeLayer reports whether a file of an image archive is worth a delta. Each tool has its own names for layers.
func MayBeLayer(h *tar.Header) bool { return h.Size >= MinLayer }

// Bases returns what may be the layers of some archives, each once.
func Bases(archives []*io.SectionReader) (all []Blob) {
	for _, archive := range archives {
		for _, f := range Files(archive, MayBeLayer) {
			if !slices.ContainsFunc(all, func(b Blob) bool { return b.Digest == f.Digest }) {
				all = append(all, f.Blob)
			}
		}
	}
	return all
}
