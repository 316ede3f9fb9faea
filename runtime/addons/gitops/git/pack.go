package git

import (
	"bufio"
	"bytes"
	"compress/zlib"
	"context"
	"encoding/binary"
	"errors"
	"fmt"
	"io"
	"os"

	"github.com/go-git/go-git/v5/plumbing"
	"github.com/go-git/go-git/v5/plumbing/format/packfile"
)

var (
	// errNoBase means that a pack builds on an object that the cache has lost.
	errNoBase   = errors.New("the server sent a delta against a missing object")
	errBadDelta = errors.New("the server sent an invalid delta")
	errTooLarge = fmt.Errorf("the commit has more than %d MiB, or %d GiB unpacked; enable partial clones on the server "+
		"(uploadpack.allowFilter), or put the manifests into a repository of their own", maxFetched>>20, maxUnpacked>>30)
)

// blockSize is what the smallest file takes on a disk.
const blockSize = 4096

// unpacker stores the objects of a pack as they arrive. Unlike the parser of go-git, it holds no large object in memory.
type unpacker struct {
	ctx      context.Context
	cache    *Cache
	z        *zlib.Writer
	unpacked int64
	byOffset map[int64]plumbing.Hash
	// Deltas that have come before their base are kept in the cache like blobs, until the next sweep.
	awaitHash   map[plumbing.Hash][]delta
	awaitOffset map[int64][]delta
}

type delta struct {
	offset int64
	stored plumbing.Hash
}

func (c *Cache) unpack(ctx context.Context, pack io.Reader) error {
	z, _ := zlib.NewWriterLevel(nil, zlib.BestSpeed) // the level is valid
	u := unpacker{ctx: ctx, cache: c, z: z, byOffset: map[int64]plumbing.Hash{},
		awaitHash: map[plumbing.Hash][]delta{}, awaitOffset: map[int64][]delta{}}
	scanner := packfile.NewScanner(pack)
	_, count, err := scanner.Header()
	for ; err == nil && count > 0; count-- {
		err = u.next(scanner)
	}
	if err == nil {
		_, err = scanner.Checksum()
	}
	if err == nil && len(u.awaitHash)+len(u.awaitOffset) > 0 {
		return errNoBase
	}
	return err
}

func (u *unpacker) put(kind plumbing.ObjectType, size int64, fill func(io.Writer) error) (plumbing.Hash, error) {
	if u.unpacked += min(size, maxUnpacked) + blockSize; size < 0 || u.unpacked > maxUnpacked {
		return plumbing.ZeroHash, errTooLarge
	}
	if err := u.ctx.Err(); err != nil {
		return plumbing.ZeroHash, err
	}
	return u.cache.put(u.z, kind, size, fill)
}

// next stores the next object of a pack.
func (u *unpacker) next(scanner *packfile.Scanner) error {
	head, err := scanner.NextObjectHeader()
	if err != nil {
		return err
	}
	kind := head.Type
	if kind.IsDelta() {
		kind = plumbing.BlobObject
	}
	h, err := u.put(kind, head.Length, func(w io.Writer) error {
		n, _, err := scanner.NextObject(w)
		if err == nil && n != head.Length {
			err = packfile.ErrMalformedPackFile
		}
		return err
	})
	if err != nil {
		return err
	}
	if head.Type.IsDelta() {
		d, base, ok := delta{head.Offset, h}, head.Reference, true
		if head.Type == plumbing.OFSDeltaObject {
			base, ok = u.byOffset[head.OffsetReference]
		}
		if !ok {
			u.awaitOffset[head.OffsetReference] = append(u.awaitOffset[head.OffsetReference], d)
			return nil
		}
		if h, err = u.apply(base, d); errors.Is(err, errNoBase) {
			u.awaitHash[base] = append(u.awaitHash[base], d)
			return nil
		} else if err != nil {
			return err
		}
	}
	return u.arrived(head.Offset, h)
}

// arrived notes an object, and applies the deltas that have waited for it.
func (u *unpacker) arrived(offset int64, h plumbing.Hash) error {
	u.byOffset[offset] = h
	waiting := append(u.awaitHash[h], u.awaitOffset[offset]...)
	delete(u.awaitHash, h)
	delete(u.awaitOffset, offset)
	for _, d := range waiting {
		made, err := u.apply(h, d)
		if err == nil {
			err = u.arrived(d.offset, made)
		}
		if err != nil {
			return err
		}
	}
	return nil
}

// apply stores what a delta makes of its base.
func (u *unpacker) apply(base plumbing.Hash, d delta) (h plumbing.Hash, err error) {
	r, kind, size, done, err := u.cache.open(base)
	if err != nil {
		return h, errNoBase
	}
	defer done()
	var from io.ReaderAt
	if size <= maxFile {
		var content bytes.Buffer
		err = copyChecked(&content, r, kind, size, base)
		from = bytes.NewReader(content.Bytes())
	} else {
		var f *os.File
		if f, err = u.cache.temp(); err != nil {
			return h, err
		}
		defer os.Remove(f.Name())
		defer f.Close()
		from, err = f, copyChecked(f, r, kind, size, base)
	}
	if failed, ok := errors.AsType[*os.PathError](err); ok && failed.Op == "write" { // the disk is full
		return h, err
	} else if err != nil {
		return h, errNoBase
	}
	r, _, _, closeDelta, err := u.cache.open(d.stored)
	if err != nil {
		return h, err
	}
	defer closeDelta()
	steps := bufio.NewReader(r)
	baseSize, err1 := binary.ReadUvarint(steps)
	newSize, err2 := binary.ReadUvarint(steps)
	if err1 != nil || err2 != nil || baseSize != uint64(size) {
		return h, errBadDelta
	}
	return u.put(kind, int64(newSize), func(w io.Writer) error { return patch(w, int64(newSize), from, steps) })
}

// patch carries out the instructions of a delta, as in gitformat-pack(5), which have to make size bytes. packfile.ReaderFromDelta loses
// its place in the base after an instruction that goes back.
func patch(w io.Writer, size int64, base io.ReaderAt, steps *bufio.Reader) error {
	buffer := make([]byte, 32<<10)
	for size > 0 {
		op, err := steps.ReadByte()
		if err != nil || op == 0 {
			return errBadDelta
		}
		from, n := io.LimitReader(steps, int64(op)), int64(op)
		if op&0x80 != 0 {
			var fields [8]byte // four bytes of an offset and three of a length; op says which of them are not zero
			for i := 0; i < 7 && err == nil; i++ {
				if op&(1<<i) != 0 {
					fields[i], err = steps.ReadByte()
				}
			}
			if n = int64(binary.LittleEndian.Uint32(fields[4:])); n == 0 {
				n = 1 << 16
			}
			from = io.NewSectionReader(base, int64(binary.LittleEndian.Uint32(fields[:4])), n)
		}
		if size -= n; err != nil || size < 0 {
			return errBadDelta
		}
		if copied, err := io.CopyBuffer(w, from, buffer); err != nil {
			return err
		} else if copied != n {
			return errBadDelta
		}
	}
	if _, err := steps.ReadByte(); err == nil {
		return errBadDelta
	}
	return nil
}
