//go:build linux

package reflink

import (
	"slices"
	"sync"

	"warren.io/warren/apis/meta"
)

// maxKnown is the number of extents that a Cloner remembers, in 16 MiB.
const maxKnown = 1 << 19

// Cloner remembers the extents of its clones, which halves the time of an update. The zero value is ready for use.
// The clones are on one file system. Between two successful updates, others may do no more than set their size once.
type Cloner struct {
	mu    sync.Mutex
	known map[uint64][]extent // by the inode of the clone; in order, with gaps
	count int
}

// take returns and forgets the known extents of a clone, as far as they are within its present size.
func (c *Cloner) take(inode uint64, size int64) []extent {
	c.mu.Lock()
	defer c.mu.Unlock()
	known := c.known[inode]
	delete(c.known, inode)
	c.count -= len(known)
	return slices.DeleteFunc(known, func(e extent) bool { return e.end > size })
}

func (c *Cloner) keep(inode uint64, known []extent) {
	c.mu.Lock()
	defer c.mu.Unlock()
	meta.SetEntry(&c.known, inode, slices.Clone(known[:min(len(known), maxKnown-c.count)]))
	c.count += len(c.known[inode])
}
