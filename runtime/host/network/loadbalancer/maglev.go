package loadbalancer

import (
	"encoding/binary"
	"slices"
)

// Numbers of slots. Those of the tables are primes, as assignSlots needs. A single task has one slot, whatever the random number is. Up to
// smallTableMax tasks use the small table, where the busiest one gets about a tenth more than its share.
const (
	oneSlot       = 1
	smallTable    = 67
	largeTable    = 1021 // more than v1.MaxBackends
	smallTableMax = 20
)

func (w pool) slotCount() uint64 {
	switch n := len(w.backends); {
	case n <= 1:
		return oneSlot
	case n > smallTableMax || w.sticky: // so that clients keep their task when the number of tasks changes
		return largeTable
	}
	return smallTable
}

// assignSlots gives each slot a backend, as in "Maglev: A Fast and Reliable Software Network Load Balancer" (2016), section 3.4: each backend has an
// order of the slots of its own, and in turn each takes its next free one. All nodes get the same result, shares differ by one slot, and few slots
// change when a backend is added or removed.
func (w pool) assignSlots() []backend {
	if len(w.backends) == 0 || w.slots != nil {
		return w.slots
	}
	size := w.slotCount()
	slots, taken := make([]backend, size), make([]bool, size)
	next, skip := make([]uint64, len(w.backends)), make([]uint64, len(w.backends))
	for i, t := range w.backends {
		h := t.hash()
		next[i], skip[i] = h>>32%size, 1+h&0xffffffff%max(size-1, 1)
	}
	for left := size; left > 0; {
		for i := range w.backends {
			for taken[next[i]] {
				next[i] = (next[i] + skip[i]) % size
			}
			slots[next[i]], taken[next[i]] = w.backends[i], true
			if left--; left == 0 {
				break
			}
		}
	}
	return slots
}

// inherit returns the pool with as many slots of an earlier one as even shares allow. In a small table Maglev moves
// twice as many, and each costs the kernel of every node two changes. Nodes need not agree on such a table, since its
// slots are chosen at random.
func (w pool) inherit(earlier []backend) pool {
	if w.slotCount() != smallTable || len(earlier) != smallTable {
		return w
	}
	share, spare := smallTable/len(w.backends), smallTable%len(w.backends)
	counts, free := make([]int, len(w.backends)), make([]int, 0, smallTable)
	for slot, t := range earlier {
		switch i := slices.Index(w.backends, t); {
		case i >= 0 && counts[i] < share:
			counts[i]++
		case i >= 0 && counts[i] == share && spare > 0:
			counts[i]++
			spare--
		default:
			free = append(free, slot)
		}
	}
	w.slots = slices.Clone(earlier)
	for _, slot := range free {
		poorest := slices.Index(counts, slices.Min(counts))
		w.slots[slot] = w.backends[poorest]
		counts[poorest]++
	}
	return w
}

// hash distributes address and port over all bits (the finalizer of MurmurHash3).
func (t backend) hash() uint64 {
	h := uint64(binary.BigEndian.Uint32(t.address[:]))<<16 | uint64(t.port)
	h = (h ^ h>>33) * 0xff51afd7ed558ccd
	h = (h ^ h>>33) * 0xc4ceb9fe1a85ec53
	return h ^ h>>33
}
