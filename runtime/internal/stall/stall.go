// Package stall keeps callers from hanging with a disk. A system call that waits for a disk cannot be interrupted, so
// it runs in a goroutine of its own, which the caller can leave behind.
package stall

import (
	"context"
	"errors"
	"sync"
	"time"
)

// ErrStalled means that a call was not made, or has not returned. In that case it may still take effect.
var ErrStalled = errors.New("the disk does not respond")

// Disk says whether a disk is stalled. The zero value is one that is not.
type Disk struct {
	mu      sync.Mutex
	stalled bool
	signal  chan struct{}
}

// Set records whether the disk is stalled.
func (d *Disk) Set(stalled bool) {
	d.mu.Lock()
	defer d.mu.Unlock()
	if stalled == d.stalled {
		return
	}
	d.stalled = stalled
	if stalled {
		close(d.channel())
	} else {
		d.signal = make(chan struct{})
	}
}

// channel returns the signal. The caller holds the lock.
func (d *Disk) channel() chan struct{} {
	if d.signal == nil {
		d.signal = make(chan struct{})
	}
	return d.signal
}

// whenStalled returns a channel that is closed as soon as the disk is stalled. A nil Disk never is.
func (d *Disk) whenStalled() <-chan struct{} {
	if d == nil {
		return nil
	}
	d.mu.Lock()
	defer d.mu.Unlock()
	return d.channel()
}

// disk is that of the data directory, of which a process has one.
var disk = Disk{signal: make(chan struct{})}

// Set records whether the disk of the data directory is stalled.
func Set(stalled bool) { disk.Set(stalled) }

// Stalled returns a channel that is closed as soon as the disk of the data directory is stalled.
func Stalled() <-chan struct{} { return disk.whenStalled() }

// IsStalled reports whether the disk of the data directory is stalled.
func IsStalled() bool {
	disk.mu.Lock()
	defer disk.mu.Unlock()
	return disk.stalled
}

// pending has a *time.Time as a key for each call that may be waiting for the disk.
var pending sync.Map

// Track counts a call as pending until done is called.
func Track() (done func()) {
	began := time.Now()
	pending.Store(&began, nil)
	return func() { pending.Delete(&began) }
}

// LongestPending returns the age of the oldest pending call, or 0.
func LongestPending() (longest time.Duration) {
	for key := range pending.Range {
		if began, ok := key.(*time.Time); ok {
			longest = max(longest, time.Since(*began))
		}
	}
	return longest
}

// Guard makes one call at a time, so a stalled disk holds one thread, and no call overtakes one that was left behind.
// A call must not share memory with a caller that has got ErrStalled. The zero value is ready to use.
type Guard struct {
	// Other is a disk that the calls may use besides that of the data directory. It may be nil.
	Other *Disk

	once sync.Once
	busy chan struct{}
}

func (g *Guard) slot() chan struct{} {
	g.once.Do(func() { g.busy = make(chan struct{}, 1) })
	return g.busy
}

// Do calls f and waits for it however slow the disk is, but not while it is stalled.
func (g *Guard) Do(f func() error) error {
	defer Track()()
	stalled, other := Stalled(), g.Other.whenStalled()
	select {
	case <-stalled:
		return ErrStalled
	case <-other:
		return ErrStalled
	default:
	}
	select {
	case <-stalled:
		return ErrStalled
	case <-other:
		return ErrStalled
	case g.slot() <- struct{}{}:
		return g.run(f, stalled, other)
	}
}

// Wait calls f and waits for it, even while the disk is stalled.
func (g *Guard) Wait(f func() error) error {
	defer Track()()
	g.slot() <- struct{}{}
	return g.run(f, nil, nil)
}

// Within calls f and waits for it up to a timeout. It fails at once while an earlier call has not returned.
func (g *Guard) Within(timeout time.Duration, f func() error) error {
	select {
	case g.slot() <- struct{}{}:
	default:
		return ErrStalled
	}
	ctx, cancel := context.WithTimeout(context.Background(), timeout)
	defer cancel()
	return g.run(f, ctx.Done(), nil)
}

// run calls f and frees the slot. A panic goes to the caller, who may recover from it.
func (g *Guard) run(f func() error, giveUp, otherStalled <-chan struct{}) error {
	var err error
	done := make(chan any, 1)
	go func() {
		defer func() {
			<-g.busy
			done <- recover()
		}()
		err = f()
	}()
	select {
	case panicked := <-done:
		if panicked != nil {
			panic(panicked)
		}
		return err
	case <-otherStalled:
		return ErrStalled
	case <-giveUp:
		return ErrStalled
	}
}

// Get is Do for a function with a result. After an error it returns the zero value.
func Get[T any](g *Guard, f func() (T, error)) (T, error) {
	var value, zero T
	err := g.Do(func() (err error) {
		value, err = f()
		return err
	})
	if err != nil {
		return zero, err
	}
	return value, nil
}
