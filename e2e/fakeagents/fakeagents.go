// Package fakeagents runs many workers in one process, for tests of scale: the real controllers, engine and copy of the store, each with its
// own key over the real API with mTLS, on simulated machines whose tasks start and stop at once. They write no journal.
package fakeagents

import (
	"context"
	"errors"
	"fmt"
	"path/filepath"
	"sync"
	"sync/atomic"

	"warren.io/warren/e2e/testbed"
)

// Group is a set of running agents.
type Group struct {
	Names    []string
	stop     []context.CancelFunc // by the index in Names
	all      sync.WaitGroup
	received atomic.Int64
}

// Start joins count agents with a token that allows as many uses, evenly spread over the managers at these addresses, and runs them until
// Stop. They connect from the given host and keep their keys below dir.
func Start(ctx context.Context, at *testbed.Host, dir, token string, count int, managers ...string) (*Group, error) {
	g := &Group{}
	for i := range count {
		name := fmt.Sprintf("agent%03d", i)
		a := &agent{name: name, dir: filepath.Join(dir, name), link: link{host: at, managers: managers, received: &g.received}}
		a.link.next.Store(int64(i))
		if err := a.join(ctx, token); err != nil {
			return nil, errors.Join(fmt.Errorf("join %s: %w", name, err), g.Stop())
		}
		ctx, stop := context.WithCancel(ctx)
		g.Names, g.stop = append(g.Names, name), append(g.stop, stop)
		g.all.Go(func() { a.run(ctx) })
	}
	return g, nil
}

// Received returns how many bytes the agents have received from managers, without the headers of TCP and IP.
func (g *Group) Received() int64 { return g.received.Load() }

// Kill ends the first count agents, and returns their names.
func (g *Group) Kill(count int) []string {
	for _, stop := range g.stop[:count] {
		stop()
	}
	return g.Names[:count]
}

// Stop stops all agents.
func (g *Group) Stop() error {
	g.Kill(len(g.Names))
	g.all.Wait()
	return nil
}
