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

// patched returns the list with its dirty blocks replaced by those of another.
func (l List) patched(dirty dirtyBlocks, with List) List {
	if dirty.from == 0 {
		return with
	}
	all, added := make([]group, 0, len(l.groups)), with.groups
	for _, old := range l.groups {
		for ; len(added) > 0 && added[0].number <= old.number; added = added[1:] {
			if added[0].number < old.number {
				all = append(all, added[0])
			}
		}
		if mask := dirty.in(old.number); mask != 0 {
			old = old.patched(mask, with.group(old.number))
		}
		if len(old.hashes) > 0 {
			all = append(all, old)
		}
	}
	return List{append(all, added...)}
}

func (g group) patched(mask uint64, with group) group {
	var hashes [groupBlocks]Hash
	copy(hashes[:], g.hashes)
	count := 0
	for i := range hashes {
		if mask&(1<<i) != 0 {
			hashes[i] = with.at(i)
		}
		if hashes[i] != (Hash{}) {
			count = i + 1
		}
	}
	if slices.Equal(hashes[:count], g.hashes) {
		return g
	}
	return group{number: g.number, hashes: slices.Clone(hashes[:count])}
}
