package blocks

import (
	"cmp"
	"crypto/sha256"
	"encoding/binary"
	"iter"
	"math/bits"
	"slices"
)

const (
	groupBlocks = 64
	groupSize   = groupBlocks * Size
	// A larger chunk would save memory, but each changed block has its whole chunk hashed and stored again.
	chunkGroups = 4
	chunkBlocks = chunkGroups * groupBlocks
	checkSize   = 8
)

// List has the hashes of a file's blocks. Holes take no space.
type List struct{ chunks []*chunk }

// chunk is the unit in which lists are stored and shared. It has at least one block, and never changes.
type chunk struct {
	number  int64
	present [chunkGroups]uint64 // a bit for each block that is not a hole
	digest  Hash                // of the above and the hashes
	data    blob                // the hashes of these blocks, and then their checks if any has one
}

// sums is the content of a chunk.
type sums struct {
	hashes [chunkBlocks]Hash
	checks [chunkBlocks]uint64 // 0 unless this process has read the block; see hasher
}

// blocks yields the blocks that are not holes, counted from the start of the chunk.
func (c *chunk) blocks() iter.Seq[int] {
	return func(yield func(int) bool) {
		for i, mask := range c.present {
			for ; mask != 0; mask &= mask - 1 {
				if !yield(i*groupBlocks + bits.TrailingZeros64(mask)) {
					return
				}
			}
		}
	}
}

// load sets s to the content of a chunk, which may be nil. It returns the chunk's data.
func (s *sums) load(c *chunk) ([]byte, error) {
	*s = sums{}
	if c == nil {
		return nil, nil
	}
	data, err := c.data.load()
	if err != nil {
		return nil, err
	}
	left := data
	for i := range c.blocks() {
		s.hashes[i], left = Hash(left), left[sha256.Size:]
	}
	if len(left) > 0 {
		for i := range c.blocks() {
			s.checks[i], left = binary.LittleEndian.Uint64(left), left[checkSize:]
		}
	}
	return data, nil
}

func (l List) chunk(number int64) *chunk {
	i, found := slices.BinarySearchFunc(l.chunks, number, func(c *chunk, n int64) int { return cmp.Compare(c.number, n) })
	if !found {
		return nil
	}
	return l.chunks[i]
}

// has reports whether block n is not a hole.
func (l List) has(n int64) bool {
	c := l.chunk(n / chunkBlocks)
	return c != nil && c.present[n%chunkBlocks/groupBlocks]&(1<<(n%groupBlocks)) != 0
}

// groups yields the number of each group with data, and a bit for each of its blocks that is not a hole.
func (l List) groups() iter.Seq2[int64, uint64] {
	return func(yield func(int64, uint64) bool) {
		for _, c := range l.chunks {
			for i, mask := range c.present {
				if mask != 0 && !yield(c.number*chunkGroups+int64(i), mask) {
					return
				}
			}
		}
	}
}

// end returns the number that follows that of the last block.
func (l List) end() (n int64) {
	for number, mask := range (List{l.chunks[max(len(l.chunks)-1, 0):]}).groups() {
		n = number*groupBlocks + int64(bits.Len64(mask))
	}
	return n
}

// Each calls do with the numbers and hashes of the blocks that are not holes, in order, until it fails.
func (l List) Each(do func(n int64, h Hash) error) error {
	for _, c := range l.chunks {
		data, err := c.data.load()
		if err != nil {
			return err
		}
		for i := range c.blocks() {
			if err := do(c.number*chunkBlocks+int64(i), Hash(data)); err != nil {
				return err
			}
			data = data[sha256.Size:]
		}
	}
	return nil
}

// Equal reports whether two lists have the same blocks.
func (l List) Equal(o List) bool {
	return slices.EqualFunc(l.chunks, o.chunks, func(a, b *chunk) bool { return a == b || a.digest == b.digest })
}

// group is the unit in which files are read.
type group struct {
	number int64
	hashes [groupBlocks]Hash
	checks [groupBlocks]uint64
}

// groupReader keeps the chunk of the last group, for the next ones. The zero value is ready for use.
type groupReader struct {
	loaded *chunk
	sums   sums
}

func (r *groupReader) read(l List, number int64) (group, error) {
	g := group{number: number}
	if c := l.chunk(number / chunkGroups); c != r.loaded {
		r.loaded = nil
		if _, err := r.sums.load(c); err != nil {
			return g, err
		}
		r.loaded = c
	}
	first := number % chunkGroups * groupBlocks
	copy(g.hashes[:], r.sums.hashes[first:])
	copy(g.checks[:], r.sums.checks[first:])
	return g, nil
}
