package fake

import (
	"maps"
	"reflect"
	"time"

	v1 "warren.io/warren/apis/v1"
	"warren.io/warren/runtime/host"
	"warren.io/warren/runtime/host/machine/shortage"
)

const (
	dataDir = "/var/lib/warren"
	// maxEvictionGrace is that of the real host.
	maxEvictionGrace = 2 * time.Second
	// quietTime is longer than a Tracker reports an incident. After it, a look at the same levels finds nothing new.
	quietTime = 3 * time.Minute
	// alarmingRate is the growth in a second from which the kernel's alarms make the node look often.
	alarmingRate = 1 << 20
)

// watch drives the real policy of shortages as runtime/host/containers does. It is lost when warren ends. Unlike the
// real one it stops looking while nothing changes.
type watch struct {
	memory, disk shortage.Tracker
	reports      []v1.Shortage
	measured     map[string]int64 // the volumes, as of the last measurement
	free         [2]int64         // memory and disk, as of the last look
	movedAt      time.Time        // when free last changed
	lookAt       time.Time        // zero if nothing is expected to change
}

func newWatch() watch {
	return watch{
		memory: shortage.Tracker{Resource: v1.SharedMemory},
		disk:   shortage.Tracker{Resource: v1.SharedDisk, Path: dataDir},
	}
}

// tenancy is what the watch knows about a container.
type tenancy struct {
	service  string
	standing host.Standing
	stateful bool
	canWrite bool
	reserved v1.ResourceList
	eviction *shortage.Eviction // why its attempt ends, or nil
	// isEvicted is set once the node has told it to stop.
	isEvicted bool
}

// taskID tells a task from earlier ones of the same name.
type taskID struct {
	name string
	uid  int64
}

func (b *container) id() taskID { return taskID{b.Name, b.UID} }

func tenancyOf(w *host.Task) tenancy {
	return tenancy{service: w.Service, standing: w.Standing, canWrite: shortage.CanWrite(&w.Template),
		stateful: w.Template.WritesStorage(), reserved: w.Template.Resources.Reservations}
}

// inheritEviction makes a new task of a job a try, if an earlier one has filled the disk.
func (m *Machine) inheritEviction(b *container, w *host.Task) {
	if len(m.evictions) == 0 || m.evictions[b.id()] != nil {
		return
	}
	var earlier []shortage.Eviction
	for _, name := range m.Names() {
		other := m.containers[name]
		if e := m.evictions[other.id()]; e != nil && other.UID != b.UID && shortage.IsSameJob(w, m.wanted(name)) {
			earlier = append(earlier, *e)
		}
	}
	if e := shortage.Inherit(earlier); e != nil {
		m.evictions[b.id()] = e
	}
}

// Shortages returns what is running out, or just has.
func (m *Machine) Shortages() []v1.Shortage { return m.watch.reports }

// lookSoon is for whatever changes the use of a machine other than the passing of time.
func (m *Machine) lookSoon() {
	if m.MemorySize > 0 || m.DiskSize > 0 {
		m.watch.lookAt = m.Now()
	}
}

// look lets the processes take what they want and, if warren runs, the node act.
func (m *Machine) look() {
	m.consume()
	if m.ready {
		m.lookAtMemory(nil)
		m.lookAtDisk()
		m.updateReports()
	}
	m.planLook()
}

// planLook sets the time of the next look.
func (m *Machine) planLook() {
	w, now := &m.watch, m.Now()
	if free := [2]int64{m.FreeMemory(), m.FreeDisk()}; free != w.free {
		w.free, w.movedAt = free, now
	}
	var next time.Time
	sooner := func(at time.Time) {
		if next.IsZero() || at.Before(next) {
			next = at
		}
	}
	isGrowing, isAlert := false, false
	for _, b := range m.processes() {
		if at, grows := b.growsAt(); grows && at.After(now) {
			sooner(at)
		} else if grows {
			u := b.behavior.Use
			isGrowing = true
			isAlert = isAlert || max(u.Memory-b.memory, u.Burst, u.Leak, u.Writes) >= alarmingRate
		}
	}
	pause := min(w.memory.Pause(isAlert), w.disk.Pause(isAlert))
	if !m.ready {
		pause = time.Second
	}
	isUnsettled := pause < shortage.Interval || len(w.reports) > 0 || w.memory.MayThrash()
	if isGrowing || isUnsettled && now.Sub(w.movedAt) < quietTime {
		sooner(now.Add(pause))
	}
	w.lookAt = next
}

// explainKill finds out whose fault it is that the kernel has killed a process, if warren runs.
func (m *Machine) explainKill(b *container) {
	if m.ready {
		m.watch.memory.Recheck()
		m.lookAtMemory(b)
	}
}

// lookAtMemory is a look after the kernel has killed the process of a container, if that is not nil.
func (m *Machine) lookAtMemory(killed *container) {
	m.observe(&m.watch.memory, m.memoryLevel(), func(b *container, t *shortage.Task, since time.Time) {
		a := shortage.Account{ID: b.Name + " " + b.StartedAt.String(), Used: b.memory}
		if b.StartedAt.After(since) {
			a.New = b.memory
		}
		t.Reserved, t.Accounts, t.Killed = int64(b.reserved.Memory), []shortage.Account{a}, b == killed
		t.Stalled = m.isStarved() && b.behavior.Use.Mapped == 0
	})
}

func (m *Machine) lookAtDisk() {
	w, level := &m.watch, shortage.Level{Free: m.FreeDisk(), Size: m.DiskSize}
	if w.measured == nil {
		w.measured = maps.Clone(m.stored)
	}
	w.disk.Starting = nil
	for _, name := range m.Names() {
		b := m.containers[name]
		isHeld := b.eviction != nil || m.evictions[b.id()] != nil
		if b.PID == 0 && !isHeld && shortage.NeedsRoom(m.wanted(name), b.State) {
			w.disk.Starting = append(w.disk.Starting, shortage.Task{Name: name, Service: b.service, Standing: m.standingOf(b)})
		}
	}
	m.observe(&w.disk, level, func(b *container, t *shortage.Task, _ time.Time) {
		if id := b.writtenVolume(); id != "" {
			t.Accounts = []shortage.Account{{ID: id, Used: m.stored[id], New: max(m.stored[id]-w.measured[id], 0)}}
			w.measured[id] = m.stored[id]
		}
		t.Reserved = int64(b.reserved.Disk)
	})
}

// observe shows a level to its tracker, and acts on the plan. fill adds what a process has of the resource.
func (m *Machine) observe(t *shortage.Tracker, level shortage.Level, fill func(*container, *shortage.Task, time.Time)) {
	if level.Size == 0 {
		return
	}
	var tasks []shortage.Task
	for _, b := range m.processes() {
		if t.Resource == v1.SharedDisk && !b.canWrite {
			continue
		}
		task := shortage.Task{Name: b.Name, Service: b.service, Standing: m.standingOf(b), StartedAt: b.StartedAt, Stateful: b.stateful}
		if e := m.evictions[b.id()]; e != nil && e.Resource == t.Resource {
			task.Last, task.Written = e, b.written
		}
		tasks = append(tasks, task)
	}
	t.WrittenByOthers = func(task string) (sum int64) {
		for _, b := range m.processes() {
			if b.Name != task {
				sum += b.written
			}
		}
		return sum
	}
	m.carryOut(t.Observe(m.Now(), level, tasks, func(since time.Time, _ bool) shortage.Usage {
		for i, task := range tasks {
			fill(m.containers[task.Name], &tasks[i], since)
		}
		return shortage.Usage{Tasks: tasks}
	}))
	for _, b := range m.containers {
		if b.PID == 0 && b.eviction != nil {
			m.evictions[b.id()] = b.eviction
			b.eviction = nil
		}
		e := m.evictions[b.id()]
		if e == nil || e.Resource != t.Resource {
			continue
		}
		if t.HasRoom(*e) || m.standingOf(b).Exempt {
			delete(m.evictions, b.id())
			b.Hold, m.hasNews = 0, true
		}
	}
}

func (m *Machine) standingOf(b *container) host.Standing {
	if w := m.wanted(b.Name); w != nil {
		b.standing = w.Standing
	}
	standing := b.standing
	standing.Exempt = standing.Exempt || m.EvictionOff
	return standing
}

func (m *Machine) carryOut(v shortage.Plan) {
	for _, e := range v.Killed {
		if b := m.containers[e.Task]; !b.isEvicted {
			b.eviction = &e
		}
	}
	if m.EvictionOff {
		return
	}
	for name, score := range v.Scores {
		b := m.containers[name]
		if b.oomScore = int(score); score != shortage.ScoreGrowing {
			b.oomScore = max(b.oomScore-m.shareOf(b), 0)
		}
	}
	if v.Evict != nil {
		m.evict(m.containers[v.Evict.Task], *v.Evict)
	}
}

// evict stops a container. One that goes on taking during its grace period is chosen again, and then killed.
func (m *Machine) evict(b *container, e shortage.Eviction) {
	grace := min(b.behavior.StopTime, maxEvictionGrace)
	switch {
	case b.isEvicted:
		grace = 0
	default:
		b.eviction, b.isEvicted = &e, true
	}
	if m.OnEvict != nil {
		m.OnEvict(b.Name, e.Resource)
	}
	if grace > 0 && !e.AtOnce && b.Phase == host.Running {
		b.exitsAt = m.Now().Add(grace)
		return
	}
	m.kill(b, 137, host.ReasonExited)
}

func (m *Machine) updateReports() {
	var reports []v1.Shortage
	for _, t := range []*shortage.Tracker{&m.watch.disk, &m.watch.memory} {
		if s, ok := t.Report(); ok {
			reports = append(reports, s)
		}
	}
	if reflect.DeepEqual(reports, m.watch.reports) {
		return
	}
	if m.watch.reports = reports; m.OnShortage != nil {
		m.OnShortage()
	}
}
