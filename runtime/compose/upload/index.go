package upload

import (
	"archive/tar"
	"crypto/sha256"
	"fmt"
	"io"
	"io/fs"
	"path"
	"strings"
	"sync"

	v1 "warren.io/warren/apis/v1"
)

// Kind is the type of a file.
type Kind uint32

// The values of Kind. They are stored, and a part of the API.
const (
	Missing Kind = iota
	Regular
	Directory
	Link
	Special // such as a socket, which only a volume can have
)

// Content is equal for files that programs cannot tell apart by reading. That of a link is its target.
type Content struct {
	Kind Kind
	Size int64
	Sum  [16]byte
}

// Access is who may do what with a file.
type Access struct {
	Mode  fs.FileMode
	Owner Owner
}

// Owner is a user and a group.
type Owner struct{ UID, GID int }

// noOwner is that of a file from git or a bundle. It gets the owner of its directory.
var noOwner = Owner{-1, -1}

// File is an entry of an Index. The zero value is one that does not exist.
type File struct {
	Content Content
	Access  Access
}

// Index has the files of a directory by their paths. The directory itself is ".".
type Index map[string]File

// EmptyIndex returns the index of a directory without files.
func EmptyIndex() Index { return Index{".": {Content: Content{Kind: Directory}}} }

// IsEmpty reports whether there is nothing but the directory itself.
func (x Index) IsEmpty() bool { return len(x) <= 1 }

// Index reads the whole archive.
func (a Archive) Index() (Index, error) {
	all := Index{}
	err := a.Each(func(name string, h *tar.Header, content io.Reader) error {
		f, err := fileOf(h, content)
		if err != nil {
			return err
		}
		return all.add(name, f)
	})
	return all, err
}

func fileOf(h *tar.Header, content io.Reader) (f File, err error) {
	f.Access = Access{Mode: Mode(h), Owner: Owner{h.Uid, h.Gid}}
	if h.Uname == v1.ArchiveTaskUser {
		f.Access.Owner = noOwner
	}
	switch h.Typeflag {
	case tar.TypeDir:
		f.Content.Kind = Directory
	case tar.TypeSymlink:
		f.Content, err = contentOf(Link, strings.NewReader(h.Linkname))
	default:
		f.Content, err = contentOf(Regular, content)
	}
	return f, err
}

// buffers keep a tree of small files from spending its time on garbage.
var buffers = sync.Pool{New: func() any { return new(copyBuffer) }}

type copyBuffer [32 << 10]byte

func copyAll(to io.Writer, from io.Reader) (int64, error) {
	buffer := buffers.Get().(*copyBuffer)
	defer buffers.Put(buffer)
	return io.CopyBuffer(struct{ io.Writer }{to}, struct{ io.Reader }{from}, buffer[:]) // a file would use its own
}

func contentOf(kind Kind, r io.Reader) (c Content, err error) {
	hash := sha256.New()
	c.Kind = kind
	c.Size, err = copyAll(hash, r)
	copy(c.Sum[:], hash.Sum(nil))
	return c, err
}

// add also adds the directories above a file, which an archive may leave out.
func (x Index) add(name string, f File) error {
	was, isKnown := x[name]
	mustBeDirectory := isKnown || name == "."
	if mustBeDirectory && f.Content.Kind != Directory || isKnown && was.Content.Kind != Directory {
		return fmt.Errorf("%w: %q is there twice", ErrInvalid, name)
	}
	x[name] = f
	dir := path.Dir(name)
	if name == "." || x[dir].Content.Kind == Directory {
		return nil
	}
	return x.add(dir, File{Content{Kind: Directory}, Access{0o755, noOwner}})
}
