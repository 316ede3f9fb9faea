package gauge

import (
	"slices"
	"time"

	"warren.io/warren/runtime/explain/usage"
)

// These limits keep a series below 16 KiB.
const (
	// A point may grow to fineLength, and after an hour to coarseLength. Both leave room for a late sample.
	fineLength, coarseLength = minute + 15, 10*minute + 30
	maxMarks                 = 64
	maxKilled                = 3
	// A run has up to maxSamples, which cover a day at maxSpacing.
	maxSamples, maxSpacing = 48, 32 * minute
)

// series is the history of the machine, or of the containers of a service or job. Its lists are oldest first.
type series struct {
	points   []point
	marks    []mark
	killed   []*run
	cronJob  string
	template string // that was started last
	earlier  string // the template before the marks
	// reached is the highest memory limit at which a container was killed since the last sample. No sample sees that peak.
	reached float32

	running         int
	ended, measured seconds // when the last container has ended, and the length of all points so far
}

// point is what was used during some time. cpu, memory and disk are integrals over it, so points merge by addition.
type point struct {
	from, to                   seconds
	cpu, memory, disk          float32
	peakCPU, peakMemory, limit float32
}

func (p point) length() float32 { return float32(p.to - p.from) }

// with adds a container that has run for the whole time.
func (p point) with(cores float32, r HistoryReading) point {
	memory := float32(r.Memory)
	return p.plus(point{cpu: cores * p.length(), memory: memory * p.length(), peakCPU: cores, peakMemory: memory, limit: float32(r.MemoryLimit)}, 1)
}

// plus adds a share of another point, and all of its peaks.
func (p point) plus(o point, share float32) point {
	p.to = max(p.to, o.to)
	p.cpu, p.memory, p.disk = p.cpu+share*o.cpu, p.memory+share*o.memory, p.disk+share*o.disk
	p.peakCPU = max(p.peakCPU, o.peakCPU)
	if o.peakMemory >= p.peakMemory {
		p.peakMemory, p.limit = o.peakMemory, o.limit
	}
	return p
}

func (s *series) add(p point) {
	s.measured += p.to - p.from
	s.points = append(s.points, p)
	kept := s.points[:1]
	for _, next := range s.points[1:] {
		last, longest := &kept[len(kept)-1], seconds(fineLength)
		if p.to-next.to > 60*minute {
			longest = coarseLength
		}
		if next.to-last.from <= longest {
			*last = last.plus(next, 1)
		} else {
			kept = append(kept, next)
		}
	}
	s.points = kept
}

func (s *series) expire(now seconds) {
	s.points = slices.DeleteFunc(s.points, func(p point) bool { return now-p.to > day })
	s.killed = slices.DeleteFunc(s.killed, func(x *run) bool { return now-x.ended > day })
	var marks []mark
	s.earlier, marks = s.marksAfter(now - day)
	s.marks = slices.Delete(s.marks, 0, len(s.marks)-len(marks))
}

type mark struct {
	at             seconds
	count          uint32
	kind, template string
}

// mark adds a mark. In a full list, the closest two of a kind become one, so a crash loop keeps its count and its span.
func (s *series) mark(m mark) {
	if len(s.marks) == maxMarks {
		first, second, previous := 0, 0, map[string]int{}
		for j, next := range s.marks {
			i, seen := previous[next.kind]
			if seen && (second == 0 || next.at-s.marks[i].at < s.marks[second].at-s.marks[first].at) {
				first, second = i, j
			}
			previous[next.kind] = j
		}
		s.marks[second].count += s.marks[first].count
		s.marks = slices.Delete(s.marks, first, first+1)
	}
	m.count = 1
	s.marks = append(s.marks, m)
}

// marksAfter also returns the template that ran before those marks.
func (s *series) marksAfter(t seconds) (template string, marks []mark) {
	template, marks = s.earlier, s.marks
	for ; len(marks) > 0 && marks[0].at < t; marks = marks[1:] {
		if marks[0].kind == usage.Deployment {
			template = marks[0].template
		}
	}
	return template, marks
}

// start notes the template of a task that starts, for the first time or again.
func (s *series) start(template string, isNew bool, now seconds) {
	if isNew && template != s.template {
		s.template = template
		s.mark(mark{at: now, kind: usage.Deployment, template: template})
	} else if s.template == "" {
		s.template, s.earlier = template, template
	}
}

func (s *series) end(x *run, now seconds) {
	s.running, s.ended, x.ended = s.running-1, now, now
	if x.killed {
		s.killed = append(slices.Delete(s.killed, 0, max(len(s.killed)+1-maxKilled, 0)), x)
	}
}

// run is one start of a container. Its own curve tells a leak, which the sum of a service cannot.
type run struct {
	of                       *series
	name                     string
	pid                      int
	volumes                  []string
	limit                    int64
	began, ended, spacing    seconds
	cpu                      time.Duration // at the last sample, if hasCPU is set
	samples                  []sample
	hasCPU                   bool
	adopted, killed, atLimit bool
}

type sample struct {
	at   seconds
	held float32
}

// measure returns the processor time since the last reading. It keeps samples at even distances, which grow with the run.
func (x *run) measure(r HistoryReading, now seconds) (cpu time.Duration) {
	if x.hasCPU {
		cpu = r.CPU - x.cpu
	}
	x.cpu, x.hasCPU = r.CPU, true
	n := len(x.samples)
	if n > 0 && now-x.samples[n-1].at < x.spacing-5 {
		return cpu
	}
	if n == maxSamples && x.spacing == maxSpacing {
		x.samples = slices.Delete(x.samples, 0, 1)
	} else if n == maxSamples {
		for i := range n / 2 {
			x.samples[i] = x.samples[2*i]
		}
		x.samples, x.spacing = x.samples[:n/2], 2*x.spacing
	}
	x.samples = append(x.samples, sample{now, float32(r.Held)})
	return cpu
}
