package proxy

import (
	"slices"
	"sync/atomic"
	"time"
)

// Stats are the counters of the process, since it started.
type Stats struct {
	// Requests are counted by ingress and by the class of their status, from 1xx to 5xx. Those that match no route have the empty name.
	Requests map[string][5]uint64
	// Durations counts the routed requests by the time until their response began: one number for each of DurationBounds, and one for the rest.
	Durations   [len(DurationBounds) + 1]uint64
	Seconds     float64 // the sum of those times
	Connections int64   // of clients, open now
	Refused     int64   // connections over the limit
}

// DurationBounds are the upper bounds of Stats.Durations, in seconds.
var DurationBounds = [...]float64{.001, .0025, .005, .01, .025, .05, .1, .25, .5, 1, 2.5, 5, 10}

type requestCounts [5]atomic.Uint64

func (c *requestCounts) add(status int) { c[min(status/100, len(c))-1].Add(1) }

type histogram struct {
	counts [len(DurationBounds) + 1]atomic.Uint64
	sum    atomic.Int64 // microseconds; nanoseconds could overflow
}

func (h *histogram) add(d time.Duration) {
	i, _ := slices.BinarySearch(DurationBounds[:], d.Seconds())
	h.counts[i].Add(1)
	h.sum.Add(d.Microseconds())
}

func (s *server) stats() *Stats {
	out := &Stats{Requests: map[string][5]uint64{}, Seconds: float64(s.durations.sum.Load()) / 1e6, Connections: s.connections.Load(), Refused: s.refused.Load()}
	add := func(ingress string, c *requestCounts) {
		var counts [5]uint64
		for i := range c {
			counts[i] = c[i].Load()
		}
		if counts != [5]uint64{} {
			out.Requests[ingress] = counts
		}
	}
	add("", &s.unrouted)
	for ingress, c := range s.table.Load().requests {
		add(ingress, c)
	}
	for i := range out.Durations {
		out.Durations[i] = s.durations.counts[i].Load()
	}
	return out
}
