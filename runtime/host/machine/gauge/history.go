package gauge

import (
	"cmp"
	"maps"
	"slices"
	"sync"
	"time"

	"warren.io/warren/apis/meta"
	v1 "warren.io/warren/apis/v1"
	"warren.io/warren/runtime/explain/usage"
	"warren.io/warren/runtime/host"
)

// This file keeps a day of what a machine and its services and jobs have used, in memory.

// HistoryInterval is the time between two samples. Each reads three files of every container.
const HistoryInterval = time.Minute

// seconds count from the start of a Recorder.
type seconds = int32

const (
	minute = 60
	day    = seconds(usage.Day / time.Second)
	// maxEnded limits the series of which no container runs.
	maxEnded = 300
)

// HistoryReading has the counters of a container or of the machine.
type HistoryReading struct {
	CPU                 time.Duration
	Memory, MemoryLimit int64
	Held                int64 // of Memory, what is no cache of files
}

// HistoryMachine is what a Recorder measures.
type HistoryMachine struct {
	// Clock never jumps, and counts the time in which the machine sleeps.
	Clock     func() time.Duration
	Total     func() (_ HistoryReading, diskUsed int64)
	Container func(name string) HistoryReading
	Volumes   func() map[string]host.VolumeState
}

// History is safe for concurrent use. Only Sample reads from the machine.
type History struct {
	machine HistoryMachine
	began   time.Duration

	sampling sync.Mutex // is taken before mu
	sampled  time.Duration
	cpu      time.Duration // of the machine, at that time

	mu        sync.Mutex
	node      series
	workloads map[identity]*series
	runs      map[string]*run // by container
}

// identity tells a service or job from an earlier one of the same name.
type identity struct {
	key meta.Key
	uid int64
}

// NewHistory returns a Recorder whose history begins now.
func NewHistory(m HistoryMachine) *History {
	total, _ := m.Total()
	return &History{machine: m, began: m.Clock(), cpu: total.CPU, workloads: map[identity]*series{}, runs: map[string]*run{}}
}

func (r *History) now() seconds { return seconds((r.machine.Clock() - r.began) / time.Second) }

// Follow takes the state of a container after each change. want is nil if it is not known, and adopted is set if the
// process has started before warren did.
func (r *History) Follow(state host.State, want *host.Task, adopted bool) {
	r.mu.Lock()
	defer r.mu.Unlock()
	x, now := r.runs[state.Name], r.now()
	if x != nil && state.PID != x.pid {
		x.of.end(x, now)
		delete(r.runs, state.Name)
		x = nil
	}
	isWanted := want != nil && want.UID == state.UID
	if x != nil || state.PID == 0 || !isWanted {
		return
	}
	id := identity{want.Origin.Workload, want.OwnerUID}
	s := r.workloads[id]
	if s == nil {
		s = &series{cronJob: want.Origin.CronJob}
		r.workloads[id] = s
	}
	x = &run{of: s, name: state.Name, pid: state.PID, began: now, adopted: adopted, hasCPU: !adopted,
		limit: int64(want.Template.Resources.Limits.Memory), spacing: minute}
	for _, v := range want.Volumes {
		x.volumes = append(x.volumes, v.Name)
	}
	r.runs[state.Name], s.running = x, s.running+1
	if state.Attempt > 1 && !adopted {
		s.mark(mark{at: now, kind: usage.Restart})
	}
	if id.key.Kind == v1.ServiceKind.Name && want.Within == "" && want.Origin.Template != "" {
		s.start(want.Origin.Template, state.Attempt == 1 && !adopted, now)
	}
}

// Loss is the end of a process in a shortage.
type Loss struct {
	Kind string // usage.OOMKill or usage.Eviction
	// ForMemory is set if the container ends for the memory that it has taken, and AtLimit if that has reached its own limit.
	ForMemory, AtLimit bool
}

// Lose records a loss. It comes before the state in which the container has ended.
func (r *History) Lose(container string, l Loss) {
	r.mu.Lock()
	defer r.mu.Unlock()
	if x := r.runs[container]; x != nil {
		x.killed, x.atLimit = l.ForMemory, l.AtLimit
		x.of.mark(mark{at: r.now(), kind: l.Kind})
		if l.AtLimit {
			x.of.reached = max(x.of.reached, float32(x.limit))
		}
	}
}

// Sample measures the machine and its containers, unless it has just done so.
func (r *History) Sample() {
	r.sampling.Lock()
	defer r.sampling.Unlock()
	at := r.machine.Clock() - r.began
	elapsed := at - r.sampled
	if elapsed < 2*time.Second {
		return
	}
	r.mu.Lock()
	runs := slices.Collect(maps.Values(r.runs))
	r.mu.Unlock()
	readings := make([]HistoryReading, len(runs))
	for i, x := range runs {
		readings[i] = r.machine.Container(x.name)
	}
	total, disk := r.machine.Total()
	sizes := r.machine.Volumes()

	r.mu.Lock()
	defer r.mu.Unlock()
	blank := point{from: seconds(r.sampled / time.Second), to: seconds(at / time.Second)}
	if elapsed > 2*HistoryInterval { // the machine has slept or hung, which leaves a gap
		blank.from = blank.to - minute
	}
	cores := func(cpu time.Duration) float32 { return float32(max(cpu, 0)) / float32(elapsed) }
	own := blank.with(cores(total.CPU-r.cpu), total)
	own.disk = float32(disk) * own.length()
	r.node.add(own)
	r.sampled, r.cpu = at, total.CPU

	points, volumes := map[*series]point{}, map[*series][]string{}
	for i, x := range runs {
		if now := readings[i]; now != (HistoryReading{}) { // it may have just ended
			now.MemoryLimit = x.limit
			p := cmp.Or(points[x.of], blank)
			points[x.of], volumes[x.of] = p.with(cores(x.measure(now, blank.to)), now), append(volumes[x.of], x.volumes...)
		}
	}
	for _, s := range r.workloads {
		if s.reached > 0 {
			points[s], s.reached = cmp.Or(points[s], blank).plus(point{peakMemory: s.reached, limit: s.reached}, 1), 0
		}
	}
	for s, p := range points {
		for _, name := range slices.Compact(slices.Sorted(slices.Values(volumes[s]))) {
			p.disk += float32(sizes[name].Used) * p.length()
		}
		s.add(p)
	}
	r.prune(blank.to)
}

// prune drops what is older than a day. Of too many ended series, those that ran longest last longest, so that a flood
// of short jobs displaces neither a stopped service nor a nightly backup.
func (r *History) prune(now seconds) {
	r.node.expire(now)
	var ended []identity
	for id, s := range r.workloads {
		s.expire(now)
		if s.running == 0 && len(s.points)+len(s.marks) == 0 {
			delete(r.workloads, id)
		} else if s.running == 0 {
			ended = append(ended, id)
		}
	}
	if len(ended) > maxEnded {
		worth := func(id identity) int64 { return int64(r.workloads[id].ended) + 60*int64(r.workloads[id].measured) }
		slices.SortFunc(ended, func(a, b identity) int { return cmp.Compare(worth(b), worth(a)) })
		for _, id := range ended[maxEnded:] {
			delete(r.workloads, id)
		}
	}
}
