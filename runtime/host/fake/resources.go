package fake

import (
	"cmp"
	"slices"
	"time"

	v1 "warren.io/warren/apis/v1"
	"warren.io/warren/runtime/host"
	"warren.io/warren/runtime/host/machine/shortage"
)

// Use is what each process of a task takes of the memory and the disk. The zero value takes nothing.
type Use struct {
	// Memory is what it takes in its first second.
	Memory int64
	// Calm is how long it runs before it takes more: Burst at once, and then Leak each second.
	Calm        time.Duration
	Burst, Leak int64
	// MaxMemory is where its growth ends; 0 means nowhere.
	MaxMemory int64
	// Writes is what it then adds each second to the first volume that it writes. It crashes if the disk is full.
	Writes int64
	// MaxStored is the size of that volume at which it stops writing; 0 means none.
	MaxStored int64
	// StartsAnew makes each process empty that volume before it writes, and when it has reached MaxStored.
	StartsAnew bool
	// DrainsAt is the time from which it keeps that volume empty, as a queue does once its link is back.
	DrainsAt time.Time
	// Mapped is the size of a file that it keeps reading through the page cache.
	Mapped int64
}

// loadTime is how long a process takes to get the memory that it starts with.
const loadTime = time.Second

// memoryAt returns what a process wants after it has run for a time.
func (u Use) memoryAt(uptime time.Duration) int64 {
	if uptime < loadTime {
		return amountIn(uptime, u.Memory)
	}
	if uptime < u.Calm {
		return u.Memory
	}
	wanted := u.Memory + u.Burst + amountIn(uptime-u.Calm, u.Leak)
	return min(wanted, cmp.Or(u.MaxMemory, wanted))
}

func amountIn(d time.Duration, perSecond int64) int64 {
	return int64(max(d, 0).Seconds() * float64(perSecond))
}

// resources are the memory and the disk of a machine, and its kernel's account of them.
type resources struct {
	// MemorySize and DiskSize are what there is for tasks. A size of 0 is without limit, and is not watched.
	MemorySize, DiskSize int64
	// SwapSize is the part of MemorySize that is swap space on a slow disk.
	SwapSize int64
	// EvictionOff is the node's setting.
	EvictionOff bool
	// GrewAt is when a process last took some of either.
	GrewAt time.Time

	stored    map[string]int64 // by the ID of the volume
	evictions evictions
}

// evictions has shortage.Task.Last for each task.
type evictions map[taskID]*shortage.Eviction

// holdings are what the process of a container has taken.
type holdings struct {
	memory, written int64
	oomScore        int // as oom_score_adj
}

// firstOOMScore returns that of a process that the node has not measured yet.
func firstOOMScore(reserved v1.ResourceList) int {
	if reserved.Memory > 0 {
		return int(shortage.ScoreProtected)
	}
	return int(shortage.ScoreOrdinary)
}

// FreeMemory returns the memory that no process has.
func (m *Machine) FreeMemory() int64 {
	free := m.MemorySize
	for _, b := range m.containers {
		if b.PID != 0 {
			free -= b.memory
		}
	}
	return free
}

// FreeDisk returns the space that no volume has.
func (m *Machine) FreeDisk() int64 {
	free := m.DiskSize
	for _, size := range m.stored {
		free -= size
	}
	return free
}

// DeleteFiles frees all that was written to volumes, as an operator does.
func (m *Machine) DeleteFiles() {
	clear(m.stored)
	m.lookSoon()
}

// processes returns the containers that have one.
func (m *Machine) processes() (all []*container) {
	for _, name := range m.Names() {
		if b := m.containers[name]; b.PID != 0 {
			all = append(all, b)
		}
	}
	return all
}

// writtenVolume returns the ID of the volume to which the process of a container writes, or "".
func (b *container) writtenVolume() string {
	if i := slices.IndexFunc(b.volumes, func(v mount) bool { return v.writes }); i >= 0 {
		return b.volumes[i].ID()
	}
	return ""
}

// growsAt returns when a process next takes something, which may be in the past. ok is false if it never will.
func (b *container) growsAt() (at time.Time, ok bool) {
	u := b.behavior.Use
	if b.memory < u.Memory {
		return b.StartedAt, true
	}
	leaks := u.Leak > 0 && (u.MaxMemory == 0 || b.memory < u.MaxMemory)
	bursts := u.Burst > 0 && b.memory == u.Memory
	return b.StartedAt.Add(u.Calm), leaks || bursts || u.Writes > 0
}

// consume lets the processes take what they have wanted since the last call.
func (m *Machine) consume() {
	for _, b := range m.processes() {
		u, uptime := b.behavior.Use, m.Now().Sub(b.StartedAt)
		if m.MemorySize > 0 {
			m.allocate(b, u.memoryAt(uptime))
		}
		if m.DiskSize > 0 && b.PID != 0 {
			m.store(b, amountIn(uptime-u.Calm, u.Writes)-b.written)
		}
	}
}

// allocate lets a process grow to a size. Each time that the memory is gone, the kernel kills a process.
func (m *Machine) allocate(b *container, size int64) {
	badness := func(x *container) int { return x.oomScore + m.shareOf(x) }
	for b.PID != 0 && b.memory < size {
		m.GrewAt = m.Now()
		if b.memory = min(size, b.memory+m.FreeMemory()); b.memory == size {
			return
		}
		victim := slices.MaxFunc(m.processes(), func(x, y *container) int { return badness(x) - badness(y) })
		m.starve(victim, v1.SharedMemory)
		victim.memory = 0
		m.explainKill(victim)
		m.kill(victim, 137, host.ReasonOOMKilled)
	}
}

// shareOf returns the size of a process in thousandths of the memory.
func (m *Machine) shareOf(b *container) int { return int(1000 * b.memory / m.MemorySize) }

// store lets a process write to its volume.
func (m *Machine) store(b *container, size int64) {
	volume, free := b.writtenVolume(), m.FreeDisk()
	u := b.behavior.Use
	if !u.DrainsAt.IsZero() && m.Now().After(u.DrainsAt) {
		delete(m.stored, volume)
		return
	}
	isDone := u.MaxStored > 0 && b.written >= u.MaxStored
	if u.StartsAnew && (b.written == 0 || isDone) {
		delete(m.stored, volume)
		if isDone {
			return
		}
	}
	if u.MaxStored > 0 {
		size = min(size, u.MaxStored-m.stored[volume])
	}
	if size <= 0 || volume == "" {
		return
	}
	if free > 0 {
		m.GrewAt = m.Now()
		m.stored[volume] += min(size, free)
	}
	if b.written += size; size > free {
		m.starve(b, v1.SharedDisk)
		m.kill(b, 1, host.ReasonExited)
	}
}

func (m *Machine) starve(b *container, lacks v1.SharedResource) {
	if m.OnStarve != nil {
		m.OnStarve(b.Name, lacks)
	}
}

// isStarved reports whether programs wait for their own pages. That begins when 1 % of the memory is left, or when half
// of the swap space is taken.
func (m *Machine) isStarved() bool { return m.FreeMemory() < max(m.MemorySize/100, m.SwapSize/2) }

// memoryLevel returns what the node reads.
func (m *Machine) memoryLevel() shortage.Level {
	free := m.FreeMemory()
	swap := min(free, m.SwapSize)
	rereads := slices.ContainsFunc(m.processes(), func(b *container) bool { return b.behavior.Use.Mapped > free-swap })
	return shortage.Level{Free: free, Swap: swap, Size: m.MemorySize - m.SwapSize, Thrashing: rereads || m.isStarved()}
}
