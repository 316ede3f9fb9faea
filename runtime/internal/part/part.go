// Package part starts, restarts and stops the parts of a node, and collects their lines of /readyz.
package part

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

// Part is a part of a node. It has those functions that it needs.
type Part struct {
	Name string
	// Start returns once the parts after this one may use it. An error ends the node.
	Start func(context.Context) error
	// Run works in the background until its context ends. It is called again if it fails.
	Run func(context.Context) error
	// Drain ends what others use of the part, while all parts still work.
	Drain func(context.Context) error
	// Stop is called when nothing works in the background any more, also if Start has failed.
	Stop func(context.Context) error
	// Checks are the part's lines of /readyz. They are asked for before the part has started, too.
	Checks func(context.Context) []server.Check
}

// Loop returns a part that works in the background and cannot fail.
func Loop(name string, run func(context.Context)) Part { return Part{Name: name, Run: Infallible(run)} }

// Infallible makes f a function of a Part.
func Infallible(f func(context.Context)) func(context.Context) error {
	return func(ctx context.Context) error {
		f(ctx)
		return nil
	}
}

// UsageError is an error in how a command was written.
type UsageError struct{ Err error }

func (e UsageError) Error() string { return e.Err.Error() }

// Unwrap returns the error itself.
func (e UsageError) Unwrap() error { return e.Err }

// Supervisor starts parts in their order, restarts those that fail, and stops them in reverse order.
type Supervisor struct {
	Log    logr.Logger
	Health Health
	work   sync.WaitGroup // in the background

	mu      sync.Mutex
	parts   []Part
	started int
}

// Go calls f in the background. The node does not stop before it returns.
func (s *Supervisor) Go(f func()) { s.work.Go(f) }

// Start starts parts until one fails.
func (s *Supervisor) Start(ctx context.Context, parts ...Part) error {
	s.mu.Lock()
	s.parts = append(s.parts, parts...)
	s.mu.Unlock()
	for _, p := range parts {
		s.started++
		if p.Start != nil {
			if err := p.Start(ctx); err != nil {
				return err
			}
		}
		if p.Run != nil {
			s.Go(func() { s.keepRunning(ctx, p) })
		}
	}
	return nil
}

// restartWait is the wait before a part that has failed is started again.
const restartWait = 10 * time.Second

func (s *Supervisor) keepRunning(ctx context.Context, p Part) {
	for {
		err := p.Run(ctx)
		if err == nil || ctx.Err() != nil || errors.Is(err, etcd.ErrClosed) {
			return
		}
		s.Log.Error(err, "a component of this node failed; restarting it", "part", p.Name, "wait", restartWait.String())
		s.Health.Set(p.Name, err)
		if !delay.Sleep(ctx, restartWait) {
			return
		}
		s.Health.Set(p.Name, nil)
	}
}

// Stop drains all parts, cancels what they do in the background, and stops them.
func (s *Supervisor) Stop(ctx context.Context, cancel func()) {
	each := func(f func(Part) func(context.Context) error) {
		for _, p := range slices.Backward(s.parts[:s.started]) {
			if do := f(p); do != nil {
				s.LogFailure(p.Name, do(ctx))
			}
		}
	}
	each(func(p Part) func(context.Context) error { return p.Drain })
	cancel()
	s.work.Wait()
	each(func(p Part) func(context.Context) error { return p.Stop })
}

// LogFailure logs an error in stopping a part, if there is one.
func (s *Supervisor) LogFailure(part string, err error) {
	if err != nil {
		s.Log.Error(err, "could not be stopped cleanly", "part", part)
	}
}

// Checks returns the lines of /readyz. What a part says itself replaces what was noted about it.
func (s *Supervisor) Checks(ctx context.Context) []server.Check {
	out := s.Health.Checks()
	s.mu.Lock()
	parts := s.parts
	s.mu.Unlock()
	for _, p := range parts {
		if p.Checks == nil {
			continue
		}
		for _, c := range p.Checks(ctx) {
			if i := slices.IndexFunc(out, func(o server.Check) bool { return o.Name == c.Name }); i >= 0 {
				out[i] = c
			} else {
				out = append(out, c)
			}
		}
	}
	return out
}

// Health holds what is noted about parts, in the order in which they were first named.
type Health struct {
	mu    sync.Mutex
	names []string
	errs  map[string]error
}

// Set notes how a part is: nil if it works.
func (b *Health) Set(name string, err error) {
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

// Checks returns the notes as lines of /readyz.
func (b *Health) Checks() []server.Check {
	b.mu.Lock()
	defer b.mu.Unlock()
	var out []server.Check
	for _, name := range b.names {
		out = append(out, Check(name, b.errs[name]))
	}
	return out
}

// Check returns a line of /readyz.
func Check(name string, err error) server.Check {
	c := server.Check{Name: name, OK: err == nil}
	if err != nil {
		c.Message = err.Error()
	}
	return c
}

// Warned returns a line of /readyz about troubles that do not keep a node from working.
func Warned(name string, warnings []string) server.Check {
	c := server.Check{Name: name, OK: true}
	if len(warnings) > 0 {
		c.Message = "warning: " + strings.Join(warnings, "; ")
	}
	return c
}
