package gauge

import "sync"

// Writes counts the bytes that a changing set of processes writes to disks.
type Writes struct {
	mu          sync.Mutex
	last, total int64
}

// Total returns the count, given the present processes. It never falls, although a process without a parent among them,
// such as that of an exec, takes its share along when it ends.
func (w *Writes) Total(pids []int) int64 {
	w.mu.Lock()
	defer w.mu.Unlock()
	var sum int64
	for _, pid := range pids {
		sum += Written(pid)
	}
	w.total += max(sum-w.last, 0)
	w.last = sum
	return w.total
}
