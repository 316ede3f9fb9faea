package control

import (
	"context"
	"errors"
	"fmt"
	"sync"
	"time"

	"warren.io/warren/apis/meta"
	"warren.io/warren/runtime/internal/chans"
	"warren.io/warren/runtime/internal/delay"
	"warren.io/warren/runtime/store"
)

// Run runs the engine until ctx ends or leadership is lost (ErrFenced). When the watch breaks, it lists the store again. Meanwhile it
// continues with the last snapshot, so that a disconnected agent still restarts crashed tasks. Nothing runs before the first list. It
// fails if the contracts of the controllers conflict.
func (e *Engine) Run(ctx context.Context) error {
	e.init()
	if err := e.checkContracts(); err != nil {
		return fmt.Errorf("engine %s: %w", e.Name, err)
	}
	defer e.stopWork()
	var wait time.Duration
	for failed := 0; ctx.Err() == nil; {
		l, err := e.relist(ctx, wait)
		if err == nil {
			failed, wait = 0, 0
			e.Load(l.objects, l.revision)
			err = e.follow(ctx, l.revision)
		}
		switch {
		case errors.Is(err, store.ErrFenced):
			return fmt.Errorf("engine %s: %w", e.Name, err)
		case ctx.Err() != nil || errors.Is(err, store.ErrCompacted):
			continue
		}
		e.Log.Error(err, "lost the watch on the store; listing again", "engine", e.Name)
		failed++
		wait = backoff(item{name: e.Name}, min(failed+2, 11))
	}
	return ctx.Err()
}

// listing is the result of List.
type listing struct {
	objects  []meta.Object
	revision store.Revision
	err      error
}

// relist waits and lists the store. Meanwhile it works with the current snapshot.
func (e *Engine) relist(ctx context.Context, wait time.Duration) (listing, error) {
	e.WatchLost()
	call, cancel := context.WithCancel(ctx) // Work outlasts the list
	defer cancel()
	answer := make(chan listing, 1)
	go func() {
		var l listing
		delay.Sleep(call, wait)
		l.objects, l.revision, l.err = e.Store.List(store.WithUndecodable(call))
		answer <- l
	}()
	if e.snap == nil {
		l := <-answer
		return l, l.err
	}
	return e.work(ctx, nil, answer)
}

func (e *Engine) checkContracts() error {
	var all []Contract
	for _, p := range e.runners {
		all = append(all, p.contract)
	}
	return CheckContracts(e.Kinds, all)
}

// follow works until the watch ends.
func (e *Engine) follow(ctx context.Context, rev store.Revision) error {
	call, cancel := context.WithCancel(ctx) // Work outlasts the watch
	defer cancel()
	_, err := e.work(ctx, e.Store.Watch(store.WithUndecodable(call), rev), nil)
	return err
}

// work runs what is due until the watch ends or a listing arrives. Either may be nil.
func (e *Engine) work(ctx context.Context, watch <-chan store.Batch, answer <-chan listing) (listing, error) {
	timer := time.NewTimer(time.Hour)
	defer timer.Stop()
	for {
		if err := e.drain(ctx, watch); err != nil {
			return listing{}, err
		}
		timer.Reset(e.wait())
		select {
		case b, ok := <-watch:
			if err := e.take(b, ok); err != nil {
				return listing{}, err
			}
		case l := <-answer:
			return l, l.err
		case <-e.requests.wake():
		case <-timer.C:
		case <-ctx.Done():
			return listing{}, ctx.Err()
		}
	}
}

// drain runs what is due. Between two reconciles it applies new commits, so that each sees the latest state.
func (e *Engine) drain(ctx context.Context, watch <-chan store.Batch) error {
	for {
		for more := true; more; {
			select {
			case b, ok := <-watch:
				if err := e.take(b, ok); err != nil {
					return err
				}
			default:
				more = false
			}
		}
		e.TakeRequests()
		if ran, err := e.Step(ctx); !ran || err != nil {
			return err
		}
	}
}

func (e *Engine) take(b store.Batch, ok bool) error {
	if !ok {
		return errWatchClosed
	}
	if b.Err != nil {
		return b.Err
	}
	e.Apply(b)
	return nil
}

var errWatchClosed = errors.New("watch was closed")

func (e *Engine) wait() time.Duration {
	at, ok := e.Next()
	if !ok {
		return time.Hour
	}
	return max(at.Sub(e.Now()), 0)
}

// requests are requests of other goroutines to run an item.
type requests struct {
	mu     sync.Mutex
	asked  []request
	signal chan struct{}
}

type request struct{ controller, item string }

// wake returns the signal channel. It is created on demand, since a request may come before the engine is initialized.
func (p *requests) wake() chan struct{} {
	p.mu.Lock()
	defer p.mu.Unlock()
	if p.signal == nil {
		p.signal = make(chan struct{}, 1)
	}
	return p.signal
}

// Enqueue runs a work item again, because something outside of the store has changed. It is safe to call from any goroutine.
func (e *Engine) Enqueue(controller, name string) {
	e.requests.mu.Lock()
	e.requests.asked = append(e.requests.asked, request{controller, name})
	e.requests.mu.Unlock()
	chans.Notify(e.requests.wake())
}

// TakeRequests schedules the items that were requested by Enqueue, or whose Work has ended. Run calls it; engines driven by Step need it.
func (e *Engine) TakeRequests() {
	e.takeResults()
	e.requests.mu.Lock()
	asked := e.requests.asked
	e.requests.asked = nil
	e.requests.mu.Unlock()
	for _, p := range asked {
		for i := range e.runners {
			if e.runners[i].contract.Name == p.controller {
				e.schedule(i, p.item)
			}
		}
	}
}
