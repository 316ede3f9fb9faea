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

	"warren.io/warren/apis/rpc"
	"warren.io/warren/runtime/internal/delay"
	"warren.io/warren/runtime/store/etcd"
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
	Checks func(context.Context) []rpc.Check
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
func (s *Supervisor) Checks(ctx context.Context) []rpc.Check {
	out := s.Health.Checks()
	s.mu.Lock()
	parts := s.parts
	s.mu.Unlock()
	for _, p := range parts {
		if p.Checks != nil {
			out = replaceChecks(out, p.Checks(ctx)...)
		}
	}
	return out
}

// replaceChecks puts each check in the place of the one with its name, or else at the end.
func replaceChecks(all []rpc.Check, checks ...rpc.Check) []rpc.Check {
	for _, c := range checks {
		if i := slices.IndexFunc(all, func(o rpc.Check) bool { return o.Name == c.Name }); i >= 0 {
			all[i] = c
		} else {
			all = append(all, c)
		}
	}
	return all
}

// Health holds what is noted about parts, in the order in which they were first named.
type Health struct {
	mu     sync.Mutex
	checks []rpc.Check
}

// Set notes how a part is: nil if it works.
func (h *Health) Set(name string, err error) {
	h.mu.Lock()
	defer h.mu.Unlock()
	h.checks = replaceChecks(h.checks, Check(name, err))
}

// Checks returns the notes as lines of /readyz.
func (h *Health) Checks() []rpc.Check {
	h.mu.Lock()
	defer h.mu.Unlock()
	return slices.Clone(h.checks)
}

// Check returns a line of /readyz.
func Check(name string, err error) rpc.Check {
	c := rpc.Check{Name: name, OK: err == nil}
	if err != nil {
		c.Message = err.Error()
	}
	return c
}

// Warned returns a line of /readyz about troubles that do not keep a node from working.
func Warned(name string, warnings []string) rpc.Check {
	c := rpc.Check{Name: name, OK: true}
	if len(warnings) > 0 {
		c.Message = "warning: " + strings.Join(warnings, "; ")
	}
	return c
}
