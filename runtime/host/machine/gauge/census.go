package gauge

import "time"

const (
	censusTimeout = time.Second / 2
	// censusShare: counting takes no more than this part of the time, unless it is urgent.
	censusShare = 20
)

// Census counts files in the background, so that a volume with a million of them delays no decision. It is for one
// goroutine.
type Census struct {
	// NoWait keeps Take from waiting for counts. A later call returns their results.
	NoWait bool

	counts map[string]*count
}

type count struct {
	last    result
	running chan result // nil between two counts
}

type result struct {
	Tally
	took time.Duration
	rest time.Time // until which it is good enough, unless a count is urgent; zero before the first
}

// Take runs the counts that are due, and returns the latest result of each. It is partial if one has not ended yet.
func (c *Census) Take(counters map[string]func() Tally, urgent bool) (tallies map[string]Tally, partial bool) {
	counts := make(map[string]*count, len(counters))
	for id, counter := range counters {
		x := c.counts[id]
		if x == nil {
			x = &count{}
		}
		counts[id] = x
		x.await(time.Time{})
		if x.running == nil && (urgent || time.Now().After(x.last.rest)) {
			x.start(counter)
		}
	}
	c.counts, tallies = counts, map[string]Tally{}
	deadline := time.Now().Add(censusTimeout)
	if c.NoWait {
		deadline = time.Time{}
	}
	for id, x := range counts {
		if x.await(deadline); !x.last.rest.IsZero() {
			tallies[id] = x.last.Tally
		}
		partial = partial || x.running != nil
	}
	return tallies, partial
}

// Slowest returns how long the slowest of the latest counts took.
func (c *Census) Slowest() (took time.Duration) {
	for _, x := range c.counts {
		took = max(took, x.last.took)
	}
	return took
}

func (x *count) start(counter func() Tally) {
	done := make(chan result, 1)
	x.running = done
	go func() {
		began := time.Now()
		tally := counter()
		done <- result{tally, time.Since(began), began.Add(censusShare * time.Since(began))}
	}()
}

// await takes the result of a running count if that ends before a deadline.
func (x *count) await(deadline time.Time) {
	if x.running == nil {
		return
	}
	var timeout <-chan time.Time
	if len(x.running) == 0 {
		timeout = time.After(time.Until(deadline))
	}
	select {
	case x.last = <-x.running:
		x.running = nil
	case <-timeout:
	}
}
