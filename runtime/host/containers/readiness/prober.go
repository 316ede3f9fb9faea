package readiness

import (
	"cmp"
	"context"
	"fmt"
	"slices"
	"sync"
	"time"

	"warren.io/warren/apis/meta"
	v1 "warren.io/warren/apis/v1"
	"warren.io/warren/runtime/host/images"
	"warren.io/warren/runtime/host/images/ociarchive"
)

// This file runs the startup, readiness and liveness probes of a process in their order.

// ResolveProbe returns a probe that can be run. One that refers to the image's HEALTHCHECK gets its command from there, and what the service leaves
// out, with Docker's defaults. start is the default start period.
func ResolveProbe(c *v1.Readiness, h *images.Healthcheck, start time.Duration) (*v1.Readiness, error) {
	if c == nil || !c.Image {
		return c, nil
	}
	if h == nil || len(h.Test) == 0 || h.Test[0] == "NONE" {
		return nil, fmt.Errorf("%w: the image has no HEALTHCHECK; give the service a check of its own", ociarchive.ErrInvalid)
	}
	out := *c
	out.Image = false
	switch h.Test[0] {
	case "CMD":
		out.Exec = &v1.ExecCheck{Command: h.Test[1:]}
	case "CMD-SHELL":
		out.Exec = &v1.ExecCheck{Command: slices.Concat(h.Shell, h.Test[1:])}
	default:
		return nil, fmt.Errorf("%w: the image's HEALTHCHECK begins with %q, which is neither CMD nor CMD-SHELL", ociarchive.ErrInvalid, h.Test[0])
	}
	for _, x := range []struct {
		to               **meta.Duration
		image, byDefault time.Duration
	}{{&out.Interval, h.Interval, 30 * time.Second}, {&out.Timeout, h.Timeout, 30 * time.Second}, {&out.StartPeriod, h.StartPeriod, start}} {
		if *x.to != nil {
			continue
		}
		x.image = cmp.Or(x.image, x.byDefault)
		*x.to = new(max(meta.Duration(x.image), 0))
	}
	out.Retries = cmp.Or(out.Retries, min(max(h.Retries, 0), v1.MaxRetries))
	*out.Interval = max(*out.Interval, v1.MinCheckInterval)
	out.Default()
	var problems meta.Problems
	if out.Validate(&problems, "HEALTHCHECK"); problems.Err() != nil {
		return nil, fmt.Errorf("%w: the image's %w", ociarchive.ErrInvalid, problems.Err())
	}
	return &out, nil
}

// ProbeOfImage returns the image's HEALTHCHECK with the timing that c sets, or nil if c is nil or the image has no check
// that can be run. As in Docker, a task counts as starting until its retries are used up after the start period.
func ProbeOfImage(c *v1.Readiness, h *images.Healthcheck) *v1.Readiness {
	if c == nil {
		return nil
	}
	timing := *c
	if c.Interval != nil {
		timing.Interval = new(*c.Interval) // Resolve may raise it
	}
	check, err := ResolveProbe(&timing, h, 0)
	if err != nil {
		return nil
	}
	check.StartPeriod = new(*check.StartPeriod + meta.Duration(check.Retries)**check.Interval)
	return check
}

// WithDefaults returns a copy, since tasks with the same template share their probes.
func WithDefaults(probe *v1.Readiness) *v1.Readiness {
	if probe == nil {
		return nil
	}
	out := *probe
	if probe.HTTP != nil {
		check := *probe.HTTP
		out.HTTP = &check
	}
	out.Default()
	return &out
}

// Prober runs the probes of one process. Each of them may be nil.
type Prober struct {
	Startup, Readiness, Liveness *v1.Readiness
	Task                         Task
	Started                      time.Time
	Adopted                      bool
	Failed                       chan<- string // gets the reason why the process has to stop; needs room for one
	Publish                      func(Verdict)
}

// First returns the verdict that holds until Run publishes one.
func (p Prober) First() Verdict {
	if c := cmp.Or(p.Startup, p.Readiness); c != nil {
		return p.watch(*c).First()
	}
	return Verdict{}
}

func (p Prober) watch(c v1.Readiness) Watch {
	return Watch{Check: c, Task: p.Task, Started: p.Started, Adopted: p.Adopted}
}

// Run runs the startup probe until it has passed, and then the others.
func (p Prober) Run(ctx context.Context) {
	if c := p.Startup; c != nil {
		started := p.Started
		if p.Adopted { // it has most likely passed long ago
			started = time.Now()
		}
		if problem := (Vital{Check: *c, Task: p.Task, Started: started, Once: true}).Run(ctx); problem != "" {
			p.Failed <- "did not pass its startup check: " + problem
			return
		}
		if p.Readiness == nil {
			p.Publish(Verdict{})
		}
		p.Started = time.Now() // the start periods of the other probes begin now
	}
	if c := p.Liveness; c != nil {
		var live sync.WaitGroup
		defer live.Wait()
		live.Go(func() {
			if problem := (Vital{Check: *c, Task: p.Task, Started: p.Started}).Run(ctx); problem != "" {
				p.Failed <- "failed its liveness check: " + problem
			}
		})
	}
	if c := p.Readiness; c != nil {
		p.watch(*c).Run(ctx, p.Publish)
	}
}
