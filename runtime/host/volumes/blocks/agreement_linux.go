package blocks

import (
	"context"
	"sync"
)

// Several replicas commit their rounds together in two phases. Each first stores its next notes beside the present
// ones, where they do not count. When all have done so, each commits as it would alone. The first such commit decides
// for all: after a crash, a replica takes its next notes if another one has committed that round.

// Agreement lets several replicas commit one round each, all or none. It serves once.
type Agreement struct {
	reached chan struct{}

	mu      sync.Mutex
	missing int
	failure error
}

// NewAgreement returns an agreement of so many replicas. If one fails, the caller ends the contexts of the others.
func NewAgreement(replicas int) *Agreement {
	return &Agreement{missing: replicas, reached: make(chan struct{})}
}

// join waits for the others. It returns nil either to all or to none.
func (a *Agreement) join(ctx context.Context) error {
	a.mu.Lock()
	if a.missing--; a.missing == 0 && a.failure == nil {
		close(a.reached)
	}
	a.mu.Unlock()
	select {
	case <-a.reached:
		return nil
	case <-ctx.Done():
	}
	a.mu.Lock()
	defer a.mu.Unlock()
	if a.missing > 0 {
		a.failure = context.Cause(ctx)
	}
	return a.failure
}

// agree is the first phase. Once it has returned nil, the round may count even if this replica fails to commit it.
func (c *receiver) agree(ctx context.Context, next notes) error {
	if c.Agreement == nil {
		return nil
	}
	if next != c.notes {
		prepared := c.notes
		prepared.Next = &next
		if err := c.writeNotes(prepared); err != nil {
			return err
		}
	}
	return c.Agreement.join(ctx)
}

// Settle commits an interrupted round that another replica has committed, so that State shows it. Recover does that, too.
func (r Replica) Settle() error {
	_, err := r.settle()
	return err
}

func (r Replica) settle() (notes, error) {
	n, err := r.readNotes()
	next := n.Next
	if n.Next = nil; next == nil || r.IsCommitted == nil {
		return n, err
	}
	if is, err := r.IsCommitted(next.Label); err != nil || !is {
		return n, err
	}
	return *next, r.writeNotes(*next)
}
