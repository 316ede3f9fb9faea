package blocks

import (
	"iter"
	"maps"
	"math"
	"math/bits"
	"slices"
)

// blockSet is a set of a file's blocks. It has a bit for each, by the number of their group.
type blockSet map[int64]uint64

const wholeGroup = math.MaxUint64

// add adds the blocks that have any byte of a range.
func (s blockSet) add(start, end int64) {
	for n := start / Size; n*Size < end; n++ {
		s[n/groupBlocks] |= 1 << (n % groupBlocks)
	}
}

func (s blockSet) addAll(other blockSet) {
	for number, mask := range other {
		s[number] |= mask
	}
}

// ranges yields the offsets at which adjacent blocks of a group start and end, in order.
func (s blockSet) ranges() iter.Seq2[int64, int64] {
	return func(yield func(start, end int64) bool) {
		for _, number := range slices.Sorted(maps.Keys(s)) {
			for first, end := range runs(s[number]) {
				if !yield(number*groupSize+int64(first)*Size, number*groupSize+int64(end)*Size) {
					return
				}
			}
		}
	}
}

// runs yields where each run of set bits starts and ends.
func runs(mask uint64) iter.Seq2[int, int] {
	return func(yield func(first, end int) bool) {
		for left := mask; left != 0; {
			first := bits.TrailingZeros64(left)
			end := first + bits.TrailingZeros64(^(left >> first))
			if !yield(first, end) {
				return
			}
			left &= wholeGroup << end
		}
	}
}

// dirtyBlocks are the blocks in which a file may differ from its base. The zero value has all.
type dirtyBlocks struct {
	from int64 // this one and all that follow
	some blockSet
}

// in returns those of a group.
func (d dirtyBlocks) in(number int64) uint64 {
	return d.some[number] | wholeGroup<<max(d.from-number*groupBlocks, 0)
}
