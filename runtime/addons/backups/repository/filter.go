package repository

import (
	"encoding/binary"
	"iter"
	"slices"
)

// filter says which packs may have a block, in four bytes for each block.
// The start of a hash selects a bucket. An entry there has some more of its bits, and the low bits of the pack's slot.
type filter map[uint16][]uint32

const filterSlots = 1 << 18

func filterKey(h hash) (bucket uint16, tag uint32) {
	return binary.BigEndian.Uint16(h[:]), binary.BigEndian.Uint32(h[2:]) / filterSlots
}

func (f filter) add(h hash, slot uint32) {
	bucket, tag := filterKey(h)
	entries := f[bucket]
	if n := len(entries); n == cap(entries) { // append would double all buckets at about the same time
		entries = append(slices.Grow([]uint32(nil), n+n/8+1), entries...)
	}
	f[bucket] = append(entries, tag*filterSlots+slot%filterSlots)
}

// candidates yields the slots below a limit that may have a block, the later additions first.
func (f filter) candidates(h hash, limit uint32) iter.Seq[uint32] {
	return func(yield func(uint32) bool) {
		bucket, tag := filterKey(h)
		for _, entry := range slices.Backward(f[bucket]) {
			if entry/filterSlots != tag {
				continue
			}
			for slot := entry % filterSlots; slot < limit; slot += filterSlots {
				if !yield(slot) {
					return
				}
			}
		}
	}
}
