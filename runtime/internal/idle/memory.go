package idle

import (
	"context"
	"runtime"
	"runtime/debug"
	"runtime/metrics"
	"time"
)

const (
	trimInterval = 5 * time.Second
	// quietBytes is the most that a process without work allocates in one interval.
	quietBytes = 1 << 20
	// trimAfter is how many times its live heap a process has to allocate between two trims. That keeps their cost a
	// small part of what the collector has spent meanwhile.
	trimAfter = 4
)

// Trim returns all unused memory to the system. Go keeps enough for the next burst of work, which may be days away.
func Trim() {
	runtime.GC() // a sync.Pool is emptied by the second collection
	debug.FreeOSMemory()
}

// TrimAfterWork calls Trim whenever a burst of work is over, until ctx ends.
func TrimAfterWork(ctx context.Context) {
	heap := []metrics.Sample{{Name: "/gc/heap/allocs:bytes"}, {Name: "/gc/heap/live:bytes"}}
	var b burst
	for Wait(ctx, trimInterval) {
		metrics.Read(heap)
		if b.isOver(heap[0].Value.Uint64(), heap[1].Value.Uint64()) {
			Trim()
		}
	}
}

// burst follows the total of the bytes that a process has allocated.
type burst struct{ atStart, atLastCheck uint64 }

// isOver reports once that much was allocated, but little since the last call.
func (b *burst) isOver(allocated, live uint64) bool {
	isQuiet := allocated-b.atLastCheck <= quietBytes
	b.atLastCheck = allocated
	if !isQuiet || allocated-b.atStart < trimAfter*live {
		return false
	}
	b.atStart = allocated
	return true
}
