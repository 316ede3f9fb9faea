package sitebackups

import (
	"sync"
	"time"

	"warren.io/warren/runtime/internal/backup/repository"
	"warren.io/warren/runtime/internal/backup/site"
	"warren.io/warren/runtime/internal/backup/target"
)

// keptReplacements is the number of resets and restores of a volume that can be taken back.
const keptReplacements = 3

// beforeReplacements returns the last backups of data that was then replaced. A volume that was reset after a loss must
// not push out the only copy of what it had.
func beforeReplacements(newestFirst []repository.Backup) (last []repository.Backup) {
	for i := 1; i < len(newestFirst) && len(last) < keptReplacements; i++ {
		if site.MetaOf(newestFirst[i]).Step != site.MetaOf(newestFirst[i-1]).Step {
			last = append(last, newestFirst[i])
		}
	}
	return last
}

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
