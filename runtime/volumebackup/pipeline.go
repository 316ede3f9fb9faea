package volumebackup

import (
	"context"
	"runtime"
	"sync"

	"warren.io/warren/runtime/internal/chans"
)

// pipeline runs work on the values of source in several goroutines, and calls take with the results in the original order. At most twice as many
// values as goroutines are in progress. It returns the first error.
func pipeline[T any](ctx context.Context, hands int, source func(give func(T) error) error, work, take func(T) error) error {
	type job struct {
		thing T
		done  chan error
	}
	ctx, cancel := context.WithCancel(ctx)
	var all sync.WaitGroup
	defer all.Wait()
	defer cancel()
	todo, queue := make(chan job), make(chan job, hands)
	var made error
	all.Go(func() {
		defer close(queue)
		defer close(todo)
		made = source(func(thing T) error {
			j := job{thing, make(chan error, 1)}
			for _, to := range []chan job{queue, todo} {
				if !chans.Send(ctx, to, j) {
					return ctx.Err()
				}
			}
			return nil
		})
	})
	for range hands {
		all.Go(func() {
			for j := range todo {
				j.done <- work(j.thing)
			}
		})
	}
	for j := range queue {
		select {
		case err := <-j.done:
			if err == nil {
				err = take(j.thing)
			}
			if err != nil {
				return err
			}
		case <-ctx.Done():
			return ctx.Err()
		}
	}
	return made
}

// workers returns how many blocks are processed at once.
func workers() int { return min(runtime.GOMAXPROCS(0), 8) }

// backupBlock is a block that is being written or read.
type backupBlock struct {
	frame
	block []byte // uncompressed
}
