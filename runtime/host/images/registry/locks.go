package registry

import (
	"context"
	"sync"

	"warren.io/warren/runtime/internal/chans"
)

// Locks is a set of locks by key. The zero value is ready to use. With it, one of several pulls fetches content that all need, and the others find
// it.
type Locks struct {
	mu   sync.Mutex
	held map[string]*held
}

type held struct {
	token chan struct{} // has an element while the key is locked
	users int           // who hold the lock or wait for it
}

// Lock waits for the lock, or for the end of ctx.
func (l *Locks) Lock(ctx context.Context, key string) error {
	h := l.join(key)
	if !chans.Send(ctx, h.token, struct{}{}) {
		l.leave(key)
		return ctx.Err()
	}
	return nil
}

// Unlock releases the lock.
func (l *Locks) Unlock(key string) {
	l.mu.Lock()
	h := l.held[key]
	l.mu.Unlock()
	<-h.token
	l.leave(key)
}

func (l *Locks) join(key string) *held {
	l.mu.Lock()
	defer l.mu.Unlock()
	if l.held == nil {
		l.held = map[string]*held{}
	}
	h := l.held[key]
	if h == nil {
		h = &held{token: make(chan struct{}, 1)}
		l.held[key] = h
	}
	h.users++
	return h
}

func (l *Locks) leave(key string) {
	l.mu.Lock()
	defer l.mu.Unlock()
	if h := l.held[key]; h.users > 1 {
		h.users--
	} else {
		delete(l.held, key)
	}
}
