package reserve

import (
	"context"
	"sync"
	"time"

	"golang.org/x/sys/unix"
)

const (
	// loanInodes are enough to start a container.
	loanInodes = 64
	// maxFreeze is how long tasks stand still for one loan. It goes on without that protection.
	maxFreeze = 5 * time.Second
)

// Purpose says how deep a loan may reach into the reserve.
type Purpose int

// The values of Purpose.
const (
	Routine Purpose = iota // what happens again and again leaves the last part alone
	Repair                 // what restores a service or frees space leaves enough to start the store
	Store                  // the start of the store may take everything
)

// Loan is access to the reserve while the tasks are frozen. There is one at a time. A nil one lends nothing.
type Loan struct {
	r        *Reserve
	keep     room // what it leaves in the reserve
	owed     room // what the reserve should have again
	began    time.Time
	ended    chan struct{}
	finished chan struct{}
}

// Borrow returns a loan if fewer than bytes are free, or hardly any inodes. It returns nil if there is room, or nothing
// to lend. The loan has released inodes, but no bytes yet: programs that are not tasks may still be writing.
func (r *Reserve) Borrow(p Purpose, bytes int64) *Loan {
	if r == nil {
		return nil
	}
	if _, ok := r.offer(p, bytes); !ok {
		return nil
	}
	r.awaitTurn()
	keep, ok := r.offer(p, bytes)
	if !ok {
		r.lending.Unlock()
		return nil
	}
	r.mu.Lock()
	has, last := r.size(), look(r.dir).last()
	r.mu.Unlock()
	l := &Loan{r: r, keep: keep, owed: room{last.bytes, max(has.inodes, last.inodes)}}
	if p == Store {
		l.owed.bytes = max(has.bytes, last.bytes)
	}
	l.begin()
	return l
}

// awaitTurn returns with the lock that a loan holds.
func (r *Reserve) awaitTurn() {
	r.lending.Lock()
	<-time.After(time.Until(r.nextLoan))
}

// begin returns when the tasks are frozen, or cannot be.
func (l *Loan) begin() {
	l.began, l.ended, l.finished = time.Now(), make(chan struct{}), make(chan struct{})
	granted := make(chan struct{})
	go l.run(sync.OnceFunc(func() { close(granted) }))
	<-granted
	if look(l.r.dir).free.inodes < loanInodes {
		l.release(room{inodes: loanInodes})
	}
}

// Renew is for the next step of long work. If the tasks would soon be thawed, it repays the loan and begins it again.
func (l *Loan) Renew() {
	if l != nil && time.Since(l.began) > maxFreeze/4 {
		l.End()
		l.r.awaitTurn()
		l.begin()
	}
}

// offer reports whether a loan is needed and possible, and returns what it has to leave.
func (r *Reserve) offer(p Purpose, bytes int64) (keep room, ok bool) {
	d := look(r.dir)
	lacksBytes, lacksInodes := d.forRoot < bytes, d.free.inodes < loanInodes
	if !lacksBytes && !lacksInodes {
		return keep, false
	}
	switch last := d.last(); p {
	case Routine:
		keep = last
	case Repair:
		keep = room{last.bytes / 4, loanInodes}
	case Store:
	}
	r.mu.Lock()
	defer r.mu.Unlock()
	has := r.size()
	return keep, lacksBytes && has.bytes >= keep.bytes+step || lacksInodes && has.inodes > keep.inodes
}

// run keeps the tasks frozen until the loan is repaid.
func (l *Loan) run(grant func()) {
	r := l.r
	defer close(l.finished)
	defer r.lending.Unlock()
	repay := sync.OnceFunc(func() {
		r.mu.Lock()
		defer r.mu.Unlock()
		_ = r.grow(l.owed) // what has been used is gone
	})
	if r.Freeze != nil {
		ctx, cancel := context.WithTimeout(context.Background(), maxFreeze)
		defer cancel()
		_ = r.Freeze(ctx, func(ctx context.Context) error { // without it, the loan may still succeed
			grant()
			select {
			case <-l.ended:
				repay()
			case <-ctx.Done():
			}
			return nil
		})
		// However many loans wait, tasks run for half of the time.
		r.nextLoan = time.Now().Add(min(time.Since(l.began), maxFreeze))
	}
	grant()
	<-l.ended
	repay()
}

func (l *Loan) release(by room) bool {
	l.r.mu.Lock()
	defer l.r.mu.Unlock()
	return l.r.shrink(by, l.keep)
}

// Free releases what it takes for so many bytes to be free.
func (l *Loan) Free(bytes int64) {
	if l == nil {
		return
	}
	if lacks := bytes - look(l.r.dir).forRoot; lacks > 0 {
		l.release(room{bytes: lacks})
	}
}

// Preallocate is like the function of that name, but moves room from the reserve to the file.
func (l *Loan) Preallocate(path string, size int64) {
	if allocated(path) >= size || !WritesInPlace(path) {
		return
	}
	tries := 3 // a writer that is not frozen must not get the whole reserve
	more := func() bool {
		tries--
		return l != nil && tries >= 0 && l.release(room{bytes: max(size-allocated(path), 0) + step})
	}
	_ = allocate(path, 0, unix.FALLOC_FL_KEEP_SIZE, size, more) // the write that needs it will fail, and say so
}

// End takes back what is left, and thaws the tasks. Except for the store, bytes beyond the last part stay free.
func (l *Loan) End() {
	if l != nil {
		close(l.ended)
		<-l.finished
	}
}

// EndAfter ends the loan later, and returns at once.
func (l *Loan) EndAfter(d time.Duration) {
	if l != nil {
		time.AfterFunc(d, l.End)
	}
}
