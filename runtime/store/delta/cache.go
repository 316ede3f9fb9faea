package delta

import (
	"hash/maphash"
	"sync"
)

// A generation of a Cache is full when it reaches one of these limits.
const (
	generationDeltas = 2048
	generationBytes  = 4 << 20
)

// Cache keeps recent deltas, since many receivers need the same ones. The zero value is ready for concurrent use.
type Cache struct {
	mu                sync.Mutex
	current, previous map[hashes]*cached // generations
	bytes             int                // made since current began
}

type hashes struct{ base, text uint64 }

type cached struct {
	once  sync.Once
	delta []byte
}

var seed = maphash.MakeSeed()

// Make is like the function Make, but waits for a caller that is making the same delta. The result must not be changed.
func (c *Cache) Make(base, text []byte) []byte {
	e := c.entry(hashes{maphash.Bytes(seed, base), maphash.Bytes(seed, text)})
	e.once.Do(func() {
		e.delta = Make(base, text)
		c.mu.Lock()
		defer c.mu.Unlock()
		c.bytes += cap(e.delta)
	})
	return e.delta
}

// entry finds or adds the place for a delta.
func (c *Cache) entry(key hashes) *cached {
	c.mu.Lock()
	defer c.mu.Unlock()
	if e := c.current[key]; e != nil {
		return e
	}
	if e := c.previous[key]; e != nil {
		return e
	}
	isFull := len(c.current) >= generationDeltas || c.bytes >= generationBytes
	if isFull || c.current == nil {
		c.previous = c.current
		c.current = map[hashes]*cached{}
		c.bytes = 0
	}
	e := &cached{}
	c.current[key] = e
	return e
}
