package eviction

import (
	"slices"
	"sync"
	"time"

	"warren.io/warren/runtime/host/machine/cgroups"
	"warren.io/warren/runtime/host/machine/gauge"
	"warren.io/warren/runtime/host/machine/shortage"
	"warren.io/warren/runtime/internal/idle"
)

// memoryWatch is the state of the watch on memory. AfterOOMKill uses it too, to learn why the kernel has killed.
type memoryWatch struct {
	pacer

	mu      sync.Mutex
	tracker shortage.Tracker
	thrash  gauge.Thrash
	readers gauge.Readers
	pinned  gauge.PinnedTotal
	program gauge.Program
	trimmed time.Time
	wasOff  bool // at the last look
}

// trimInterval limits how often the node returns its own unused memory while the machine has little.
const trimInterval = time.Minute

func (s *Supervisor) watchMemoryLevel() {
	m := &s.memory
	for m.wait(s.ctx.Done(), s.lookAtMemory(false, m.isAlert())) {
	}
}

// AfterOOMKill looks at the memory at once, to find out whether the kernel has killed a process in a shortage.
func (s *Supervisor) AfterOOMKill() { s.lookAtMemory(true, false) }

// lookAtMemory returns the time until the next look.
func (s *Supervisor) lookAtMemory(afterKill, alert bool) time.Duration {
	m := &s.memory
	m.mu.Lock()
	defer m.mu.Unlock()
	if afterKill {
		m.tracker.Recheck()
	}
	s.followSetting()
	level, files := gauge.Memory(s.cfg.Groups), gauge.Files()
	if m.tracker.IsFallingShort(level) {
		m.program.Lock()
		defer m.program.Unlock() // locked pages do not count as available
	}
	pinned := m.pinned.Update(time.Now(), files.Size-files.Free, m.tracker.IsLow(), s.pinnedMemory)
	level.Free = max(level.Free-pinned, 0)
	if m.tracker.MayThrash() {
		level.Thrashing = m.thrash.Check(time.Now(), s.cfg.Groups)
	} else {
		m.thrash, m.readers = gauge.Thrash{}, gauge.Readers{}
	}
	s.look(&m.tracker, level, func(all []tenant, since time.Time, _ bool) shortage.Usage {
		if m.tracker.IsLow() && !m.tracker.IsShort() && time.Since(m.trimmed) > trimInterval {
			m.trimmed = time.Now()
			go idle.Trim()
		}
		began := time.Now()
		u := s.measure(all, func(t *tenant) {
			if s.measureMemory(t, level, since); m.tracker.MayThrash() {
				_, t.LargestChild = t.largestChild()
			}
			mayStall := level.Thrashing || m.tracker.IsLow()
			t.Stalled = mayStall && s.isStalled(t, level.Thrashing)
		})
		u.Took = time.Since(began)
		return u
	})
	return m.tracker.Pause(alert)
}

func (s *Supervisor) measureMemory(t *tenant, level shortage.Level, since time.Time) {
	used, kills := t.heldMemory(), cgroups.OOMKills(t.group)
	t.Reserved, t.Accounts = int64(t.reservations().Memory), t.account(used, since)
	if kills <= t.seenKills {
		return
	}
	s.updateTenancy(t, func(x *tenancy) { x.seenKills = kills })
	// The page cache alone takes a group to its limit. That was the cause only if the machine had room beyond it.
	limit := cgroups.ReachedMemoryLimit(t.group)
	t.Killed = limit == 0 || used+level.Free < limit
}

// heldMemory returns what the end of the container would free, with swap.
func (t *tenant) heldMemory() int64 {
	if used, _, isCounted := cgroups.HeldMemory(t.group); isCounted {
		return used + t.pinnedMemory()
	}
	pids, _ := cgroups.PIDs(t.group)
	return gauge.Held(pids)
}

// pinnedMemory estimates the cache that the kernel cannot drop because of the container's open files.
func (t *tenant) pinnedMemory() int64 {
	pids, _ := cgroups.PIDs(t.group)
	return gauge.Pinned(cgroups.KernelCache(t.group), gauge.EstimateOpenFiles(pids, gauge.Files()))
}

// pinnedMemory adds up that of all containers.
func (s *Supervisor) pinnedMemory() (sum int64) {
	for _, t := range s.tenants() {
		sum += t.pinnedMemory()
	}
	return sum
}

// largestChild returns the process that has more private memory than all others together, unless that is the first.
func (t *tenant) largestChild() (child int, size int64) {
	pids, _ := cgroups.PIDs(t.group)
	var sum int64
	for _, pid := range pids {
		n := gauge.Private(pid)
		sum += n
		if n > size && pid != t.state.PID {
			child, size = pid, n
		}
	}
	if size <= sum/2 { // it may share all of that, so that its end would free nothing
		return 0, 0
	}
	return child, size
}

// faultSample is the sum of the major faults of a container's processes.
type faultSample struct {
	count int64
	at    time.Time
}

// showsPaging reports whether the container has just had to fetch pages. Old faults prove nothing: with them, any
// fsync would pass for a stall.
func (f faultSample) showsPaging(last faultSample, isThrashing bool) bool {
	if isThrashing { // the looks may be late now, and the machine's counters are evidence enough
		return f.count != last.count
	}
	const fresh = 2 * time.Second // a task that has grown is measured every second
	return f.count > last.count && f.at.Sub(last.at) <= fresh
}

// isStalled reports whether a container has just had to fetch pages, and is waiting for a disk now.
func (s *Supervisor) isStalled(t *tenant, isThrashing bool) bool {
	faults := faultSample{count: t.sum(gauge.MajorFaults), at: time.Now()}
	s.updateTenancy(t, func(x *tenancy) { x.seenFaults = faults })
	pids, _ := cgroups.PIDs(t.group)
	return faults.showsPaging(t.seenFaults, isThrashing) && slices.ContainsFunc(pids, s.memory.readers.IsStarved)
}

// followSetting brings the scores of running tasks in line after SetOff. The caller holds the lock of the memory watch.
func (s *Supervisor) followSetting() {
	m, isOff := &s.memory, s.IsOff()
	if isOff == m.wasOff {
		return
	}
	m.wasOff = isOff
	if !isOff {
		m.tracker.Recheck()
		return
	}
	for _, t := range s.tenants() {
		t.resetScores()
	}
}

// resetScores gives the processes of a container the score that they would have under Docker.
func (t *tenant) resetScores() {
	pids, _ := cgroups.PIDs(t.group)
	for _, pid := range pids {
		gauge.SetOOMScore(pid, 0)
	}
}

// setScores tells the kernel whom to kill first, should memory go faster than the watch can follow.
func setScores(scores map[string]shortage.Score, all []tenant, memory int64) {
	for _, t := range all {
		score, ok := scores[t.Name]
		if !ok {
			continue
		}
		pids, _ := cgroups.PIDs(t.group)
		for _, pid := range pids {
			adjustment := int(score)
			if score != shortage.ScoreGrowing {
				adjustment = max(adjustment-int(1000*gauge.Size(pid)/memory), 0)
			}
			gauge.SetOOMScore(pid, adjustment)
		}
	}
}

// SpareMemory returns the bytes that tasks can take without causing a shortage.
func (s *Supervisor) SpareMemory() (bytes int64, known bool) {
	return shortage.SpareMemory(gauge.Memory(s.cfg.Groups))
}

// UsedMemory returns the bytes that the end of a container would free.
func (s *Supervisor) UsedMemory(container string) int64 {
	t := tenant{group: s.cfg.Groups.Group(container)}
	return t.heldMemory()
}
