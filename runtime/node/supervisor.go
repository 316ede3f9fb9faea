package node

import (
	"context"
	"errors"
	"slices"
	"strings"
	"sync"
	"time"

	"github.com/go-logr/logr"

	"warren.io/warren/runtime/etcd"
	"warren.io/warren/runtime/internal/delay"
	"warren.io/warren/runtime/server"
)

// part is a part of a node. It has those functions that it needs.
type part struct {
	name string
	// start returns once the parts after this one may use it. An error ends the node.
	start func(context.Context) error
	// run works in the background until its context ends. It is called again if it fails.
	run func(context.Context) error
	// drain ends what others use of the part, while all parts still work.
	drain func(context.Context) error
	// stop is called when nothing works in the background any more, also if start has failed.
	stop func(context.Context) error
	// checks are the part's lines of /readyz. They are asked for before the part has started, too.
	checks func(context.Context) []server.Check
}

// retryInterval is the wait before something is tried again that may soon succeed.
const retryInterval = time.Second

// loop returns a run function that cannot fail.
func loop(f func(context.Context)) func(context.Context) error {
	return func(ctx context.Context) error {
		f(ctx)
		return nil
	}
}

// supervisor starts parts in their order, restarts those that fail, and stops them in reverse order.
type supervisor struct {
	log    logr.Logger
	health healthBoard
	work   sync.WaitGroup // in the background

	mu      sync.Mutex
	parts   []part
	started int
}

// Go calls f in the background. The node does not stop before it returns.
func (s *supervisor) Go(f func()) { s.work.Go(f) }

// startParts starts parts until one fails.
func (s *supervisor) startParts(ctx context.Context, parts ...part) error {
	s.mu.Lock()
	s.parts = append(s.parts, parts...)
	s.mu.Unlock()
	for _, p := range parts {
		s.started++
		if p.start != nil {
			if err := p.start(ctx); err != nil {
				return err
			}
		}
		if p.run != nil {
			s.Go(func() { s.keepRunning(ctx, p) })
		}
	}
	return nil
}

// restartWait is the wait before a part that has failed is started again.
const restartWait = 10 * time.Second

func (s *supervisor) keepRunning(ctx context.Context, p part) {
	for {
		err := p.run(ctx)
		if err == nil || ctx.Err() != nil || errors.Is(err, etcd.ErrClosed) {
			return
		}
		s.log.Error(err, "a component of this node failed; restarting it", "part", p.name, "wait", restartWait.String())
		s.health.set(p.name, err)
		if !delay.Sleep(ctx, restartWait) {
			return
		}
		s.health.set(p.name, nil)
	}
}

// stopParts drains all parts, cancels what they do in the background, and stops them.
func (s *supervisor) stopParts(ctx context.Context, cancel func()) {
	each := func(f func(part) func(context.Context) error) {
		for _, p := range slices.Backward(s.parts[:s.started]) {
			if do := f(p); do != nil {
				s.logFailure(p.name, do(ctx))
			}
		}
	}
	each(func(p part) func(context.Context) error { return p.drain })
	cancel()
	s.work.Wait()
	each(func(p part) func(context.Context) error { return p.stop })
}

func (s *supervisor) logFailure(part string, err error) {
	if err != nil {
		s.log.Error(err, "could not be stopped cleanly", "part", part)
	}
}

// checkParts returns the lines of /readyz. What a part says itself replaces what was noted about it.
func (s *supervisor) checkParts(ctx context.Context) []server.Check {
	out := s.health.checks()
	s.mu.Lock()
	parts := s.parts
	s.mu.Unlock()
	for _, p := range parts {
		if p.checks == nil {
			continue
		}
		for _, c := range p.checks(ctx) {
			if i := slices.IndexFunc(out, func(o server.Check) bool { return o.Name == c.Name }); i >= 0 {
				out[i] = c
			} else {
				out = append(out, c)
			}
		}
	}
	return out
}

// healthBoard holds what is noted about parts, in the order in which they were first named.
type healthBoard struct {
	mu    sync.Mutex
	names []string
	errs  map[string]error
}

func (b *healthBoard) set(name string, err error) {
	b.mu.Lock()
	defer b.mu.Unlock()
	if b.errs == nil {
		b.errs = map[string]error{}
	}
	if _, known := b.errs[name]; !known {
		b.names = append(b.names, name)
	}
	b.errs[name] = err
}

func (b *healthBoard) checks() []server.Check {
	b.mu.Lock()
	defer b.mu.Unlock()
	var out []server.Check
	for _, name := range b.names {
		out = append(out, check(name, b.errs[name]))
	}
	return out
}

func check(name string, err error) server.Check {
	c := server.Check{Name: name, OK: err == nil}
	if err != nil {
		c.Message = err.Error()
	}
	return c
}

// warned returns a line of /readyz about troubles that do not keep a node from working.
func warned(name string, warnings []string) server.Check {
	c := server.Check{Name: name, OK: true}
	if len(warnings) > 0 {
		c.Message = "warning: " + strings.Join(warnings, "; ")
	}
	return c
}
