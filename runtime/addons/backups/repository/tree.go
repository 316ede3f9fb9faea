package repository

import (
	"crypto/sha256"
	"encoding/binary"
	"errors"
	"fmt"
	"io/fs"
	"maps"
	"math"
	"path"
	"slices"
	"strings"
	"time"

	"warren.io/warren/runtime/host/volumes/blocks"
	"warren.io/warren/runtime/host/volumes/mirror"
	"warren.io/warren/runtime/volumebackup"
)

// maxFileSize keeps the number of a block within 32 bits.
const maxFileSize int64 = math.MaxUint32 * blockSize

// file is an entry of a tree.
type file struct {
	volumebackup.Entry
	link    string // the earlier entry that this is a hard link to
	extents []extent

	// Only writers have these.
	hashes blocks.List
	stamp  blocks.Stamp
}

func (f *file) kind() uint32 { return f.Mode & blocks.TypeMask }

// extent is a run of consecutive blocks of a pack, or without a pack a hole.
type extent struct {
	pack         packID
	first, count uint32
}

// extend adds blocks to the end of extents.
func extend(extents []extent, e extent) []extent {
	if e.count == 0 {
		return extents
	}
	if len(extents) > 0 {
		if last := &extents[len(extents)-1]; last.pack == e.pack && last.first+last.count == e.first {
			last.count += e.count
			return extents
		}
	}
	return append(extents, e)
}

func (f *file) blockCount() int64 { return (f.Size + blockSize - 1) / blockSize }

func appendText(b []byte, s string) []byte {
	return append(binary.AppendUvarint(b, uint64(len(s))), s...)
}

func appendNumbers(b []byte, numbers ...uint64) []byte {
	for _, n := range numbers {
		b = binary.AppendUvarint(b, n)
	}
	return b
}

func appendExtents(b []byte, extents []extent) []byte {
	b = appendNumbers(b, uint64(len(extents)))
	for _, e := range extents {
		b = appendNumbers(b, uint64(e.pack), uint64(e.first), uint64(e.count))
	}
	return b
}

func (f *file) appendMetadata(b []byte) []byte {
	b = appendText(appendText(b, f.Path), f.link)
	b = appendNumbers(b, uint64(f.Mode), uint64(f.UID), uint64(f.GID), f.Device, uint64(f.Size))
	b = appendNumbers(binary.AppendVarint(b, f.ModTime.Unix()), uint64(f.ModTime.Nanosecond()))
	b = appendNumbers(appendText(b, f.Target), uint64(len(f.Xattrs)))
	for _, name := range slices.Sorted(maps.Keys(f.Xattrs)) {
		b = appendText(appendText(b, name), f.Xattrs[name])
	}
	return b
}

func encodeTree(files []file) (b []byte) {
	for _, f := range files {
		b = appendExtents(f.appendMetadata(b), f.extents)
	}
	return b
}

// summarize returns a manifest with what does not depend on where the blocks are.
func summarize(about About, files []file) (*manifest, error) {
	m := &manifest{About: about, Files: int64(len(files))}
	digest := sha256.New()
	var b []byte
	for _, f := range files {
		b = f.appendMetadata(append(b[:0], 'e'))
		digest.Write(b)
		err := f.hashes.Each(func(n int64, h hash) error {
			b = append(appendNumbers(append(b[:0], 'b'), uint64(n)), h[:]...)
			digest.Write(b)
			m.Bytes += min(blockSize, f.Size-n*blockSize)
			return nil
		})
		if err != nil {
			return nil, err
		}
	}
	m.Digest = digest.Sum(nil)
	return m, nil
}

// cutTree returns the length of the next block of an encoded tree. The content decides, so an entry that is added or
// removed changes only the blocks around it.
func cutTree(tree []byte) int {
	const least, bits = 2 << 10, 12
	tree = tree[:min(len(tree), blockSize)]
	var rolling uint64 // of the last 64 bytes
	for i, c := range tree {
		rolling = rolling<<1 + (uint64(c)+1)*0x9e3779b97f4a7c15
		if i >= least && rolling>>(64-bits) == 0 {
			return i + 1
		}
	}
	return len(tree)
}

type parser struct{ mirror.Reader }

func newParser(data []byte) *parser { return &parser{mirror.Reader{Left: data, Invalid: errFormat}} }

func (p *parser) uint32() uint32 {
	n := p.Number()
	if n > math.MaxUint32 {
		p.Fail(errFormat)
	}
	return uint32(n)
}

func (p *parser) extents() (extents []extent) {
	for n := p.Number(); n > 0 && p.Err == nil; n-- {
		extents = append(extents, extent{packID(p.Number()), p.uint32(), p.uint32()})
	}
	return extents
}

func (p *parser) file() (f file) {
	f.Path, f.link = p.Text(), p.Text()
	f.Mode, f.UID, f.GID = p.uint32(), p.uint32(), p.uint32()
	f.Device, f.Size = p.Number(), int64(p.Number())
	f.ModTime = time.Unix(p.Signed(), int64(p.uint32()))
	f.Target = p.Text()
	for n := p.Number(); n > 0 && p.Err == nil; n-- {
		if f.Xattrs == nil {
			f.Xattrs = map[string]string{}
		}
		name := p.Text()
		f.Xattrs[name] = p.Text()
	}
	f.extents = p.extents()
	return f
}

func decodeTree(data []byte) (files []file, err error) {
	p := newParser(data)
	for len(p.Left) > 0 {
		files = append(files, p.file())
	}
	if p.Err != nil {
		return nil, p.Err
	}
	return files, checkTree(files)
}

func parent(name string) string { return name[:max(strings.LastIndexByte(name, '/'), 0)] }

// checkTree refuses a tree that could lead a restore, or a program that unpacks its archive, out of its directory.
func checkTree(files []file) error {
	if len(files) == 0 || files[0].Path != "" || files[0].kind() != blocks.TypeDir {
		return errors.New("the tree has no top directory")
	}
	earlier := make(map[string]*file, len(files))
	for i := range files {
		f := &files[i]
		if err := errors.Join(f.checkPlace(earlier), f.checkSize()); err != nil {
			return fmt.Errorf("%.200q: %w", f.Path, err)
		}
		earlier[f.Path] = f
	}
	return nil
}

func (f *file) checkPlace(earlier map[string]*file) error {
	if path.Clean("/"+f.Path) != "/"+f.Path || strings.ContainsRune(f.Path, 0) {
		return errors.New("not a path in a volume")
	}
	if earlier[f.Path] != nil {
		return errors.New("listed twice")
	}
	if dir := earlier[parent(f.Path)]; f.Path != "" && (dir == nil || dir.kind() != blocks.TypeDir) {
		return errors.New("not in a directory of the backup")
	}
	if f.link == "" {
		return nil
	}
	to := earlier[f.link]
	linksToFile := to != nil && to.link == "" && to.kind() != blocks.TypeDir
	if !linksToFile || f.Mode != 0 {
		return errors.New("not a hard link to an earlier file")
	}
	return nil
}

func (f *file) checkSize() error {
	if f.Size < 0 || f.Size > maxFileSize {
		return errors.New("a backup holds files of less than 64 TiB")
	}
	if f.kind() != blocks.TypeFile && f.Size != 0 {
		return errors.New("has a size, but is not a regular file")
	}
	var count int64
	for _, e := range f.extents {
		count += int64(e.count)
	}
	if count != f.blockCount() {
		return errors.New("its blocks do not match its size")
	}
	return nil
}

// selectPath returns the entry at a path, all below it, and the directories above it. Hard links get the metadata of
// their file. If that file is left out, the first link takes its place.
func selectPath(files []file, name string) ([]file, error) {
	name = cleanPath(name)
	within := func(name, dir string) bool { return dir == "" || strings.HasPrefix(name+"/", dir+"/") }
	byPath := make(map[string]*file, len(files))
	for i := range files {
		f := &files[i]
		byPath[f.Path] = f
		if f.link == "" || !within(f.Path, name) {
			continue
		}
		to, own := byPath[f.link], f.Path
		if within(to.Path, name) {
			*f = file{Entry: to.Entry, link: to.Path}
		} else {
			byPath[f.link] = f
			*f = *to
		}
		f.Path = own
	}
	if byPath[name] == nil {
		return nil, fmt.Errorf("%q is not in the backup: %w", name, fs.ErrNotExist)
	}
	return slices.DeleteFunc(files, func(f file) bool { return !within(f.Path, name) && !within(name, f.Path) }), nil
}

func cleanPath(name string) string { return path.Clean("/" + name)[1:] }
