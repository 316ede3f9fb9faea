package repository

import (
	"fmt"
	"sync"

	"warren.io/warren/runtime/host/volumes/blocks"
)

// indexBudget is the memory for the indexes of packs in a round.
var indexBudget = blocks.MemoryLimit() / 8

// indexCache keeps the latest indexes of a round in memory, and reads the others from the writer's directory.
type indexCache struct {
	folder *folder
	local  *local

	mu     sync.Mutex
	loaded map[packID]*packIndex
	onDisk []*packIndex // those that may be dropped, oldest first
	size   int64        // of these
	pinned int64        // the size of the others
}

// cipherMemory is roughly what an index takes besides its entries.
const cipherMemory = 1200

func (x *packIndex) memory() int64 { return x.indexSize() + cipherMemory }

// add takes an index. One that the disk has refused stays in memory.
func (c *indexCache) add(x *packIndex, refusal error) error {
	c.mu.Lock()
	defer c.mu.Unlock()
	if refusal == nil {
		c.admit(x)
		return nil
	}
	c.loaded[x.id] = x
	if c.pinned += x.memory(); c.pinned > blocks.MemoryLimit() {
		return fmt.Errorf("%w, and its index cannot be written to the disk: %v", blocks.ErrTooLarge, refusal)
	}
	return nil
}

func (c *indexCache) admit(x *packIndex) {
	for c.size > indexBudget {
		delete(c.loaded, c.onDisk[0].id)
		c.size -= c.onDisk[0].memory()
		c.onDisk[0] = nil
		c.onDisk = c.onDisk[1:]
	}
	c.loaded[x.id], c.onDisk = x, append(c.onDisk, x)
	c.size += x.memory()
}

// get returns an index that was added.
func (c *indexCache) get(p pack) (*packIndex, error) {
	c.mu.Lock()
	defer c.mu.Unlock()
	if x := c.loaded[p.id]; x != nil {
		return x, nil
	}
	x, err := c.folder.openIndex(p, c.local.read(p.String()+indexSuffix))
	if err != nil { // not a Damage, since the target is sound
		return nil, fmt.Errorf("cannot read an index back from %s; the next backup fetches it again", c.local.dir)
	}
	c.admit(x)
	return x, nil
}
