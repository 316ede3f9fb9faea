package git

import (
	"bufio"
	"compress/zlib"
	"errors"
	"fmt"
	"io"
	"os"
	"path/filepath"
	"slices"
	"strings"

	"github.com/go-git/go-git/v5/plumbing"
	"github.com/go-git/go-git/v5/plumbing/filemode"
	"github.com/go-git/go-git/v5/plumbing/format/objfile"
	"github.com/go-git/go-git/v5/plumbing/object"
)

// Cache keeps what was fetched of the last commits of a repository, each object in a file like a loose object of git. It is not safe for
// concurrent use.
//
// Nothing is synced, and nothing is trusted: an object is checked against its hash whenever it is read, and one that is damaged is
// fetched like one that is missing.
type Cache struct {
	Dir    string
	memory memory
}

// The entries of a cache's directory.
const (
	objectsDir = "objects"
	headsFile  = "heads" // the commits or annotated tags that have arrived whole, the latest first
)

// maxHeads is two, so that trying another ref does not push out the one that is followed.
const maxHeads = 2

var errDamaged = errors.New("it is damaged")

func (c *Cache) path(h plumbing.Hash) string { return filepath.Join(c.Dir, objectsDir, h.String()) }

// open returns the content of an object, unchecked.
func (c *Cache) open(h plumbing.Hash) (r io.Reader, kind plumbing.ObjectType, size int64, done func(), err error) {
	f, err := os.Open(c.path(h))
	if err != nil {
		return nil, 0, 0, nil, err
	}
	content, err := objfile.NewReader(bufio.NewReader(f))
	if err != nil {
		return nil, 0, 0, nil, errors.Join(err, f.Close())
	}
	done = func() { _, _ = content.Close(), f.Close() }
	if kind, size, err = content.Header(); err != nil || size < 0 {
		done()
		return nil, 0, 0, nil, errDamaged
	}
	return content, kind, size, done, nil
}

// object implements objectSource without a server.
func (c *Cache) object(h plumbing.Hash, _ func() []plumbing.Hash) (plumbing.EncodedObject, error) {
	r, kind, size, done, err := c.open(h)
	if err != nil {
		return nil, err
	}
	defer done()
	return readChecked(r, kind, size, h)
}

func (c *Cache) close() {}

// readChecked reads an object, and checks it against its hash. It leaves out the content of a large one.
func readChecked(r io.Reader, kind plumbing.ObjectType, size int64, h plumbing.Hash) (plumbing.EncodedObject, error) {
	if size > maxFile {
		return largeBlob(size), copyChecked(io.Discard, r, kind, size, h)
	}
	o := &plumbing.MemoryObject{}
	o.SetType(kind)
	return o, copyChecked(o, r, kind, size, h)
}

func copyChecked(w io.Writer, r io.Reader, kind plumbing.ObjectType, size int64, h plumbing.Hash) error {
	sum := plumbing.NewHasher(kind, size)
	if _, err := io.CopyN(io.MultiWriter(w, sum), r, size); err != nil {
		return err
	}
	if sum.Sum() != h {
		return errDamaged
	}
	return nil
}

// largeBlob returns an object that has a size and no content.
func largeBlob(size int64) plumbing.EncodedObject {
	o := &plumbing.MemoryObject{}
	o.SetType(plumbing.BlobObject)
	o.SetSize(size)
	return o
}

// temp returns a new file, which the next sweep removes if it is left behind.
func (c *Cache) temp() (*os.File, error) {
	return os.CreateTemp(filepath.Join(c.Dir, objectsDir), "tmp")
}

// put stores the object that fill writes. z is the caller's, since a compressor is costly to make.
func (c *Cache) put(z *zlib.Writer, kind plumbing.ObjectType, size int64, fill func(io.Writer) error) (h plumbing.Hash, err error) {
	f, err := c.temp()
	if err != nil {
		return h, err
	}
	buffer, sum := bufio.NewWriter(f), plumbing.NewHasher(kind, size)
	z.Reset(buffer)
	if _, err = fmt.Fprintf(z, "%s %d\x00", kind, size); err == nil {
		err = fill(io.MultiWriter(z, sum))
	}
	if err == nil {
		err = errors.Join(z.Close(), buffer.Flush())
	}
	if err = errors.Join(err, f.Close()); err != nil {
		return h, err
	}
	h = sum.Sum()
	return h, os.Rename(f.Name(), c.path(h))
}

// heads returns what the cache has in full, as far as it knows.
func (c *Cache) heads() (all []plumbing.Hash) {
	text, _ := os.ReadFile(filepath.Join(c.Dir, headsFile)) // without it all is fetched again
	for _, word := range strings.Fields(string(text)) {
		if plumbing.IsHash(word) && len(all) < maxHeads {
			all = append(all, plumbing.NewHash(word))
		}
	}
	return all
}

// addHead notes that a commit or an annotated tag has arrived. It takes the place of the oldest head other than keep.
func (c *Cache) addHead(h, keep plumbing.Hash) error {
	all := c.heads()
	if i := slices.Index(all, keep); i > 0 {
		all[0], all[i] = all[i], all[0]
	}
	text := h.String() + "\n"
	for _, old := range all[:min(len(all), maxHeads-1)] {
		text += old.String() + "\n"
	}
	f, err := c.temp()
	if err != nil {
		return err
	}
	_, err = f.WriteString(text)
	if err = errors.Join(err, f.Close()); err != nil {
		return err
	}
	return os.Rename(f.Name(), filepath.Join(c.Dir, headsFile))
}

// sweep removes the objects that no head leads to, and whatever else is in the directory.
func (c *Cache) sweep() error {
	used := map[string]bool{}
	for next := c.heads(); len(next) > 0; {
		h := next[len(next)-1]
		if next = next[:len(next)-1]; !used[h.String()] {
			used[h.String()] = true
			next = append(next, c.children(h, used)...)
		}
	}
	return errors.Join(removeExcept(filepath.Join(c.Dir, objectsDir), used), removeExcept(c.Dir, map[string]bool{objectsDir: true, headsFile: true}))
}

// children returns the trees, commits and tags that an object refers to, without parents, and marks its blobs as used.
func (c *Cache) children(h plumbing.Hash, used map[string]bool) (all []plumbing.Hash) {
	o, err := c.object(h, nil)
	if err != nil {
		return nil // it is fetched again with what is below it, if it is needed
	}
	var tag object.Tag
	var commit object.Commit
	var tree object.Tree
	switch {
	case tag.Decode(o) == nil:
		return []plumbing.Hash{tag.Target}
	case commit.Decode(o) == nil:
		return []plumbing.Hash{commit.TreeHash}
	case tree.Decode(o) != nil:
		return nil
	}
	for _, e := range tree.Entries {
		if e.Mode == filemode.Dir {
			all = append(all, e.Hash)
		} else if e.Mode != filemode.Submodule {
			used[e.Hash.String()] = true
		}
	}
	return all
}

func removeExcept(dir string, keep map[string]bool) error {
	entries, err := os.ReadDir(dir)
	for _, e := range entries {
		if !keep[e.Name()] {
			err = errors.Join(err, os.RemoveAll(filepath.Join(dir, e.Name())))
		}
	}
	return err
}
