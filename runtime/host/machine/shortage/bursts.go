package shortage

import (
	"slices"
	"time"
)

// Stopping a task frees no storage, so it helps only if the task would go on. One that allocates its journal at once
// looks like the fastest of floods until the next look. So a task that is accused by a single burst is only a suspect.
// The level is then read again at once and often, and a further fall stops the task without another count of files.

// burst is a fall of the level that has begun within the last settleTime, with at least a step between two looks.
type burst struct {
	at   time.Time
	from int64
}

// suspicion is a stop that waits for the task to go on.
type suspicion struct {
	task  string
	facts facts
	took  time.Duration // by the measurement
}

// noteBurst precedes the change to a new level.
func (t *Tracker) noteBurst(now time.Time, level Level) {
	if t.level.Free-level.Free >= t.step() && now.Sub(t.burst.at).Abs() > settleTime {
		t.burst = burst{at: now, from: t.level.Free}
	}
}

// lacksEvidence reports whether nothing but the present burst suggests that a task would go on taking storage.
func (t *Tracker) lacksEvidence(f facts, task string) bool {
	isInBurst := isStorage(t.Resource) && t.at.Sub(t.burst.at).Abs() <= settleTime
	canShowMore := f.free >= f.floor/4
	if !isInBurst || !canShowMore {
		return false
	}
	u := f.users[slices.IndexFunc(f.users, func(u user) bool { return u.Name == task })]
	beforeBurst := u.lately - (t.burst.from - f.free)
	return u.Last == nil && beforeBurst < f.free/2
}

// confirmSuspicion stops the suspect if the level goes on falling. Later growth is left to a new measurement, since it
// may be that of another task.
func (t *Tracker) confirmSuspicion(running []Task) *Eviction {
	s := &t.suspicion
	mayBeStopped := func(task Task) bool { return task.Name == s.task && !task.Exempt }
	if !t.awaitsEvidence() || !slices.ContainsFunc(running, mayBeStopped) {
		return nil
	}
	now := t.levelFacts(s.took)
	if goesOn := s.facts.free-now.free >= t.step()/2; !goesOn || !now.isRunningOut {
		return nil
	}
	f := s.facts
	f.free, f.isUrgent = now.free, f.isUrgent || now.isUrgent
	e := decide(f)
	if e == nil || e.Task != s.task {
		return nil
	}
	t.cleanups.noteStop(f, e)
	t.suspicion, t.pending = suspicion{}, true
	return e
}

func (t *Tracker) awaitsEvidence() bool {
	return t.at.Sub(t.suspicion.facts.now).Abs() <= t.suspicion.took+settleTime
}

// watchesSuspect reports whether a flood may only have paused, as for a slow disk. It would go on with little room left.
func (t *Tracker) watchesSuspect() bool { return t.at.Sub(t.suspicion.facts.now).Abs() < tryTime }

// HasNewSuspect reports whether the last look has put off a stop. A flood has gone on during its measurement, so the
// caller should read the level again at once.
func (t *Tracker) HasNewSuspect() bool {
	return t.suspicion.task != "" && t.suspicion.facts.now.Equal(t.at)
}
