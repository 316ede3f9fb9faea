package blocks

import (
	"cmp"
	"context"
	"errors"
	"sync"
	"time"
)

// Group is trees that are captured at one moment, such as the tables and the log of a database.
type Group struct {
	Trees []Tree
	// Freeze and Pauses take the place of those of the trees.
	Freeze func(ctx context.Context, work func(context.Context) error) (time.Duration, error)
	Pauses *Pauses
}

// GroupSource captures several trees, as Group.Capture does.
type GroupSource func(context.Context, []Options) ([]Result, error)

// TreeError is an error of one tree of a group, or of its sink.
type TreeError struct {
	Tree int // in Group.Trees
	Err  error
}

// Error implements error.
func (e *TreeError) Error() string { return e.Err.Error() }

// Unwrap returns the cause.
func (e *TreeError) Unwrap() error { return e.Err }

// MaxPauseOf returns the bound on the pause of a group, which is the smallest that one of its trees has.
func MaxPauseOf(options []Options) (limit time.Duration) {
	for _, o := range options {
		if own := cmp.Or(o.MaxPause, DefaultMaxPause); limit == 0 || own < limit {
			limit = own
		}
	}
	return limit
}

// Meeting lets parties that each read a Source share one capture of a group. It serves once.
type Meeting struct {
	capture GroupSource
	ended   chan struct{} // closed when results and err are set
	results []Result
	err     error

	mu       sync.Mutex
	contexts []context.Context // nil for those that have yet to come
	options  []Options
	missing  int // 0 once the capture has begun or is cancelled
}

// ErrMetAlready is returned to a party that asks a Meeting for a second capture.
var ErrMetAlready = errors.New("a volume cannot be read again without those that belong with it")

// NewMeeting returns a meeting for the trees of a group.
func NewMeeting(trees int, capture GroupSource) *Meeting {
	return &Meeting{capture: capture, ended: make(chan struct{}),
		contexts: make([]context.Context, trees), options: make([]Options, trees), missing: trees}
}

// Source returns the source of one tree. It waits until all have been called, and fails if the context of any ends.
func (m *Meeting) Source(tree int) Source {
	return func(ctx context.Context, o Options) (Result, error) {
		isLast, err := m.join(ctx, tree, o)
		if err != nil {
			return Result{}, err
		}
		if isLast {
			m.run(ctx)
		}
		defer context.AfterFunc(ctx, func() { m.Cancel(context.Cause(ctx)) })()
		<-m.ended // until then, the capture may call the sink
		if m.err != nil {
			return Result{}, m.err
		}
		return m.results[tree], nil
	}
}

func (m *Meeting) join(ctx context.Context, tree int, o Options) (isLast bool, err error) {
	m.mu.Lock()
	defer m.mu.Unlock()
	if m.contexts[tree] != nil {
		return false, ErrMetAlready
	}
	m.contexts[tree], m.options[tree] = ctx, o
	if m.missing == 0 { // it is cancelled
		return false, nil
	}
	m.missing--
	return m.missing == 0, nil
}

func (m *Meeting) run(ctx context.Context) {
	defer close(m.ended)
	ctx, cancel := context.WithCancelCause(ctx)
	defer cancel(nil)
	for _, party := range m.contexts {
		defer context.AfterFunc(party, func() { cancel(context.Cause(party)) })()
	}
	m.err = errors.New("the capture has panicked") // the others must not take that for a success
	m.results, m.err = m.capture(ctx, m.options)
}

// Cancel says that a party will not come, which fails the others. It has no effect once all have met.
func (m *Meeting) Cancel(cause error) {
	m.mu.Lock()
	defer m.mu.Unlock()
	if m.missing > 0 {
		m.missing, m.err = 0, cmp.Or(cause, context.Canceled)
		close(m.ended)
	}
}
