package repository

import (
	"testing"
	"time"
)

// TestReadAheadFollowsTheLink checks how much an interruption can lose. The windows share the link.
func TestReadAheadFollowsTheLink(t *testing.T) {
	for _, c := range []struct{ bytesPerSecond, from, want int }{
		{100 << 10, minWindowBlocks, minWindowBlocks},
		{100 << 10, windowBlocks, minWindowBlocks},
		{1 << 20, minWindowBlocks, 48},
		{50 << 20, minWindowBlocks, windowBlocks},
	} {
		size := c.from
		for range 10 {
			took := time.Duration(windows*size*blockSize) * time.Second / time.Duration(c.bytesPerSecond)
			size = (&window{lengths: make([]int, size), took: took}).nextSize()
		}
		if size != c.want {
			t.Errorf("at %d bytes/s, windows of %d blocks become %d, want %d", c.bytesPerSecond, c.from, size, c.want)
		}
	}
}
