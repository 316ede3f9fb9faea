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
	gaps   [2]time.Duration // between its last three rises
	gain   int64            // since it last rested
	rise   int64            // with the newest sample
	lately int64            // within about the time that counts as recent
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
	if n := len(h.samples); n >= 2 && h.samples[n-2].free-free < t.step() { // or a creeping level would add them for ever
		h.samples = h.samples[:n-1]
	}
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
		if hasRested := last.at.Sub(p.at) > max(p.patience(), time.Minute); hasRested {
			p.gain, p.gaps = 0, [2]time.Duration{}
		} else {
			p.gaps = [2]time.Duration{now.Sub(p.at), p.gaps[0]}
		}
		p.gain += used - p.used
		p.rise, p.used, p.at = used-p.used, used, now
	case used < p.used-t.floor: // it has given much back, and may take that again
		p.used, p.gain = used, 0
	}
	if passed := now.Sub(last.at); passed < recent {
		p.lately = p.lately - int64(float64(p.lately)*float64(passed)/float64(recent)) + p.rise
	} else { // More than a step would have caused an earlier sample, so that part is new.
		p.lately = max(p.rise-t.stepAt(last.free), 0)
	}
}

// patience returns how long after its last rise the next one is overdue.
func (p *peak) patience() time.Duration { return 2 * min(p.gaps[0], p.gaps[1]) }

// share: what is less than this part of the largest growth is no cause of a shortage.
const share = 4

// users returns what the tasks of the newest sample have taken, and the growth that none of them accounts for.
func (h *history) users(tasks []Task, t thresholds, lacksMemory bool) (users []user, outside int64) {
	outside = h.fall(t.depth)
	largest := t.depth / share
	for _, task := range tasks {
		u := user{Task: task}
		for _, a := range task.Accounts {
			p := h.peaks[a.ID]
			u.used += a.Used
			u.growth += h.growth(a.ID, t.depth)
			u.lately += p.lately
			if p.at.After(u.grewAt) {
				u.grewAt, u.gain, u.isRising = p.at, p.gain, p.rise > 0
				u.isGrowing = h.newest().at.Sub(p.at) <= p.patience()
			}
		}
		outside -= u.growth
		// A program that has come to rest near the floor leaves a later leak too little room to rival its growth.
		hasSettled := !u.isGrowing && h.newest().at.Sub(u.grewAt) > 2*Interval
		if !hasSettled || !lacksMemory {
			largest = max(largest, u.growth)
		}
		users = append(users, u)
	}
	for i, u := range users {
		users[i].isHeavy = u.growth >= max(largest, outside)/share
	}
	return users, outside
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
