// Package imagetar reads the files of an image archive in place, in any order.
package imagetar

import (
	"archive/tar"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"path"
	"strings"
)

// File is a regular file in an archive.
type File struct {
	Name        string // clean
	Start, Size int64  // of its data in the archive

	archive io.ReaderAt
}

// Open returns the content of the file.
func (f File) Open() *io.SectionReader { return io.NewSectionReader(f.archive, f.Start, f.Size) }

// Archive is a tar archive without compression.
type Archive struct {
	Files []File // in the order of the archive

	byName map[string]File
}

// ErrSparse means that a file is not in one piece, and cannot be read in place.
var ErrSparse = errors.New("the archive has a sparse file")

// Read reads the headers of an archive. The error is tar.ErrHeader if it is something else.
func Read(plain *io.SectionReader) (*Archive, error) {
	a, links := &Archive{byName: map[string]File{}}, map[string]string{}
	in := io.NewSectionReader(plain, 0, plain.Size())
	headers := tar.NewReader(in)
	h, err := headers.Next()
	if err != nil {
		return nil, tar.ErrHeader
	}
	for ; err == nil; h, err = headers.Next() {
		switch name := path.Clean(h.Name); {
		case isSparse(h):
			return nil, ErrSparse
		case h.Typeflag == tar.TypeSymlink: // a layer that an image has twice
			links[name] = path.Join(path.Dir(name), h.Linkname)
		case h.Typeflag == tar.TypeReg:
			start, _ := in.Seek(0, io.SeekCurrent) // it cannot fail
			a.byName[name] = File{name, start, h.Size, plain}
			a.Files = append(a.Files, a.byName[name])
		}
	}
	if !errors.Is(err, io.EOF) {
		return nil, err
	}
	for name, target := range links {
		if f, ok := a.byName[target]; ok {
			a.byName[name] = f
		}
	}
	return a, nil
}

func isSparse(h *tar.Header) bool {
	for key := range h.PAXRecords {
		if strings.HasPrefix(key, "GNU.sparse.") {
			return true
		}
	}
	return h.Typeflag == tar.TypeGNUSparse
}

// Find returns the file that has a name, or to which a link of that name leads.
func (a *Archive) Find(name string) (File, error) {
	f, ok := a.byName[path.Clean(name)]
	if !ok {
		return f, fmt.Errorf("the archive lacks %s", name)
	}
	return f, nil
}

// Decode reads a file with JSON.
func (a *Archive) Decode(name string, into any) error {
	f, err := a.Find(name)
	if err != nil {
		return err
	}
	return json.NewDecoder(f.Open()).Decode(into)
}

// DockerManifest is the list of images in an archive of docker save.
const DockerManifest = "manifest.json"

// DockerImage is an entry of DockerManifest. Config and Layers are the names of files.
type DockerImage struct {
	Config           string
	RepoTags, Layers []string
}
