// Package shortage decides who gives way when the tasks of a node run out of something that they share. It has no
// clock and touches no machine, so real nodes and those of the simulation decide alike.
package shortage

import (
	"cmp"
	"slices"
	"time"

	v1 "warren.io/warren/apis/v1"
	"warren.io/warren/runtime/host"
)

// Level is how much there is of a resource. It is cheap to read.
type Level struct {
	Free, Size int64
	// Swap is the part of Free that is swap space.
	Swap int64
	// ForRoot is what root can still write to a disk beyond Free. It falls only once Free is 0.
	ForRoot int64
	// Thrashing is set if the kernel keeps swapping, or reading pages that it has just dropped.
	Thrashing bool
}

// Usage is what the running tasks have of a resource. It is expensive to measure.
type Usage struct {
	// Tasks leaves out, for a file system, those that cannot write to it.
	Tasks []Task
	// Took is how long the measurement took. Partial is set if some of it is still in progress.
	Took    time.Duration
	Partial bool
}

// Task is a running container.
type Task struct {
	Name, Service string
	host.Standing
	StartedAt time.Time
	// Stateful is set if it writes to a volume or a host path.
	Stateful bool
	// Last is how an earlier attempt has ended for this resource, until there is room for it again.
	Last *Eviction
	// Written is what its processes have written to any disk. It is needed only with Last.
	Written int64

	// The other fields are set by a measurement.

	// Reserved is what it was promised of the resource.
	Reserved int64
	Accounts []Account
	// Stalled is set if it is waiting for pages of its code, or from swap.
	Stalled bool
	// LargestChild is the memory of its largest process other than the first.
	LargestChild int64
	// Killed is set if the kernel has killed one of its processes for the machine's memory since the last measurement.
	Killed bool
}

// Account is a place where a task uses a resource, such as its control group or a directory.
type Account struct {
	// ID is the same in all measurements.
	ID string
	// New is the part of Used that has come since the last measurement. It matters only in the first one with the ID.
	Used, New int64
}

// Measure measures the usage. since is the time of the last measurement. Unless it is urgent, expensive parts may be old.
type Measure func(since time.Time, urgent bool) Usage

// Tracker follows one resource of a node. It is not safe for concurrent use.
type Tracker struct {
	Resource v1.SharedResource
	Path     string // of storage
	// WrittenByOthers, if set, returns the sum of Task.Written for all tasks but one. It is expensive.
	WrittenByOthers func(task string) int64
	// Starting are the tasks that need room on this file system, and are not held back for it. See NeedsRoom.
	Starting []Task

	thresholds
	level   Level
	at      time.Time // of level
	rate    float64   // at which the level falls, per second
	history history
	pending bool // the last measurement needs another
	report  report

	firstLook  time.Time
	hasNewTask bool // at the last look

	burst     burst
	suspicion suspicion

	cleanups cleanups
	presence presence
	lastStop *Eviction // until there is room for that task again

	hasOffender bool // in the last measurement
	tries       map[try]tryStart
	othersGrow  bool             // during these tries
	stalls      map[string]uint8 // see user.stalls
	stallsAt    time.Time
}

const (
	// Interval is the time between two looks at a resource that is steady.
	Interval = 5 * time.Second
	minPause = 20 * time.Millisecond
	// settleTime is how long after a task has grown it is measured again, to see whether it has stopped.
	settleTime = time.Second
	// rateTime is the least time over which a rate is taken, so that one large allocation does not pass for a flood.
	rateTime = 100 * time.Millisecond
)

// Recheck makes the next Observe measure, as after the kernel has killed a process.
func (t *Tracker) Recheck() { t.pending = true }

// Observe takes the present level and the running tasks, and returns what to do. It measures the tasks only if the level
// has changed enough.
func (t *Tracker) Observe(now time.Time, level Level, tasks []Task, measure Measure) (plan Plan) {
	before := t.level
	t.setLevel(now, level)
	t.hasNewTask = slices.ContainsFunc(tasks, func(task Task) bool { return now.Sub(task.StartedAt).Abs() < tryTime })
	if isStorage(t.Resource) {
		all := slices.Concat(tasks, t.Starting)
		t.presence.observe(now, all)
		if plan.Evict = t.checkTries(all, before); plan.Evict == nil {
			plan.Evict = t.confirmSuspicion(tasks)
		}
	}
	mayCount := len(t.tries) == 0 || t.othersGrow // a count of files keeps the node from watching a try
	if plan.Evict == nil && mayCount && t.isDue() {
		isUrgent := t.IsShort() && t.hasMoved() || t.timeLeft(t.rate) < 2*Interval
		plan = t.plan(measure(t.history.newest().at, isUrgent))
	}
	if e := plan.Evict; e != nil && e.OneProcess {
		t.report.raise(now, "the largest process of ", e)
	} else if e != nil {
		t.report.raise(now, "", e)
	}
	t.lastStop = cmp.Or(plan.Evict, t.lastStop)
	if t.lastStop != nil && t.HasRoom(*t.lastStop) {
		t.lastStop = nil
	}
	t.updateReport()
	return plan
}

func (t *Tracker) setLevel(now time.Time, level Level) {
	t.thresholds = thresholdsOf(t.Resource, level.Size)
	if len(t.history.samples) == 0 {
		t.history = history{samples: []sample{{at: now, free: level.Free, used: map[string]int64{}}}, peaks: map[string]*peak{}}
		t.cleanups, t.firstLook = cleanups{}, now
		t.pending = t.Resource == v1.SharedMemory // for the scores of tasks that run already
	} else if passed := now.Sub(t.at); passed > 0 {
		earlier := t.rate * max(rateTime-passed, 0).Seconds()
		t.rate = max((earlier+float64(t.level.Free-level.Free))/max(passed, rateTime).Seconds(), 0)
	}
	t.noteBurst(now, level)
	t.level, t.at = level, now
	t.cleanups.observe(now, level.Free)
	if !t.isThrashing() {
		t.stalls = nil
	}
}

func (t *Tracker) plan(usage Usage) Plan {
	f := t.gather(usage)
	plan := Plan{Evict: decide(f)}
	if e := plan.Evict; e != nil && t.lacksEvidence(f, e.Task) {
		plan.Evict, t.suspicion = nil, suspicion{task: e.Task, facts: f, took: usage.Took}
	}
	t.report.note(f)
	t.cleanups.noteStop(f, plan.Evict)
	t.hasOffender = len(f.offenders()) > 0
	t.pending = usage.Partial || plan.Evict != nil
	if t.Resource != v1.SharedMemory {
		return plan
	}
	for _, u := range filter(f.users, func(u user) bool { return u.Killed }) {
		e := f.explainKill(u)
		t.report.raise(t.at, "a process of ", e)
		plan.Killed = append(plan.Killed, *e)
	}
	plan.Scores = f.scores()
	isUnsettled := func(u user) bool { return u.isRising || plan.Scores[u.Name] == ScoreGrowing }
	t.pending = t.pending || slices.ContainsFunc(f.users, isUnsettled)
	return plan
}

// hasMoved reports whether the level differs enough from that of the last measurement.
func (t *Tracker) hasMoved() bool {
	last, free := t.history.newest().free, t.level.Free
	isCrossed := func(line int64) bool { return free < line && last >= line }
	hasCrossed := isCrossed(t.floor) || isCrossed(t.floor/2) || isCrossed(t.floor/4)
	showsGrowth := last-free >= t.step()/2 // see peak.update
	return hasCrossed && showsGrowth || max(last-free, free-last) >= t.stepAt(min(last, free))
}

func (t *Tracker) isDue() bool {
	switch {
	case t.pending, t.hasMoved():
		return true
	case t.isFull(): // a victim may arrive, or an opt-out end
		return t.hasOffender && t.at.Sub(t.history.newest().at) >= Interval
	}
	return t.isThrashing() && t.at.Sub(t.stallsAt) >= settleTime
}

// MayThrash reports whether so little is free that Level.Thrashing counts. Programs may need more page cache than the
// floor leaves them, and once the machine thrashes, a leak slows down and never reaches the floor.
func (t *Tracker) MayThrash() bool { return t.level.Free-t.level.Swap < 3*t.floor }

func (t *Tracker) isThrashing() bool {
	isRecovering := t.at.Sub(t.report.incidentAt) < Interval // programs read their pages again
	return t.level.Thrashing && t.MayThrash() && !isRecovering
}

func (t *Tracker) isFull() bool { return isStorage(t.Resource) && t.level.Free < t.step() }

// IsShort reports whether the resource is scarce.
func (t *Tracker) IsShort() bool { return t.level.Free < t.floor }

// IsFallingShort reports whether a new level is near the floor and not steady, so that the node may have to act.
func (t *Tracker) IsFallingShort(level Level) bool {
	hasFallen := t.level.Free-level.Free >= t.step()
	return level.Free-level.Swap < 2*t.floor && (hasFallen || t.pending)
}

// IsLow reports whether a shortage is near, so that the node should free what it can make again.
func (t *Tracker) IsLow() bool { return t.level.Free < max(t.warning, 2*t.floor) }

// timeLeft returns when the level reaches the floor, or falls by another step below it.
func (t *Tracker) timeLeft(rate float64) time.Duration {
	const never = time.Hour
	headroom := float64(max(t.level.Free-t.floor, t.step()))
	if headroom >= rate*never.Seconds() {
		return never
	}
	return time.Duration(headroom / rate * float64(time.Second))
}

// expectsGrowth reports whether a task has just started, or may replace a process that was killed. It takes unused
// memory without any reclaim, so the kernel's alarm would come too late.
func (t *Tracker) expectsGrowth() bool {
	return t.Resource == v1.SharedMemory && (t.hasNewTask || t.at.Sub(t.report.incidentAt) < tryTime)
}

// Pause returns the time until the next look, at most Interval. If alert is set, a task may be about to take all.
func (t *Tracker) Pause(alert bool) time.Duration {
	if t.level.Size == 0 { // never observed
		return Interval
	}
	mayFlood := alert && (len(t.tries) > 0 || t.watchesSuspect())
	if mayFlood || t.awaitsEvidence() { // what the task writes until the next look is lost
		return minPause / 4
	}
	pause := t.timeLeft(t.rate) / 4
	if alert || len(t.tries) > 0 || t.expectsGrowth() {
		pause = min(pause, max(t.timeLeft(float64(t.fastest)), 50*time.Millisecond))
	}
	if t.pending || t.isThrashing() {
		pause = min(pause, settleTime)
	}
	if t.Resource == v1.SharedMemory && t.IsLow() { // a fast leak takes half of the floor within minPause
		return clamp(pause, minPause/4, Interval)
	}
	return clamp(pause, minPause, Interval)
}
