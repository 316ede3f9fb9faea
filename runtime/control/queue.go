package control

import (
	"container/heap"
	"sync"
	"time"
)

// item is a work item of a controller.
type item struct {
	controller int
	name       string
}

// queue contains each item at most once, at the earliest requested time. Items of the same time are first in, first out; urgent
// ones come before all others. Each controller has its own heap: neither timers nor the items of a waiting controller slow down the search for the next item. The lock
// is for readers: only the engine adds and removes items.
type queue struct {
	mu    sync.Mutex
	heaps []itemHeap // by controller
	index map[item]*queuedItem
	seq   int64
}

type queuedItem struct {
	item
	at     time.Time
	urgent bool // it is due, too
	seq    int64
	pos    int
}

// add schedules an item, or moves it forward if it was scheduled for later.
func (q *queue) add(it item, at time.Time) { q.insert(queuedItem{item: it, at: at}) }

// putBack returns an item that was popped to its place.
func (q *queue) putBack(w *queuedItem) { q.insert(*w) }

func (q *queue) insert(w queuedItem) {
	q.mu.Lock()
	defer q.mu.Unlock()
	if q.index == nil {
		q.index = map[item]*queuedItem{}
	}
	for len(q.heaps) <= w.controller {
		q.heaps = append(q.heaps, nil)
	}
	if w.seq == 0 {
		q.seq++
		w.seq = q.seq
	}
	switch old, ok := q.index[w.item]; {
	case !ok:
		added := w
		q.index[w.item] = &added
		heap.Push(&q.heaps[w.controller], &added)
	case w.before(old):
		old.at, old.urgent, old.seq = w.at, w.urgent, w.seq
		heap.Fix(&q.heaps[w.controller], old.pos)
	}
}

// pop removes and returns the next item that is due, ignoring controllers that are held back.
func (q *queue) pop(now time.Time, held func(controller int) bool) (*queuedItem, bool) {
	q.mu.Lock()
	defer q.mu.Unlock()
	w := q.first(held)
	if w == nil || !w.due(now) {
		return nil, false
	}
	heap.Pop(&q.heaps[w.controller])
	delete(q.index, w.item)
	return w, true
}

// next returns when the next item is due, ignoring controllers that are held back.
func (q *queue) next(held func(controller int) bool) (time.Time, bool) {
	if w := q.first(held); w != nil {
		return w.at, true
	}
	return time.Time{}, false
}

func (q *queue) first(held func(controller int) bool) *queuedItem {
	var first *queuedItem
	for i, h := range q.heaps {
		if len(h) > 0 && !held(i) && (first == nil || h[0].before(first)) {
			first = h[0]
		}
	}
	return first
}

// hasUrgent reports whether a controller that has items has an urgent one.
func (q *queue) hasUrgent(controller int) bool { return q.heaps[controller][0].urgent }

func (q *queue) len() int { return len(q.index) }

func (w *queuedItem) due(now time.Time) bool { return w.urgent || !w.at.After(now) }

func (w *queuedItem) before(other *queuedItem) bool {
	if w.urgent != other.urgent {
		return w.urgent
	}
	if !w.at.Equal(other.at) {
		return w.at.Before(other.at)
	}
	return w.seq < other.seq
}

type itemHeap []*queuedItem

func (h itemHeap) Len() int           { return len(h) }
func (h itemHeap) Less(i, j int) bool { return h[i].before(h[j]) }
func (h itemHeap) Swap(i, j int) {
	h[i], h[j] = h[j], h[i]
	h[i].pos, h[j].pos = i, j
}
func (h *itemHeap) Push(x any) {
	w := x.(*queuedItem)
	w.pos = len(*h)
	*h = append(*h, w)
}
func (h *itemHeap) Pop() any {
	old := *h
	w := old[len(old)-1]
	old[len(old)-1] = nil
	*h = old[:len(old)-1]
	return w
}

// Backlog is the amount of waiting work.
type Backlog struct {
	Due    int           // items that are due
	Later  int           // items that wait for their time
	Oldest time.Duration // how long the oldest item has been due
}

// Backlog returns the amount of waiting work. It is safe to call while Run runs.
func (e *Engine) Backlog(now time.Time) Backlog { return e.queue.backlog(now) }

// Latest returns the latest snapshot, or nil before the first. It is safe to call while Run runs.
func (e *Engine) Latest() *Snapshot { return e.latest.Load() }

func (q *queue) backlog(now time.Time) Backlog {
	q.mu.Lock()
	defer q.mu.Unlock()
	b := Backlog{Later: len(q.index)}
	for _, h := range q.heaps {
		due := h.due(0, now)
		b.Due, b.Later = b.Due+due, b.Later-due
		if due > 0 {
			b.Oldest = max(b.Oldest, now.Sub(h[0].at))
		}
	}
	return b
}

// due counts the items that are due at i and below. Items below are never due earlier.
func (h itemHeap) due(i int, now time.Time) int {
	if i >= len(h) || !h[i].due(now) {
		return 0
	}
	return 1 + h.due(2*i+1, now) + h.due(2*i+2, now)
}
