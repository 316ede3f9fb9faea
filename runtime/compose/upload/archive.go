// Package upload carries a directory from a user's machine to the tasks that mount it, and merges its changes into a
// volume that tasks write, too.
//
// A directory travels as a tar archive without times. A small one is compressed into a Secret. A large one is cut into
// encrypted parts, which nodes share as an image, and the Secret has only their keys.
package upload

import (
	"archive/tar"
	"bytes"
	"compress/gzip"
	"crypto/sha256"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"path"
	"strings"

	"warren.io/warren/apis/meta"
	v1 "warren.io/warren/apis/v1"
)

// ErrInvalid marks an archive that no node can use.
var ErrInvalid = errors.New("the archive is invalid")

// Limits bound the content of an archive.
type Limits struct {
	Bytes   int64
	Entries int
}

// Small are the limits of an archive in a Secret, which a node may keep in memory. Large are those of one in parts.
var (
	Small = Limits{Bytes: v1.MaxArchiveBytes, Entries: v1.MaxArchiveEntries}
	Large = Limits{Bytes: maxBytes, Entries: maxEntries}
)

const (
	maxBytes   = 2 << 30
	maxEntries = 200000
)

// maxPath is the length of the longest path that programs can open.
const maxPath = 4095

// Archive is a directory, which can be read repeatedly.
type Archive struct {
	// version is the digest of the value in the Secret.
	version digest
	limits  Limits
	open    func() (io.Reader, error)
}

type digest = [sha256.Size]byte

// FromGzip returns the archive in the value of a Secret.
func FromGzip(value []byte) Archive {
	return Archive{version: sha256.Sum256(value), limits: Small, open: func() (io.Reader, error) {
		return gzip.NewReader(bytes.NewReader(value))
	}}
}

// Each visits the files, directories and links of an archive. Their names are clean, and "." is the top.
func (a Archive) Each(visit func(name string, h *tar.Header, content io.Reader) error) error {
	plain, err := a.open()
	if err != nil {
		return damaged(err)
	}
	in, size, paths := tar.NewReader(plain), int64(0), map[string]bool{}
	for n := 1; ; n++ {
		h, err := in.Next()
		if errors.Is(err, io.EOF) {
			return nil
		} else if err != nil {
			return damaged(err)
		}
		name := path.Clean(h.Name)
		if err := checkEntry(name, h); err != nil {
			return err
		}
		for p := name; p != "." && !paths[p]; p = path.Dir(p) { // directories without an entry take room, too
			paths[p] = true
		}
		if size += min(h.Size, a.limits.Bytes+1); size > a.limits.Bytes || max(n, len(paths)) > a.limits.Entries {
			return fmt.Errorf("%w: it has more than %s or %d entries", ErrInvalid, meta.Bytes(a.limits.Bytes), a.limits.Entries)
		}
		if h.Typeflag == tar.TypeXGlobalHeader {
			continue
		}
		if err := visit(name, h, contentReader{in}); err != nil {
			return err
		}
	}
}

func checkEntry(name string, h *tar.Header) error {
	switch {
	case len(name) > maxPath:
		return fmt.Errorf("%w: a path has more than %d bytes", ErrInvalid, maxPath)
	case !fs.ValidPath(strings.ToValidUTF8(name, "?")):
		return fmt.Errorf("%w: %q points outside the archive", ErrInvalid, h.Name)
	}
	switch h.Typeflag {
	case tar.TypeReg, tar.TypeDir, tar.TypeSymlink, tar.TypeXGlobalHeader:
		return nil
	}
	return fmt.Errorf("%w: %q is not a file, directory or symbolic link", ErrInvalid, h.Name)
}

// contentReader tells the errors of an archive from those of the place to which it is copied.
type contentReader struct{ io.Reader }

func (r contentReader) Read(p []byte) (int, error) {
	n, err := r.Reader.Read(p)
	if err != nil && !errors.Is(err, io.EOF) {
		err = damaged(err)
	}
	return n, err
}

func damaged(err error) error {
	if errors.Is(err, errPartMissing) { // another attempt fetches it
		return err
	}
	return fmt.Errorf("%w: it is not a gzip-compressed tar file: %w", ErrInvalid, err)
}

// Mode returns the permissions of an entry. A file is never set-user-ID.
func Mode(h *tar.Header) fs.FileMode { return permissions(h.FileInfo().Mode()) }

func permissions(mode fs.FileMode) fs.FileMode {
	if mode.IsDir() {
		return mode & (fs.ModePerm | fs.ModeSetgid | fs.ModeSticky)
	}
	return mode.Perm()
}
