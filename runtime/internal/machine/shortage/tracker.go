// Package shortage decides who gives way when the tasks of a node run out of something that they share. It has no
// clock and touches no machine, so real nodes and those of the simulation decide alike.
package shortage

import (
	"time"

	v1 "warren.io/warren/apis/v1"
	"warren.io/warren/runtime/host"
)

// Level is how much there is of a resource. It is cheap to read.
type Level struct {
	Free, Size int64
	// Thrashing is set if programs keep waiting for pages of their own code that the kernel has dropped.
	Thrashing bool
}

// Usage is what the running tasks have of a resource. It is expensive to measure.
type Usage struct {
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
	// Stateful is set if it writes to a volume or a host path, Listens if it accepts connections.
	Stateful, Listens bool
	// Reserved is what it was promised of the resource.
	Reserved int64
	Accounts []Account
	// Largest is the memory of its largest process, or 0 if that is not known.
	Largest int64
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

	thresholds
	level   Level
	at      time.Time // of level
	rate    float64   // at which the level falls, per second
	history history
	pending bool // the last measurement needs another
	report  report
}

const (
	// Interval is the time between two looks at a resource that is steady.
	Interval = 5 * time.Second
	minPause = 20 * time.Millisecond
	// settleTime is how long after a task has grown it is measured again, to see whether it has stopped.
	settleTime = time.Second
	// stopTime is how long a task may go on writing after it was chosen.
	stopTime = 50 * time.Millisecond
)

// Recheck makes the next Observe measure, as after the kernel has killed a process.
func (t *Tracker) Recheck() { t.pending = true }

// Observe takes the present level. It measures the tasks only if that has changed enough, and returns what to do.
func (t *Tracker) Observe(now time.Time, level Level, measure Measure) Verdict {
	t.thresholds = thresholdsOf(t.Resource, level.Size)
	if len(t.history.samples) == 0 {
		t.history = history{samples: []sample{{at: now, free: level.Free, used: map[string]int64{}}}, peaks: map[string]*peak{}}
		t.pending = t.Resource == v1.SharedMemory // for the scores of tasks that run already
	} else if passed := now.Sub(t.at); passed > 0 {
		t.rate = max(float64(t.level.Free-level.Free)/passed.Seconds(), 0)
	}
	t.level, t.at = level, now
	var verdict Verdict
	if t.isDue() {
		verdict = t.judge(measure(t.history.newest().at, t.isUrgent()))
	}
	t.updateReport()
	return verdict
}

func (t *Tracker) isDue() bool {
	last, free := t.history.newest().free, t.level.Free
	hasMoved := max(last-free, free-last) >= t.stepAt(min(last, free))
	hasCrossed := free < t.floor && last >= t.floor+t.step()/2
	stillThrashes := t.isThrashing() && t.at.Sub(t.history.newest().at) >= settleTime // alarms cause many more looks
	return t.pending || hasMoved || hasCrossed || stillThrashes
}

// MayThrash reports whether so little is free that Level.Thrashing counts. Programs may need more page cache than the
// floor leaves them, and once the machine thrashes, a leak slows down and never reaches the floor.
func (t *Tracker) MayThrash() bool { return t.level.Free < 3*t.floor }

func (t *Tracker) isThrashing() bool {
	isRecovering := t.at.Sub(t.report.incidentAt) < Interval // programs read their pages again
	return t.level.Thrashing && t.MayThrash() && !isRecovering
}

func (t *Tracker) isUrgent() bool { return t.IsShort() || t.timeLeft(t.rate) < 2*Interval }

// IsShort reports whether less is free than the node keeps for itself.
func (t *Tracker) IsShort() bool { return t.level.Free < t.floor }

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

// Pause returns the time until the next look, at most Interval. If alert is set, a task may be about to take all.
func (t *Tracker) Pause(alert bool) time.Duration {
	if t.level.Size == 0 { // never observed
		return Interval
	}
	pause := t.timeLeft(t.rate) / 4
	if alert {
		pause = min(pause, max(t.timeLeft(float64(t.fastest)), 50*time.Millisecond))
	}
	if t.pending {
		pause = min(pause, settleTime)
	}
	return clamp(pause, minPause, Interval)
}

// Needs returns what has to be free before a task that was stopped starts again, or "" if it is.
func (t *Tracker) Needs(e Eviction) string {
	need := t.floor + t.step() + e.Room
	if isStorage(t.Resource) {
		need = 2 * t.floor
	}
	if t.level.Free >= need {
		return ""
	}
	return amount(t.Resource, need) + t.where()
}

func (t *Tracker) where() string {
	if t.Path == "" {
		return ""
	}
	return " at " + t.Path
}
