package shortage

import (
	"maps"
	"slices"
	"time"
)

// recent is how long growth counts against a task that has stopped growing.
const recent = time.Hour

// history says who has taken the last of a resource. It is indexed by what was free and not by time, so it sees a leak
// of a month as well as one of a second, and needs no new entry while the level is steady.
type history struct {
	samples []sample         // by what was free, falling; the last is the newest
	peaks   map[string]*peak // by account
}

type sample struct {
	at   time.Time
	free int64
	used map[string]int64 // by account
}

// peak is the most that an account has used. Only use beyond it is new, so that ordinary ups and downs accuse nobody.
type peak struct {
	used   int64
	at     time.Time
	since  time.Time // when it began to rise, without a long rest since
	rise   int64     // with the newest sample
	lately int64     // within about the time that counts as recent
}

func (h *history) newest() sample { return h.samples[len(h.samples)-1] }

// add records a measurement. Samples of lower levels are obsolete, since what was taken then is free again.
func (h *history) add(now time.Time, free int64, tasks []Task, t thresholds) {
	last, next := h.newest(), sample{at: now, free: free, used: map[string]int64{}}
	for _, task := range tasks {
		for _, a := range task.Accounts {
			if h.peaks[a.ID] == nil {
				h.open(a)
			}
			next.used[a.ID] = a.Used
			h.peaks[a.ID].update(a.Used, now, last, t)
		}
	}
	maps.DeleteFunc(h.peaks, func(id string, _ *peak) bool {
		_, exists := next.used[id]
		return !exists
	})
	h.samples = slices.DeleteFunc(h.samples, func(s sample) bool { return s.free <= free })
	h.samples = append(h.samples, next)
	for len(h.samples) > 2 && h.samples[1].free > free+2*t.depth {
		h.samples = slices.Delete(h.samples, 0, 1)
	}
}

// open enters an account into the earlier samples. Data that a task has found at its start is not its growth.
func (h *history) open(a Account) {
	before := a.Used - a.New
	h.peaks[a.ID] = &peak{used: before}
	for _, s := range h.samples {
		s.used[a.ID] = before
	}
}

func (p *peak) update(used int64, now time.Time, last sample, t thresholds) {
	p.rise = 0
	switch {
	case used >= p.used+t.step()/2:
		if now.Sub(p.at) > max(p.at.Sub(p.since), time.Minute) {
			p.since = now
		}
		p.rise, p.used, p.at = used-p.used, used, now
	case used < p.used-t.floor: // it has given much back, and may take that again
		p.used = used
	}
	if passed := now.Sub(last.at); passed < recent {
		p.lately = p.lately - int64(float64(p.lately)*float64(passed)/float64(recent)) + p.rise
	} else { // More than a step would have caused an earlier sample, so that part is new.
		p.lately = max(p.rise-t.stepAt(last.free), 0)
	}
}

// fall returns how much of what was taken last is on record, up to depth.
func (h *history) fall(depth int64) int64 { return min(depth, h.samples[0].free-h.newest().free) }

// growth returns what an account has taken while the level fell by its last depth.
func (h *history) growth(id string, depth int64) int64 {
	now := h.newest()
	level, below := now.free+depth, now
	for _, above := range slices.Backward(h.samples[:len(h.samples)-1]) {
		if above.free >= level {
			part := float64(level-below.free) / float64(above.free-below.free)
			return now.used[id] - below.used[id] + int64(part*float64(below.used[id]-above.used[id]))
		}
		below = above
	}
	return now.used[id] - below.used[id]
}
