package dockerapi

import (
	"net/http"
	"runtime"
	"sync"
	"time"

	"golang.org/x/sync/semaphore"
)

const (
	// maxLists is how many requests may have all tasks in memory at once.
	maxLists = 2
	// maxLookups is the same for those that look for one container. They do not wait for lists, which may be slow.
	maxLookups = 8
	// maxRemembered is how many tasks the last lists of all connections may have together.
	maxRemembered = 100_000
	// A client that has a turn is cut off unless it takes each piece of its answer in time.
	pieceSize, pieceTimeout = 64 << 10, 10 * time.Second
)

// limits bound the memory that the requests of all callers take together.
type limits struct {
	lists, lookups, remembered *semaphore.Weighted
}

func newLimits() limits {
	return limits{semaphore.NewWeighted(maxLists), semaphore.NewWeighted(maxLookups), semaphore.NewWeighted(maxRemembered)}
}

// inTurn makes a handler that reads all tasks wait for its turn. That lasts until the answer is sent, which is as large.
func (l limits) inTurn(serve handler) handler {
	return func(w *response, r *http.Request) error {
		if err := l.lists.Acquire(r.Context(), 1); err != nil {
			return err
		}
		defer l.lists.Release(1)
		w.hasTurn = true
		err := serve(w, r)
		w.hasTurn = false
		w.setDeadline(time.Time{})
		return err
	}
}

// remember keeps a list for the events of its connection, if there is room.
func (l limits) remember(c *connection, list *catalog) {
	c.takeList()
	if n := int64(len(list.tasks)); l.remembered.TryAcquire(n) {
		c.release = sync.OnceFunc(func() { l.remembered.Release(n) })
		runtime.AddCleanup(list, func(release func()) { release() }, c.release) // for a connection that is closed
		c.listed, list.objects = list, nil
	}
}
