package deltas

import (
	"io"
	"slices"

	"github.com/opencontainers/go-digest"

	"warren.io/warren/runtime/host/images/imagetar"
)

// File is a blob in an archive.
type File struct {
	Blob
	Start int64 // of its data in the archive
}

// FileOf hashes a file of an archive.
func FileOf(f imagetar.File) (File, error) {
	sum, err := digest.FromReader(f.Open())
	return File{Blob{sum, f.Size, f.Open()}, f.Start}, err
}

// Files returns some files of a plain tar archive. It leaves the judgement of anything else to the importer.
func Files(plain *io.SectionReader, isWanted func(imagetar.File) bool) (all []File) {
	archive, err := imagetar.Read(plain)
	if err != nil {
		return nil
	}
	for _, f := range archive.Files {
		if !isWanted(f) {
			continue
		}
		blob, err := FileOf(f)
		if err != nil {
			return nil
		}
		all = append(all, blob)
	}
	return all
}

// MayBeLayer reports whether a file of an image archive is worth a delta. Each tool has its own names for layers.
func MayBeLayer(f imagetar.File) bool { return f.Size >= MinLayer }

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
