package sitebackups

import (
	"sync"
	"time"

	"warren.io/warren/runtime/addons/backups/target"
)

// restoreGrace covers the pauses between the calls of a restore, and the time until a failed one is repeated.
const restoreGrace = 10 * time.Minute

// readers are the restores from one series on this node. Nothing expires while there are any.
type readers struct {
	mu     sync.Mutex
	open   int
	closed time.Time
}

func (n *Node) readersOf(g grant) *readers {
	r, _ := n.readers.LoadOrStore(g.URL+" "+g.Key.Series().Prefix(), &readers{})
	return r.(*readers)
}

func (r *readers) active() bool {
	r.mu.Lock()
	defer r.mu.Unlock()
	return r.open > 0 || time.Since(r.closed) < restoreGrace
}

// add counts a target as a reader until it is closed.
func (r *readers) add(t target.Target) target.Target {
	r.mu.Lock()
	defer r.mu.Unlock()
	r.open++
	return reader{t, sync.OnceFunc(func() {
		r.mu.Lock()
		defer r.mu.Unlock()
		r.open--
		r.closed = time.Now()
	})}
}

type reader struct {
	target.Target
	leave func()
}

func (r reader) Close() error {
	r.leave()
	return r.Target.Close()
}
