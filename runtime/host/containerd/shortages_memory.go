package containerd

import (
	"sync"
	"time"

	"warren.io/warren/runtime/host/containerd/cgroups"
	"warren.io/warren/runtime/host/containerd/internal/gauge"
	"warren.io/warren/runtime/internal/machine/idle"
	"warren.io/warren/runtime/internal/machine/shortage"
)

// memoryWatch is the state of the watch on memory. Workers use it too, to learn why the kernel has killed.
type memoryWatch struct {
	pacer

	mu      sync.Mutex
	tracker shortage.Tracker
	thrash  gauge.Thrash
	pinned  gauge.PinnedTotal
	trimmed time.Time
}

// trimInterval limits how often the node returns its own unused memory while the machine has little.
const trimInterval = time.Minute

func (h *Host) watchMemoryLevel() {
	m := &h.short.memory
	h.background.Go(func() { gauge.WatchReclaim(h.ctx, m.alarm) })
	for m.wait(h.ctx.Done(), h.lookAtMemory(false, m.isAlert())) {
	}
}

// lookAtMemory returns the time until the next look.
func (h *Host) lookAtMemory(afterKill, alert bool) time.Duration {
	m := &h.short.memory
	m.mu.Lock()
	defer m.mu.Unlock()
	if afterKill {
		m.tracker.Recheck()
	}
	level, files := gauge.Memory(h.groups), gauge.Files()
	pinned := m.pinned.Update(time.Now(), files.Size-files.Free, m.tracker.IsLow(), h.pinnedMemory)
	level.Free = max(level.Free-pinned, 0)
	if m.tracker.MayThrash() {
		level.Thrashing = m.thrash.Check(time.Now(), h.groups)
	} else {
		m.thrash = gauge.Thrash{}
	}
	h.look(&m.tracker, level, func(all []tenant, since time.Time, _ bool) shortage.Usage {
		if m.tracker.IsLow() && !m.tracker.IsShort() && time.Since(m.trimmed) > trimInterval {
			m.trimmed = time.Now()
			go idle.Trim()
		}
		return h.measure(all, func(t *tenant) {
			if h.measureMemory(t, level, since); m.tracker.MayThrash() {
				t.Largest = t.largestProcess()
			}
		})
	})
	return m.tracker.Pause(alert)
}

func (h *Host) measureMemory(t *tenant, level shortage.Level, since time.Time) {
	used, kills, counted := cgroups.HeldMemory(t.group)
	if counted {
		used += t.pinnedMemory()
	} else {
		used = t.sum(func(pid int) int64 {
			_, anonymous := gauge.Resident(pid)
			return anonymous
		})
	}
	t.Reserved, t.Accounts = int64(t.reservations().Memory), t.account(used, since)
	if kills <= t.seenKills {
		return
	}
	h.updateTenancy(t, func(x *tenancy) { x.seenKills = kills })
	// The page cache alone takes a group to its limit. That was the cause only if the machine had room beyond it.
	limit := cgroups.ReachedMemoryLimit(t.group)
	t.Killed = limit == 0 || used+level.Free < limit
}

// pinnedMemory estimates the cache that the kernel cannot drop because of the container's open files.
func (t *tenant) pinnedMemory() int64 {
	pids, _ := cgroups.PIDs(t.group)
	return gauge.Pinned(cgroups.KernelCache(t.group), gauge.EstimateOpenFiles(pids, gauge.Files()))
}

// pinnedMemory adds up that of all containers.
func (h *Host) pinnedMemory() (sum int64) {
	for _, t := range h.tenants() {
		sum += t.pinnedMemory()
	}
	return sum
}

// largestProcess returns the private memory of the largest process. One that is exiting shows only in its group's.
func (t *tenant) largestProcess() (largest int64) {
	inGroup := cgroups.AnonymousMemory(t.group)
	all := t.sum(func(pid int) int64 {
		_, anonymous := gauge.Resident(pid)
		largest = max(largest, anonymous)
		return anonymous
	})
	return max(largest, inGroup-all)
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
				size, _ := gauge.Resident(pid)
				adjustment = max(adjustment-int(1000*size/memory), 0)
			}
			gauge.SetOOMScore(pid, adjustment)
		}
	}
}
